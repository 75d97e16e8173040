//! Checks logs and numbers, and prints the messages and the description that must not depend on serde_json's features.
//! Its argument says whether it was built `with` or `without` them.

use std::{
    collections::BTreeMap,
    env,
    error::Error,
    fmt,
    io::{self, Write},
    net::SocketAddr,
    sync::mpsc,
};

use rpcnet::{HandlerError, JsonClient, prelude::*};
use rust_decimal::Decimal;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de::Visitor};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type")]
enum Shape {
    Circle { radius: f64, by_id: BTreeMap<u32, f32>, extra: Value },
}

#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
enum Amount {
    Real(f64),
    Other(Value),
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type")]
enum Order {
    Item {
        weight: f64,
        #[serde(flatten)]
        price: Option<Price>,
        #[serde(flatten)]
        tax: Option<Tax>,
    },
    Report {
        scale: f64,
        years: Table<u32>,
        codes: Table<String>,
    },
    Quote {
        cost: Cost,
    },
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
enum Cost {
    Fixed(#[schemars(with = "f64")] Decimal),
    Other(Value),
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Price {
    #[schemars(with = "f64")]
    amount: Decimal,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Tax {
    #[serde(deserialize_with = "lenient")]
    tax: f64,
}

/// Reads a number, with a description that differs from that of a float.
fn lenient<'de, D: Deserializer<'de>>(from: D) -> Result<f64, D::Error> {
    struct Lenient;
    impl Visitor<'_> for Lenient {
        type Value = f64;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a string or a number")
        }

        fn visit_f64<E>(self, number: f64) -> Result<f64, E> {
            Ok(number)
        }
    }
    from.deserialize_any(Lenient)
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Table<K: Ord> {
    by: BTreeMap<K, u32>,
}

#[rpcnet::service]
trait Mirror {
    async fn order(&self, order: Order) -> Order;
    async fn value(&self, value: Value) -> Value;
    async fn shape(&self, shape: Shape) -> Shape;
    async fn is_real(&self, amount: Amount) -> bool;
    async fn scaled(&self, factor: f64, data: Vec<u8>) -> (f64, Vec<u8>);
    async fn fail(&self) -> Result<(), HandlerError>;
}

struct Handler;

impl Mirror for Handler {
    async fn order(&self, order: Order) -> Order {
        order
    }

    async fn value(&self, value: Value) -> Value {
        value
    }

    async fn shape(&self, shape: Shape) -> Shape {
        shape
    }

    async fn is_real(&self, amount: Amount) -> bool {
        matches!(amount, Amount::Real(_))
    }

    async fn scaled(&self, factor: f64, data: Vec<u8>) -> (f64, Vec<u8>) {
        (factor, data)
    }

    async fn fail(&self) -> Result<(), HandlerError> {
        Err(io::Error::other("the disk is full"))?
    }
}

struct Logger(mpsc::Sender<String>);

impl log::Log for Logger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        self.0.send(record.args().to_string()).ok();
    }

