//! Splits the output of a plugin into chunks and printed text.
#![no_main]

#[path = "../../../../rpcnet/src/server/plugin/chunks.rs"]
#[expect(dead_code, reason = "only the writer limits its chunks")]
mod chunks;

use bytes::BytesMut;

use chunks::Part;

/// Returns the output that the parts stand for, and whether it is valid.
fn restore(output: &[u8], bytes_per_read: usize) -> (Vec<u8>, bool) {
    let mut buffer = BytesMut::new();
    let mut restored = Vec::new();
    for read in output.chunks(bytes_per_read) {
        buffer.extend_from_slice(read);
        loop {
            match chunks::unwrap(&mut buffer) {
                Ok(Some(Part::Data(data))) => restored.extend(chunks::wrap(&data)),
                Ok(Some(Part::Text(text))) => restored.extend(text),
                Ok(None) => break,
                Err(_) => return (restored, false),
            }
        }
    }
    assert_eq!([&restored[..], &buffer].concat(), output, "no byte is lost");
    (restored, true)
}

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let Some((&bytes_per_read, output)) = data.split_first() else { return };
    assert_eq!(restore(output, usize::MAX), restore(output, usize::from(bytes_per_read).max(1)));
});
