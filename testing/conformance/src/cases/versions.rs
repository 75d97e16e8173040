//! Lists of structs whose type differs between client and server. The results must not depend on whether the peers
//! agree on rows.

use std::net::SocketAddr;

use rpcnet::prelude::*;

use super::{connection, error_of_kind};
use crate::{
    Outcome,
    case::{Case, cases, ensure, equal},
    changes::sent::*,
};

pub(super) const CASES: &[Case<SocketAddr>] = cases![changed_fields, changed_enums, incompatible_changes];

async fn changed_fields(server: SocketAddr) -> Outcome {
    let client = ChangesClient::new(connection(server).await?);
    let (short, long) = (Added { id: 1, note: None }, Added { id: 2, note: Some(3) });
    let (short_text, long_text) = ("Added { id: 1, note: None, count: 0 }", "Added { id: 2, note: Some(3), count: 0 }");
    equal(client.added(vec![short.clone(), long.clone()]).await?, format!("[{short_text}, {long_text}]"))?;
    // The first struct with a note is in the field that the server skips.
    let removed = vec![Removed { gone: long.clone(), kept: short.clone() }, Removed { gone: short, kept: long }];
    let kept = format!("[Removed {{ kept: {short_text} }}, Removed {{ kept: {long_text} }}]");
    equal(client.removed(removed).await?, kept)?;
    let reordered = client.reordered(vec![Reordered { first: 1, second: 2 }; 2]).await?;
    equal(reordered, twice("Reordered { second: 2, first: 1 }"))?;
    equal(client.aliased(vec![Aliased { id: 1 }; 2]).await?, twice("Aliased { number: 1 }"))?;
    equal(client.narrowed(vec![Narrowed { id: 255 }; 2]).await?, twice("Narrowed { id: 255 }"))?;
    let flattened = client.flattened(vec![Flattened { id: 1, extra: 2 }; 2]).await?;
    equal(flattened, twice(r#"Flattened { id: 1, rest: {"extra": 2} }"#))
}

async fn changed_enums(server: SocketAddr) -> Outcome {
    let client = ChangesClient::new(connection(server).await?);
    equal(client.variants(vec![Variants::Known { id: 1 }; 2]).await?, twice("Known { id: 1, note: None }"))?;
    let open = client.open_variants(vec![OpenVariants::New { id: 1 }, OpenVariants::Known { id: 2 }]).await?;
    equal(open, "[Unknown, Known { id: 2 }]")?;
    let tagged = client.tagged(vec![Tagged::Point { x: 1, gone: 2 }, Tagged::Empty]).await?;
    equal(tagged, "[Point { x: 1, y: None }, Empty]")?;
    let untagged = client.untagged(vec![Untagged::Point { x: 1, gone: 2 }, Untagged::Named { name: 'a' }]).await?;
    equal(untagged, "[Point { x: 1, y: None }, Named { name: 'a' }]")
}

async fn incompatible_changes(server: SocketAddr) -> Outcome {
    let client = ChangesClient::new(connection(server).await?);
    let results = [
        client.required(vec![Required { id: 1 }; 2]).await,
        client.narrowed(vec![Narrowed { id: 1 }, Narrowed { id: 256 }]).await,
        client.retyped(vec![Retyped { id: Added { id: 1, note: None } }; 2]).await,
        client.strict(vec![Strict { id: 1, extra: 2 }; 2]).await,
        client.variants(vec![Variants::Known { id: 1 }, Variants::New { id: 2 }]).await,
    ];
    let reasons = [
        "missing field `count`",
        "invalid value: integer `256`, expected u8",
        "invalid type: map, expected a string",
        "unknown field `extra`, expected `id`",
        "unknown variant `New`, expected `Known`",
    ];
    results.into_iter().zip(reasons).try_for_each(|(result, reason)| {
        let error = error_of_kind(result, ErrorKind::Serialization)?;
        equal(error.executed(), Executed::No)?;
        ensure(error.to_string().contains(reason), format!("expected `{reason}`, got: {error}"))
    })
}

fn twice(value: &str) -> String {
    format!("[{value}, {value}]")
}
