//! Announces smaller first windows for bidirectional streams than s2n-quic enforces.
//!
//! s2n-quic fixes its windows before the handshake, when it is unknown whether the peer obeys credit. So it gets the
//! largest ones. This module lowers them in the transport parameters, and `reassembly` in the later frames, until a
//! session widens its streams.

use std::convert::Infallible;

use bytes::Bytes;
use s2n_quic::provider::tls::Provider;
use s2n_quic_core::{
    application::ServerName,
    crypto::tls::{ConnectionInfo, Endpoint},
    havoc::EncoderValue,
    packet::interceptor::DecoderBufferMut,
    varint::VarInt,
};

use crate::carrier::Windows;

/// A TLS endpoint that announces [`Windows::stream`] for bidirectional streams.
pub(crate) struct FirstWindows<E> {
    pub(crate) tls: E,
    pub(crate) windows: Windows,
}

impl<E> FirstWindows<E> {
    fn lower(&self, parameters: &impl EncoderValue) -> Bytes {
        let mut parameters = parameters.encode_to_vec();
        let window = VarInt::new(self.windows.stream).unwrap_or(VarInt::MAX).encode_to_vec();
        let mut rest = DecoderBufferMut::new(&mut parameters);
        while let Ok((id, after_id)) = rest.decode::<VarInt>()
            && let Ok((value, after)) = after_id.decode_slice_with_len_prefix::<VarInt>()
        {
            // Both default windows take four bytes.
            if BIDIRECTIONAL_WINDOWS.contains(&id.as_u64()) && value.len() == window.len() {
                value.into_less_safe_slice().copy_from_slice(&window);
            }
            rest = after;
        }
        parameters.into()
    }
}

impl<E: Endpoint> Endpoint for FirstWindows<E> {
    type Session = E::Session;

    fn new_server_session<P: EncoderValue>(&mut self, parameters: &P, info: ConnectionInfo) -> E::Session {
        let parameters = self.lower(parameters);
        self.tls.new_server_session(&parameters, info)
    }

    fn new_client_session<P: EncoderValue>(&mut self, parameters: &P, name: ServerName) -> E::Session {
        let parameters = self.lower(parameters);
        self.tls.new_client_session(&parameters, name)
    }

    fn max_tag_length(&self) -> usize {
        self.tls.max_tag_length()
    }
}

impl<E: Endpoint> Provider for FirstWindows<E> {
    type Server = Self;
    type Client = Self;
    type Error = Infallible;

    fn start_server(self) -> Result<Self, Infallible> {
        Ok(self)
    }

    fn start_client(self) -> Result<Self, Infallible> {
        Ok(self)
    }
}

/// The ids of `initial_max_stream_data_bidi_local` and `initial_max_stream_data_bidi_remote` (RFC 9000, section 18.2).
const BIDIRECTIONAL_WINDOWS: [u64; 2] = [0x05, 0x06];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowers_only_the_windows_of_bidirectional_streams() {
        let windows = Windows { connection: 0, stream: 1 << 20, stream_max: 4 << 20 };
        let encode = |values: [u8; 4]| -> Bytes {
            (4..=7).zip(values).flat_map(|(id, mebibytes)| [id, 4, 0x80, mebibytes << 4, 0, 0]).collect()
        };
        assert_eq!(FirstWindows { tls: (), windows }.lower(&encode([4; 4])), encode([4, 1, 1, 4]));
    }
}
