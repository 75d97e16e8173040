//! Compressed requests and responses.

use std::io::Read;

use bytes::Bytes;
use flate2::{Compression, read};
use prost::Message;
use rpcnet::ServerConfig;
use tonic::Code;

use crate::{TestResult, client::*, shop::*};

const CODINGS: [&str; 3] = ["gzip", "deflate", "zstd"];

fn read_all(mut source: impl Read) -> TestResult<Vec<u8>> {
    let mut all = Vec::new();
    source.read_to_end(&mut all)?;
    Ok(all)
}

fn compress(coding: &str, data: &[u8]) -> TestResult<Vec<u8>> {
    match coding {
        "gzip" => read_all(read::GzEncoder::new(data, Compression::fast())),
        "deflate" => read_all(read::ZlibEncoder::new(data, Compression::fast())),
        _ => Ok(zstd::encode_all(data, 0)?),
    }
}

fn decompress(coding: &str, data: &[u8]) -> TestResult<Vec<u8>> {
    match coding {
        "gzip" => read_all(read::GzDecoder::new(data)),
        "deflate" => read_all(read::ZlibDecoder::new(data)),
        _ => Ok(zstd::decode_all(data)?),
    }
}

fn compressed(coding: &str, text: &str) -> TestResult<Bytes> {
    Ok(envelope(1, compress(coding, &note(text).encode_to_vec())?))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_of_each_coding_are_read_within_the_size_limit() -> TestResult {
    let setup = start_with(ServerConfig::development(), |gateway| gateway.with_max_request_size(100_000)).await?;
    for (coding, method) in CODINGS.into_iter().flat_map(|coding| [(coding, "Echo"), (coding, "Join")]) {
        let send = |body| setup.client.send(method, &[("grpc-encoding", coding)], body);
        let text = "a".repeat(99_000);
        assert_eq!(send(compressed(coding, &text)?).await?.text().await?, text);
        let mut answer = send(compressed(coding, &"a".repeat(1 << 20))?).await?;
        assert_eq!(answer.code().await?, Code::ResourceExhausted, "{coding} {method}");
        let cut = compress(coding, &note(text).encode_to_vec())?[..12].to_vec();
        assert_eq!(send(envelope(1, cut)).await?.code().await?, Code::Internal, "{coding} {method}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_responses_are_compressed_in_a_coding_that_the_client_accepts() -> TestResult {
    let setup = start_with(ServerConfig::development(), |gateway| gateway.with_compressed_responses(true)).await?;
    let large = "a".repeat(50_000);
    for coding in CODINGS {
        let accepted = format!("identity, snappy, {coding}");
        let send = |method, text| setup.client.send(method, &[("grpc-accept-encoding", &accepted)], message(text));
        let words = format!("small {large}");
        let (mut single, mut stream) = (send("Echo", &large).await?, send("Split", &words).await?);
        assert_eq!(stream.text().await?, "small");
        for answer in [&mut single, &mut stream] {
            assert_eq!(answer.headers["grpc-encoding"], coding);
            let data = answer.next().await?.ok_or("no message")?;
            assert_eq!(decompress(coding, &data)?, note(&large).encode_to_vec());
            assert_eq!(answer.code().await?, Code::Ok);
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_stay_plain_without_the_setting_or_without_the_consent_of_the_client() -> TestResult {
    let compressing =
        start_with(ServerConfig::development(), |gateway| gateway.with_compressed_responses(true)).await?;
    let (large, sends) = ("a".repeat(50_000), ("grpc-encoding", "gzip"));
    for (setup, headers) in [(start().await?, &[sends, ("grpc-accept-encoding", "gzip")][..]), (compressing, &[sends])]
    {
        for method in ["Echo", "Split"] {
            let mut answer = setup.client.send(method, headers, compressed("gzip", &large)?).await?;
            assert!(!answer.headers.contains_key("grpc-encoding"));
            assert_eq!(answer.text().await?, large);
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusal_of_an_unknown_coding_lists_the_supported_ones() -> TestResult {
    let setup = start().await?;
    for method in ["Echo", "Split", "Join"] {
        let mut answer = setup.client.send(method, &[("grpc-encoding", "snappy")], envelope(1, "data")).await?;
        let accepted = answer.headers["grpc-accept-encoding"].to_str()?;
        assert!(CODINGS.iter().all(|coding| accepted.contains(coding)), "{method}: {accepted}");
        assert_eq!(answer.code().await?, Code::Unimplemented, "{method}");
    }
    Ok(())
}