    fn flush(&self) {}
}

#[tokio::main]
async fn main() -> Outcome {
    let has_features = env::args().nth(1).ok_or("usage: foreign-features with|without")? == "with";
    assert_eq!(serde_json::from_str::<Value>(PRECISE)?.to_string().contains(PRECISE), has_features);
    let (sender, lines) = mpsc::channel();
    log::set_logger(Box::leak(Box::new(Logger(sender)))).map_err(|error| error.to_string())?;
    log::set_max_level(log::LevelFilter::Info);

    let config = ServerConfig::development().with_bind_addr("127.0.0.1:0").build()?;
    let server = Server::builder(config).service(MirrorServer::new(Handler)).reflection().start().await?;
    let client = Client::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    let gateway = rpcnet_http::Gateway::builder(server.channel()).with_bind_addr(([127, 0, 0, 1], 0)).start().await?;
    let mirror = MirrorClient::new(client.clone());

    assert!(mirror.fail().await.is_err());
    assert!(lines.try_iter().any(|line| line.contains("the disk is full")), "the logger has not seen the error");
    numbers_are_sent_as_numbers(&client, &mirror).await?;
    maps_with_a_text_are_read_as_numbers(&client).await?;
    the_gateway_reads_floats(gateway.local_addr()).await?;
    floats_change_no_other_field(JsonClient::new(client.clone())).await?;
    if has_features {
        precise_numbers_keep_their_digits(&mirror, gateway.local_addr()).await?;
    }

    let description = request(gateway.local_addr(), "GET /openapi.json", "").await?;
    let mut description: Value = serde_json::from_str(&description)?;
    sort(&mut description);
    writeln!(io::stdout(), "{description:#}")?;
    let arguments = [&[0x81][..], &text("service"), &text("Mirror")].concat();
    writeln!(io::stdout(), "{:?}", client.call("rpcnet.Reflection.describe", arguments).await?)?;
    Ok(())
}

/// Sorts the parts of an OpenAPI document whose order has no meaning.
fn sort(value: &mut Value) {
    if let Some(Value::Array(names)) = value.get_mut("required") {
        names.sort_by_key(Value::to_string);
    }
    match value {
        Value::Object(entries) => {
            entries.sort_keys();
            entries.values_mut().for_each(sort);
        }
        Value::Array(items) => items.iter_mut().for_each(sort),
        _ => {}
    }
}

/// A number with more digits than a float has.
const PRECISE: &str = "0.12345678901234567890123";
const NUMBER_NAME: &str = "$serde_json::private::Number";

/// Returns the MessagePack of a short string.
fn text(text: &str) -> Vec<u8> {
    [&[0xa0 | text.len() as u8], text.as_bytes()].concat()
}

/// Returns the MessagePack of the arguments of `value`.
fn arguments(value: &[u8]) -> Vec<u8> {
    [&[0x81][..], &text("value"), value].concat()
}

/// The MessagePack of `[2, -3, 1.5]`.
const NUMBERS: &[u8] = &[0x93, 2, 0xfd, 0xcb, 0x3f, 0xf8, 0, 0, 0, 0, 0, 0];

async fn numbers_are_sent_as_numbers(client: &Client, mirror: &MirrorClient) -> Outcome {
    assert_eq!(client.call("Mirror.value", arguments(NUMBERS)).await?, NUMBERS);
    // Typed calls use rows for the structs in a list.
    let numbers = json!([0, u64::MAX, i64::MIN, 0.1, 2.0, 1e300, {"a": [1, 2]}]);
    assert_eq!(mirror.value(numbers.clone()).await?, numbers);
    let shape = || Shape::Circle { radius: 0.5, by_id: [(7, 0.1)].into(), extra: numbers.clone() };
    assert_eq!(mirror.shape(shape()).await?, shape());
    assert!(mirror.is_real(Amount::Other(serde_json::from_str("19.9")?)).await?);
    Ok(())
}

async fn maps_with_a_text_are_read_as_numbers(client: &Client) -> Outcome {
    let list = |start: &[u8]| [vec![0x93], ["2", "-3", "1.5"].map(|it| [start, &text(it)].concat()).concat()].concat();
    let maps = arguments(&list(&[&[0x81][..], &text(NUMBER_NAME)].concat()));
    let rows = [&[0xc1, 0xff, 0x91][..], &text(NUMBER_NAME), &arguments(&list(&[0xc1, 0]))].concat();
    for message in [maps, rows] {
        assert_eq!(client.call("Mirror.value", message).await?, NUMBERS);
    }
    // A number that would lose digits passes unchanged, also through a program without the feature.
    let precise = [&[0x81][..], &text(NUMBER_NAME), &text(PRECISE)].concat();
    assert_eq!(client.call("Mirror.value", arguments(&precise)).await?, precise);
    Ok(())
}

async fn the_gateway_reads_floats(gateway: SocketAddr) -> Outcome {
    let circle = |radius| format!(r#"{{"type":"Circle","radius":{radius},"by_id":{{"7":0.1}},"extra":[1,2.5]}}"#);
    for radius in ["1.5", "1.50", "15e-1", "1.50000000000000000000001"] {
        let arguments = format!(r#"{{"shape":{}}}"#, circle(radius));
        assert_eq!(request(gateway, "POST /Mirror.shape", &arguments).await?, circle("1.5"));
    }
    assert_eq!(request(gateway, "POST /Mirror.is_real", r#"{"amount":1.50}"#).await?, "true");
    assert_eq!(request(gateway, "POST /Mirror.scaled", r#"{"factor":0.5,"data":"aGk="}"#).await?, "[0.5,[104,105]]");
    Ok(())
}

async fn floats_change_no_other_field(json: JsonClient<Client>) -> Outcome {
    let order = async |order| json.unary("Mirror.order", format!(r#"{{"order":{order}}}"#)).await;
    for weight in ["2", "1.5", "1.50"] {
        let item = order(format!(r#"{{"type":"Item","weight":{weight},"amount":19.90}}"#)).await?;
        assert!(item.contains(r#""amount":"19.9""#), "{item}");
        let item = order(format!(r#"{{"type":"Item","weight":{weight},"tax":0.20}}"#)).await?;
        assert!(item.contains(r#""tax":0.2"#), "{item}");
    }
    // A large text gets few readings.
    let (tables, padding) = (r#""years":{"by":{"2024":1}},"codes":{"by":{"404":2}}"#, " ".repeat(2 << 20));
    let report = order(format!(r#"{{"type":"Report","scale":1.50,{tables}{padding}}}"#)).await?;
    assert_eq!(report, format!(r#"{{"type":"Report","scale":1.5,{tables}}}"#));
    Ok(())
}

async fn precise_numbers_keep_their_digits(mirror: &MirrorClient, gateway: SocketAddr) -> Outcome {
    let numbers = format!("[{PRECISE},{},1,19.90,100.00]", u128::MAX);
    let value: Value = serde_json::from_str(&numbers)?;
    assert_eq!(mirror.value(value.clone()).await?, value);
    let shape = || Shape::Circle { radius: 0.5, by_id: BTreeMap::new(), extra: value.clone() };
    assert_eq!(mirror.shape(shape()).await?, shape());
    assert_eq!(request(gateway, "POST /Mirror.value", &format!(r#"{{"value":{numbers}}}"#)).await?, numbers);
    let quote = format!(r#"{{"type":"Quote","cost":{{"rate":{PRECISE}}}}}"#);
    assert_eq!(request(gateway, "POST /Mirror.order", &format!(r#"{{"order":{quote}}}"#)).await?, quote);
    let shape = serde_json::to_string(&shape())?;
    assert_eq!(request(gateway, "POST /Mirror.shape", &format!(r#"{{"shape":{shape}}}"#)).await?, shape);
    Ok(())
}

/// Sends a request with this method and path, and returns the body of the response.
async fn request(gateway: SocketAddr, target: &str, body: &str) -> Outcome<String> {
    let mut stream = TcpStream::connect(gateway).await?;
    let headers = format!("host: {gateway}\r\nconnection: close\r\ncontent-type: application/json");
    let request = format!("{target} HTTP/1.1\r\n{headers}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response.split_once("\r\n\r\n").ok_or("the response has no body")?.1.trim_end().to_owned())
}
