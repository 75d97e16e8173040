//! Checks the imported types of one file against prost's types, and against the messages that Python has written.

use std::{error::Error, fmt::Debug, fs, io::Write};

use rpcnet::Service;
use rpcnet_grpc::{Message, Proto, ProtoError};

pub type Outcome<T = ()> = Result<T, Box<dyn Error>>;

/// Decodes and encodes a message with prost. The function fails if its two arguments have different values.
pub type Prost = fn(&[u8], &[u8]) -> Outcome<Vec<u8>>;

pub fn with_prost<M: prost::Message + Default + PartialEq>(given: &[u8], ours: &[u8]) -> Outcome<Vec<u8>> {
    let value = M::decode(given)?;
    if M::decode(ours)? != value {
        return Err("prost reads another value from our encoding".into());
    }
    Ok(value.encode_to_vec())
}

pub fn bind<S: Service>(_: fn(rpcnet::Client) -> S, proto: Result<Proto, ProtoError>) -> Outcome {
    rpcnet_protobuf::bind(&proto?, &[rpcnet::reflection::describe::<S>()])?;
    Ok(())
}

/// Writes the JSON of each value in `NAME.messages`, and its encoding, to `NAME.results`.
pub fn convert<M: Message + PartialEq + Debug>(name: &str, prost: Option<Prost>) -> Outcome {
    let messages: Vec<Vec<u8>> = serde_json::from_slice(&fs::read(format!("files/{name}.messages"))?)?;
    let mut results = fs::File::create(format!("files/{name}.results"))?;
    for message in messages {
        let value = M::decode(&message)?;
        let encoded = value.encode_to_vec()?;
        if let Some(prost) = prost {
            let of_prost = M::decode(prost(&message, &encoded)?)?;
            if of_prost != value {
                return Err(format!("prost's encoding of {value:?} is read as {of_prost:?}").into());
            }
        }
        writeln!(results, "{}", serde_json::to_string(&(value, encoded))?)?;
    }
    Ok(())
}

pub fn report(name: &str, outcome: Outcome) {
    if let Err(error) = outcome {
        println!("{name}: {error}");
    }
}
