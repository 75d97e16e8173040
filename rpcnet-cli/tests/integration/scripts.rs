//! Tests what scripts rely on: exit codes, errors as JSON, and closed pipes.

use std::{
    error::Error,
    io::{self, BufRead, BufReader},
    process::{Command, Stdio},
};

use rpcnet::{ClassifiedError, ErrorClass, Server, ServerConfig, prelude::*, stream};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::common::{TestResult, check, released, run};

#[derive(Debug, Serialize, Deserialize)]
struct Missing {
    id: u8,
}

impl ClassifiedError for Missing {
    fn class(&self) -> ErrorClass {
        ErrorClass::NotFound
    }
}

#[rpcnet::service]
trait Script {
    async fn find(&self) -> Result<(), Missing>;
    async fn flood(&self) -> impl Stream<Item = u8>;
    /// Sends one item, and stays open.
    async fn idle(&self) -> impl Stream<Item = u8>;
}

impl Script for () {
    async fn find(&self) -> Result<(), Missing> {
        Err(Missing { id: 7 })
    }

    async fn flood(&self) -> impl Stream<Item = u8> {
        stream::iter(std::iter::repeat(1_u8))
    }

    async fn idle(&self) -> impl Stream<Item = u8> {
        stream::unfold(true, |is_first| async move {
            if is_first { Some((1_u8, false)) } else { std::future::pending().await }
        })
    }
}

async fn start() -> Result<Server, Box<dyn Error>> {
    Ok(Server::builder(ServerConfig::development().build()?)
        .reflection()
        .service(ScriptServer::new(()))
        .start()
        .await?)
}

fn rpcnet(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rpcnet"));
    command.args(args).stderr(Stdio::piped());
    command
}

#[tokio::test(flavor = "multi_thread")]
async fn exit_code_and_json_tell_whether_a_failed_call_has_run() -> TestResult {
    let server = start().await?;
    let addr = server.local_addr().to_string();
    let (code, text) = run(&["call", &addr, "Script.find", "--format", "json"])?;
    let expected = json!({
        "kind": "APPLICATION",
        "executed": "yes",
        "class": "NOT_FOUND",
        "message": r#"the handler returned an error: {"id":7}"#,
        "error": {"id": 7},
    });
    assert_eq!((code, serde_json::from_str::<Value>(&text)?), (Some(5), expected));
    check(&["call", &addr, "Script.other", "--format", "json"], 3, r#"{"kind":"UNKNOWN_METHOD","executed":"no","#)?;
    check(&["call", &addr, "Script.other"], 3, "Error: the service `Script` has no method `other`")?;
    check(&["call", &addr, "Script.find", "{", "--format", "json"], 1, r#"{"kind":null,"executed":null,"#)?;

    // This socket receives packets, but never replies.
    let silent = std::net::UdpSocket::bind("127.0.0.1:0")?;
    let silent = silent.local_addr()?.to_string();
    check(&["call", &silent, "Script.find", "--timeout=200ms", "--format=json"], 3, r#""executed":"no""#)?;
    check(&["probe", &silent, "--timeout=200ms", "--format=json"], 1, r#""executed":"no""#)
}

#[tokio::test(flavor = "multi_thread")]
async fn stream_ends_quietly_when_its_reader_has_gone() -> TestResult {
    let server = start().await?;
    let addr = server.local_addr().to_string();
    // Other systems report a closed pipe only to a write.
    for method in ["Script.flood"].into_iter().chain(cfg!(target_os = "linux").then_some("Script.idle")) {
        let mut command = rpcnet(&["call", &addr, method, "--timeout=60s", "--stream-timeout=60s"]);
        let mut child = command.stdout(Stdio::piped()).spawn()?;
        let first = BufReader::new(child.stdout.take().ok_or("no stdout")?).lines().next().transpose()?;
        let output = child.wait_with_output()?;
        assert_eq!(first.as_deref(), Some("1"));
        assert!(output.status.success() && output.stderr.is_empty(), "{method}: {output:?}");
    }
    Ok(())
}

#[test]
fn commands_keep_their_exit_code_without_a_reader() -> TestResult {
    let folder = tempfile::tempdir()?;
    let module = folder.path().join("api.py").display().to_string();
    let lock = released("642d6944/schema.lock");
    let generate = ["gen", "python", "--input", &lock, "--output", &module];
    let verdict = [&generate[..], &["--check"]].concat();
    for (args, code) in [(&["completions", "bash"][..], 0), (&verdict[..], 1), (&generate[..], 0), (&verdict[..], 0)] {
        let (reader, writer) = io::pipe()?;
        drop(reader);
        let output = rpcnet(args).stdout(writer).output()?;
        assert_eq!(output.status.code(), Some(code), "{args:?}: {output:?}");
        assert!(!String::from_utf8(output.stderr)?.contains("Error: "), "{args:?}");
    }
    Ok(())
}
