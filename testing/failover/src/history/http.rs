//! Calls a method through the gateway.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use super::{
    event::{CallResult, Executed, Method, PATIENT_MS},
    jobs::Job,
    layout::{CLIENT_TOKEN, Node},
};
use crate::Outcome;

pub(super) async fn call(method: Method, job: Job) -> CallResult {
    try_call(method, job).await.unwrap_or_else(|error| CallResult::Failed(Executed::Maybe, format!("HTTP: {error}")))
}

async fn try_call(method: Method, job: Job) -> Outcome<CallResult> {
    let (path, arguments) = match method {
        Method::Feed => (method.full_name() + "/all", json!({ "job": job, "start": 0 })),
        _ => (method.full_name(), json!({ "job": job, "data": job.payload(0) })),
    };
    match timeout(Duration::from_millis(PATIENT_MS), post(&path, &arguments.to_string())).await?? {
        Value::String(response) => job.receive(&response),
        Value::Array(items) => items.iter().for_each(|item| job.receive(item.as_str().unwrap_or_default())),
        error => return Ok(CallResult::Failed(serde_json::from_value(error["executed"].clone())?, error.to_string())),
    }
    Ok(CallResult::Ok)
}

/// Returns the body of the response. In HTTP/1.0, it simply ends with the connection.
async fn post(path: &str, body: &str) -> Outcome<Value> {
    let addr = Node::Gateway.addr();
    let headers = format!("Host: {addr}\r\nAuthorization: Bearer {CLIENT_TOKEN}\r\nContent-Length: {}", body.len());
    let mut socket = TcpStream::connect(addr).await?;
    socket.write_all(format!("POST /{path} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes()).await?;
    let mut response = String::new();
    socket.read_to_string(&mut response).await?;
    let (_, body) = response.split_once("\r\n\r\n").ok_or("the response is incomplete")?;
    Ok(serde_json::from_str(body)?)
}
