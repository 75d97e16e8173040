//! The fuzz target for records.

use std::task::{Context, Poll, Waker};

use bytes::Bytes;

use super::{
    batch::Batch,
    frame::{BIDIRECTIONAL, Frame, Parameters, UNIDIRECTIONAL},
    in_flight::Budget,
    mux::Mux,
    record::{RECORD_BYTES, Splitter},
};

const PARAMETERS: Parameters =
    Parameters { idle_timeout_ms: 0, connection_window: 300, stream_windows: [100; 3], streams_max: [8, 2] };

/// Passes bytes to a connection whose session echoes streams. The records must not depend on how the bytes are divided,
/// the windows must bound the memory, and the connection must send only valid records.
pub(crate) fn records(data: &[u8]) {
    let Some((&[chunk_bytes, choices], bytes)) = data.split_first_chunk() else { return };
    let chunks = bytes.chunks(usize::from(chunk_bytes).max(1));
    let (whole, is_valid) = split([bytes]);
    let (divided, stays_valid) = split(chunks.clone());
    // The splitter refuses an unknown frame in an incomplete record. In a complete one, it leaves that to the reader.
    if is_valid && stays_valid {
        assert_eq!(whole, divided);
    } else {
        assert!(whole.starts_with(&divided));
    }

    let mut mux = Mux::new(choices & 1 == 1, PARAMETERS);
    let mut open = Vec::new();
    if choices & 2 == 0 {
        let mut batch = Batch::default();
        batch.put(Frame::Parameters(PARAMETERS));
        batch.finish();
        mux.receive(&batch.into_buffer());
    }
    open.extend(mux.open(BIDIRECTIONAL).and_then(Result::ok));
    let cx = Context::from_waker(Waker::noop());
    for chunk in chunks {
        mux.receive(chunk);
        assert!(mux.unread() <= PARAMETERS.connection_window as usize + RECORD_BYTES + 8);
        open.extend([BIDIRECTIONAL, UNIDIRECTIONAL].into_iter().filter_map(|kind| mux.accept(kind)?.ok()));
        open.retain(|&id| match mux.poll_receive(id, &cx) {
            Poll::Pending => true,
            Poll::Ready(Ok(Some(chunk))) if choices & 4 == 0 => {
                mux.poll_send(id, &mut [chunk, Bytes::new()], &cx).is_ready()
            }
            Poll::Ready(read) => {
                let _ = read.and_then(|_| mux.finish(id));
                mux.drop_receiving(id);
                mux.drop_sending(id);
                false
            }
        });
        let mut sent = Batch::default();
        mux.transmit(&mut sent, Budget::of_batch(RECORD_BYTES));
        mux.written();
        let (records, is_valid) = split([&sent.into_buffer()[..]]);
        assert!(is_valid);
        for mut frames in records.iter().map(Vec::as_slice) {
            while !frames.is_empty() {
                assert!(Frame::read(&mut frames).is_ok());
            }
        }
    }
}

/// Returns the records in `chunks`, and whether their sizes are valid.
fn split<'a>(chunks: impl IntoIterator<Item = &'a [u8]>) -> (Vec<Vec<u8>>, bool) {
    let mut splitter = Splitter::default();
    let mut records = Vec::new();
    let mut each = |record: &[u8]| {
        records.push(record.to_vec());
        Ok(())
    };
    let is_valid = chunks.into_iter().all(|chunk| splitter.split(chunk, &mut each).is_ok());
    (records, is_valid)
}
