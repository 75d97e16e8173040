//! Compares the OpenAPI document with real responses. `clients/gateway-tests` checks it with stock tools.

use schemars::JsonSchema;
use serde_json::{Value, json};

use super::*;

macro_rules! payloads {
    ($($item:item)*) => {$(
        #[derive(Serialize, Deserialize, JsonSchema)]
        $item
    )*};
}

payloads! {
    /// A place.
    struct Point {
        /// The longitude.
        x: u8,
    }
    enum External { Empty, Moved { to: Point }, #[serde(rename(serialize = "new", deserialize = "old"))] Split }
    #[serde(tag = "type")]
    enum Internal { Empty, At(Point), Paid { cents: u32 }, #[serde(other)] Unknown }
    #[serde(tag = "t", content = "c")]
    enum Adjacent { Empty, Moved { to: Point } }
    #[serde(untagged)]
    enum Untagged { Small(u8), Large(u32), Named { name: String } }
    struct Flat { id: u8, #[serde(flatten)] state: Adjacent, #[serde(flatten)] at: Option<Point> }
    struct OneWay {
        #[serde(rename(serialize = "userName"))]
        name: String,
        #[serde(skip_serializing)]
        #[expect(dead_code, reason = "only its description is used")]
        password: String,
    }
    struct Größe { a: u8 }
    struct Grüße { b: u8 }
    struct Everything {
        external: Vec<External>,
        internal: Vec<Internal>,
        untagged: Vec<Untagged>,
        flat: Vec<Flat>,
        one_way: OneWay,
        names: (Größe, Grüße),
    }
    struct Wrapper(Point);
    enum Never {}
}

/// Has no `JsonSchema`.
#[derive(Serialize, Deserialize)]
#[serde(tag = "type")]
enum Traced {
    Paid {
        cents: u32,
    },
    #[serde(other)]
    Unknown,
}

#[rpcnet::service(name = "shop.Orders", accept_loss = "OneWay.password")]
trait Mirror {
    async fn echo(&self, value: Everything) -> Result<Everything, Never>;
    async fn traced(&self) -> Result<Vec<Traced>, Never>;
    async fn list(&self) -> Result<impl Stream<Item = Result<u8, Never>>, Never>;
    async fn list_all(&self, near: Wrapper) -> Result<(), Never>;
}

struct MyMirror;

impl Mirror for MyMirror {
    async fn echo(&self, value: Everything) -> Result<Everything, Never> {
        Ok(value)
    }

    async fn traced(&self) -> Result<Vec<Traced>, Never> {
        Ok(vec![Traced::Paid { cents: 5 }, Traced::Unknown])
    }

    async fn list(&self) -> Result<impl Stream<Item = Result<u8, Never>>, Never> {
        Ok(stream::empty())
    }

    async fn list_all(&self, _: Wrapper) -> Result<(), Never> {
        Ok(())
    }
}

/// Validates the keywords that describe the structure of a value.
fn is_valid(value: &Value, schema: &Value, document: &Value) -> bool {
    let valid = |value: &Value, schema: &Value| is_valid(value, schema, document);
    let count = |keyword: &str| Some(schema[keyword].as_array()?.iter().filter(|one| valid(value, one)).count());
    let (items, list) = (value.as_array().into_iter().flatten(), |keyword: &str| schema[keyword].as_array());
    let has_type = match schema["type"].as_str() {
        Some("object") => value.is_object(),
        Some("array") => value.is_array(),
        Some("string") => value.is_string(),
        Some("integer") => value.is_u64(),
        _ => true,
    };
    has_type
        && schema["$ref"].as_str().is_none_or(|to| valid(value, document.pointer(&to[1..]).expect(to)))
        && list("enum").is_none_or(|all| all.contains(value))
        && count("oneOf").is_none_or(|count| count == 1)
        && count("anyOf").is_none_or(|count| count > 0)
        && list("required").into_iter().flatten().all(|name| name.as_str().and_then(|name| value.get(name)).is_some())
        && value.as_object().into_iter().flatten().all(|(name, field)| valid(field, &schema["properties"][name]))
        && items
            .enumerate()
            .all(|(index, item)| valid(item, &schema["items"]) && valid(item, &schema["prefixItems"][index]))
}

async fn document(gateway: &Gateway) -> Result<Value, Box<dyn Error>> {
    Ok(parse(&send(gateway.local_addr(), "GET /openapi.json", "").await?)?.1.parse()?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_and_responses_match_the_document() -> TestResult {
    let (_server, gateway) = serve(MirrorServer::new(MyMirror)).await?;
    let document = document(&gateway).await?;
    let everything = json!({"value": {
        "external": ["Empty", {"Moved": {"to": {"x": 1}}}, "old"],
        "internal": [{"type": "Empty"}, {"type": "At", "x": 1}, {"type": "Paid", "cents": 5}, {"type": "Unknown"}],
        "untagged": [1, 1000, {"name": "a"}],
        "flat": [{"id": 1, "t": "Empty"}, {"id": 2, "t": "Moved", "c": {"to": {"x": 1}}, "x": 2}],
        "one_way": {"name": "Ada", "password": "secret"},
        "names": [{"a": 1}, {"b": 2}],
    }});
    let matches = |value: &Value, method: &str, part: &str| {
        let schema = format!("/paths/~1shop.Orders.{method}/post/{part}/content/application~1json/schema");
        is_valid(value, document.pointer(&schema).expect("a schema"), &document)
    };
    for (method, request) in [("echo", &everything), ("traced", &json!({}))] {
        assert!(matches(request, method, "requestBody"), "{document}");
        let (status, response) = post(gateway.local_addr(), method, &request.to_string(), "").await?;
        assert!(status == 200 && matches(&response.parse()?, method, "responses/200"), "{response} {document}");
    }
    for (field, invalid) in [
        ("external", json!([{"Moved": {}}])),
        ("internal", json!([{"type": "At"}])),
        ("internal", json!([{"type": "_"}])),
        ("untagged", json!(["a"])),
        ("flat", json!([{"id": 1, "t": "Moved"}])),
        ("one_way", json!({"name": "Ada"})),
        ("names", json!([{"b": 1}, {"b": 2}])),
    ] {
        let mut request = everything.clone();
        request["value"][field] = invalid;
        assert!(!matches(&request, "echo", "requestBody"), "{}", request["value"][field]);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_document_has_the_forms_and_names_that_generators_need() -> TestResult {
    let (_server, gateway) = serve(MirrorServer::new(MyMirror)).await?;
    let document = document(&gateway).await?;
    for unsupported in [r#""const""#, r#""allOf""#, r#""oneOf":[]"#, r#""enum":[]"#, r#"["_"]"#] {
        assert!(!document.to_string().contains(unsupported), "{unsupported}");
    }
    let schemas = &document["components"]["schemas"];
    assert_eq!(schemas["shop.Orders.External.Moved.Fields"]["required"], json!(["to"]));
    assert_eq!(schemas["shop.Orders.Wrapper"]["anyOf"][0]["$ref"], "#/components/schemas/shop.Orders.Point");
    assert_eq!(schemas["shop.Orders.Never"]["not"], json!({}));
    assert_eq!(schemas["shop.Orders.Point"]["description"], "A place.");
    let x =
        json!({"type": "integer", "format": "uint8", "minimum": 0, "maximum": 255, "description": "The longitude."});
    assert_eq!(schemas["shop.Orders.Point"]["properties"]["x"], x);
    assert_eq!(document["info"]["title"], "shop.Orders");
    assert_eq!(document["components"]["securitySchemes"]["bearer"]["scheme"], "bearer");
    let id = |path: &str| &document["paths"][format!("/shop.Orders.{path}")]["post"]["operationId"];
    assert_eq!([id("list_all"), id("list/all")], ["shop.Orders.list_all", "shop.Orders.list.all2"]);
    Ok(())
}
