//! Describes the services as an OpenAPI 3.1 document.

mod names;
mod objects;
mod operations;
mod primitives;
mod schemas;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rpcnet::reflection::ServiceDescription;
use serde_json::{Map, Value, json};

use self::{
    names::Names,
    operations::Operations,
    schemas::{Components, Schemas},
};
use crate::{call::Form, state::Settings};

/// Returns the OpenAPI document for the services.
///
/// It leaves out the form [`Form::Plain`] of streams, because generated clients ignore the names of events, and would
/// take its last event for an item.
pub(crate) fn document(services: &[ServiceDescription], settings: &Settings) -> Value {
    let mut paths = Map::new();
    let mut components = Components::default();
    let mut ids = Names::default();
    for service in services {
        let mut operations = Operations::new(Schemas::new(service, &mut components));
        let mut methods: Vec<_> = service.methods.iter().filter(|method| method.requests.is_none()).collect();
        // A unary method `list_all` keeps its name if there is a stream `list`.
        methods.sort_by_key(|method| method.streams_responses);
        for method in methods {
            let name = format!("{}.{}", service.name, method.name);
            let forms: &[_] = match method.streams_responses {
                true => &[(Form::Events, "/events"), (Form::All, "/all")],
                false => &[(Form::Plain, "")],
            };
            for (form, suffix) in forms {
                let id = ids.unique(&format!("{name}{}", suffix.replace('/', ".")));
                let path = format!("/{}{suffix}", utf8_percent_encode(&name, ENCODED));
                paths.insert(path, json!({"post": operations.operation(&id, method, *form)}));
            }
        }
        operations.finish();
    }
    let names: Vec<_> = services.iter().map(|service| service.name.as_str()).collect();
    let title =
        settings.title.clone().unwrap_or_else(|| if names.is_empty() { "rpcnet".into() } else { names.join(", ") });
    let tag = |service: &ServiceDescription| json!({"name": service.name, "description": service.documentation});
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {"title": title, "version": "1"},
        "tags": services.iter().map(tag).collect::<Vec<_>>(),
        "paths": paths,
        // The server's interceptors decide whether a token is required.
        "security": [{"bearer": []}, {}],
        "components": {
            "schemas": components.schemas,
            "securitySchemes": {"bearer": {"type": "http", "scheme": "bearer"}},
        },
    });
    if let Some(url) = &settings.public_url {
        document["servers"] = json!([{"url": if url.is_empty() { "/" } else { url }}]);
    }
    document
}

/// The characters that are percent-encoded in paths.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'_').remove(b'-');
