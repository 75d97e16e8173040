//! Calls servers that do not accept JSON. Converts between JSON and rpcnet's message format, as far as the description
//! of the method allows.

use std::{convert::Infallible, error::Error, time::Duration};

use rpcnet::{
    __internal::{
        self,
        channel::{Raw, RawChannel, UnaryCall},
        dynamic::{AdvanceRequest, CallOptions, DynamicClient, JsonPosition},
    },
    CallError, Client, ErrorKind, RpcError,
    prelude::StreamExt,
    reflection::MethodDescription,
};
use rpcnet_schema::{ServiceDescription, Value, walk};

use crate::{failure::Failure, tensors::TensorForm};

/// Calls a method that takes no stream of requests, and passes each response to `print` as JSON.
pub(crate) async fn call(
    client: &Client,
    name: &str,
    service: &ServiceDescription,
    method: &MethodDescription,
    mut arguments: Value,
    timeout: Duration,
    mut print: impl FnMut(&str) -> Result<(), Box<dyn Error>>,
) -> Result<(), Box<dyn Error>> {
    let convert = |message: &[u8]| -> Result<String, Box<dyn Error>> {
        let mut response: Value = __internal::encoding::decode_message(message)?;
        walk::value(service, "response", &method.response, &mut response, &mut TensorForm::Json)?;
        Ok(serde_json::to_string(&response)?)
    };
    let mut print_response = |message: &[u8]| -> Result<(), Box<dyn Error>> {
        print(&convert(message).map_err(|error| Failure::after_response(ErrorKind::Serialization, &*error))?)
    };
    walk::arguments(service, &method.arguments, &mut arguments, &mut TensorForm::Message)?;
    let message = __internal::encoding::encode_message(&arguments)?;
    if method.streams_responses {
        let options = CallOptions { is_idempotent: method.idempotent, ..CallOptions::default() };
        let advance = advance_request(method, arguments);
        let items = DynamicClient::new(client, name, &options).server_streaming(message, advance).await;
        let mut items = items.map_err(explain_stream)?;
        while let Some(item) = items.next().await {
            print_response(&item.map_err(explain_stream)?)?;
        }
        return Ok(());
    }
    let response = client.unary(&UnaryCall::raw(name, timeout, method.idempotent), &mut Raw(message.into())).await;
    let response = response.and_then(|response| response.into_result());
    print_response(&response.map_err(|error| explain(&error.in_call(name.to_owned())))?)
}

/// Returns the function that continues the stream of `method`, if it is resumable.
fn advance_request(method: &MethodDescription, arguments: Value) -> Option<AdvanceRequest> {
    let name = Value::Text(method.resume.clone()?);
    let Value::Map(mut arguments) = arguments else { return None };
    let first = arguments.iter().find(|(key, _)| *key == name).and_then(|(_, value)| serde_json::to_string(value).ok());
    let mut position = JsonPosition::new(first.as_deref(), method.cursor.as_deref())?;
    Some(Box::new(move |_, item| {
        let next = serde_json::from_str(&position.after(&json(item).ok()?)?).ok()?;
        arguments.retain(|(key, _)| *key != name);
        arguments.push((name.clone(), next));
        __internal::encoding::encode_message(&Value::Map(arguments.clone())).ok()
    }))
}

fn explain_stream(error: CallError<Infallible>) -> Box<dyn Error> {
    match error {
        CallError::Rpc(error) => explain(&error),
        error => error.into(),
    }
}

/// Converts an error to a readable message. An error returned by the handler is shown as JSON.
fn explain(error: &RpcError) -> Box<dyn Error> {
    Failure::of_call(error, json(error.body()).ok().as_deref()).into()
}

fn json(message: &[u8]) -> Result<String, Box<dyn Error>> {
    Ok(serde_json::to_string(&__internal::encoding::decode_message::<Value>(message)?)?)
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, net::IpAddr};

    use rpcnet::{ClientConfig, Server, ServerConfig, Tensor, prelude::*, reflection, stream};

    use super::*;
    use crate::arguments;

    #[rpcnet::service]
    trait Echo {
        async fn echo(
            &self,
            names: BTreeMap<u16, IpAddr>,
            data: Vec<u8>,
        ) -> Result<(BTreeMap<u16, IpAddr>, Vec<u8>), u8>;
        async fn tensor(&self, value: Tensor<f32>) -> Result<Tensor<f32>, ()>;
        async fn fail(&self, error: f32) -> Result<(), f32>;
        async fn count(&self, to: u8) -> Result<impl Stream<Item = Result<u8, String>>, String>;
    }

    struct MyEcho;

    impl Echo for MyEcho {
        async fn echo(
            &self,
            names: BTreeMap<u16, IpAddr>,
            data: Vec<u8>,
        ) -> Result<(BTreeMap<u16, IpAddr>, Vec<u8>), u8> {
            Ok((names, data))
        }

        async fn tensor(&self, value: Tensor<f32>) -> Result<Tensor<f32>, ()> {
            Ok(value)
        }

        async fn fail(&self, error: f32) -> Result<(), f32> {
            Err(error)
        }

        async fn count(&self, to: u8) -> Result<impl Stream<Item = Result<u8, String>>, String> {
            Ok(stream::iter((1..=to).map(Ok)))
        }
    }

    /// Calls a method, and returns the printed lines and the error.
    async fn call_echo(
        client: &Client,
        name: &str,
        arguments: &str,
    ) -> Result<(String, Option<String>), Box<dyn Error>> {
        let service = reflection::describe::<EchoServer<MyEcho>>();
        let method = service.methods.iter().find(|method| method.name == name).ok_or("unknown")?;
        let mut arguments: Value = serde_json::from_str(arguments)?;
        arguments::prepare(&mut arguments, &method.arguments, &service)?;
        let mut lines = String::new();
        let print = |line: &str| {
            lines += line;
            lines += "\n";
            Ok(())
        };
        let name = format!("Echo.{name}");
        let result = call(client, &name, &service, method, arguments, Duration::from_secs(30), print).await;
        Ok((lines, result.err().map(|error| error.to_string())))
    }

    #[test]
    fn resumable_stream_continues_after_its_last_item() -> Result<(), Box<dyn Error>> {
        let mut method = reflection::describe::<EchoServer<MyEcho>>().methods.into_iter().next().ok_or("no method")?;
        method.resume = Some("from".into());
        for (cursor, item, expected) in [(None, "1", 6), (Some("item_id".into()), r#"{"itemId":40}"#, 40)] {
            method.cursor = cursor;
            let mut advance =
                advance_request(&method, serde_json::from_str(r#"{"from":5,"to":9}"#)?).ok_or("no position")?;
            let item = __internal::encoding::encode_message(&serde_json::from_str::<Value>(item)?)?;
            assert_eq!(json(&advance(&[], &item).ok_or("no request")?)?, format!(r#"{{"to":9,"from":{expected}}}"#));
        }
        Ok(())
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn messages_are_converted_in_both_directions() -> Result<(), Box<dyn Error>> {
        let config = ServerConfig::development().build()?;
        let server = Server::builder(config).service(EchoServer::new(MyEcho)).start().await?;
        let client = Client::connect(server.local_addr(), ClientConfig::development().build()?).await?;
        let echoed = call_echo(&client, "echo", r#"{"names":{"80":"::1"},"data":[1,200]}"#).await?;
        assert_eq!(echoed, ("[{\"80\":\"::1\"},[1,200]]\n".to_owned(), None));
        let tensor = call_echo(&client, "tensor", r#"{"value":{"shape":[1,2],"values":[0.1,2]}}"#).await?;
        assert_eq!(tensor, ("{\"shape\":[1,2],\"values\":[0.1,2.0]}\n".to_owned(), None));
        let failed = call_echo(&client, "fail", r#"{"error":0.1}"#).await?;
        assert_eq!(failed, (String::new(), Some("the handler returned an error: 0.1".to_owned())));
        assert_eq!(call_echo(&client, "count", r#"{"to":2}"#).await?, ("1\n2\n".to_owned(), None));
        Ok(())
    }
}
