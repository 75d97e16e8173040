//! Makes calls between two versions of a service, in both directions, and checks the results. The book's table of
//! changes is generated from this test: `BLESS=1` updates it.

#![cfg(feature = "reflection")]

mod run_time;
mod types;
mod versions;

use std::{env, error::Error, fmt::Write as _, fs, future::Future, path::Path};

use rpcnet::{
    CallError, Client, ClientConfig, ConfigError, Executed, RpcError, Server, ServerConfig,
    reflection::{ServiceDescription, describe},
};
use serde::Serialize;
use versions::{Handler, Id, json, new, old, shape};

/// The effect of a change on a call between different versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    /// The receiver gets the value that was sent.
    Works,
    /// The receiver gets `None` or the default for a value that the sender does not know.
    Defaulted,
    /// The receiver ignores a value that it does not know.
    Ignored,
    /// The calls work, but a value that the client receives and sends back loses a field.
    Resets,
    /// The call works in Rust, and fails if a caller in another language leaves out the value.
    FailsIfOmitted,
    /// The call works, but the client may send it again after its connection was lost.
    MayRepeat,
    /// Only calls with certain values fail.
    MayFail,
    /// The call fails before the handler runs.
    Refused,
}

impl Effect {
    /// Returns the word for this effect in the book's table.
    fn text(self) -> &'static str {
        match self {
            Self::Works => "works",
            Self::Defaulted => "default",
            Self::Ignored => "ignored",
            Self::Resets => "resets",
            Self::FailsIfOmitted => "fails if omitted",
            Self::MayRepeat => "may repeat",
            Self::MayFail => "may fail",
            Self::Refused => "refused",
        }
    }

    /// Returns whether the schema comparison must report the change.
    fn is_breaking(self) -> bool {
        matches!(self, Self::Resets | Self::FailsIfOmitted | Self::MayRepeat | Self::MayFail | Self::Refused)
    }
}

/// A kind of change, with the effects that were observed.
struct Change {
    /// The method that demonstrates the change.
    method: &'static str,
    description: &'static str,
    /// The description of the reverse change. `None` if the table has no row for it.
    reverse: Option<&'static str>,
    /// The effect on calls from old clients to new servers.
    old_client: Effect,
    /// The effect on calls from new clients to old servers.
    new_client: Effect,
}

/// Returns the value or the application's error as JSON, or the error of the call.
async fn run<T: Serialize, E: Serialize>(
    call: impl Future<Output = Result<T, CallError<E>>>,
) -> Result<String, RpcError> {
    match call.await {
        Ok(value) => Ok(json(&value)),
        Err(CallError::Application(error)) => Ok(json(&error)),
        Err(CallError::Rpc(error)) => Err(error),
    }
}

/// Returns the observed effect, and checks that it is the expected one.
#[track_caller]
fn effect(expected: Effect, text: &str, result: &Result<String, RpcError>) -> Effect {
    let is_expected = match (expected, result) {
        (
            Effect::Works
            | Effect::Defaulted
            | Effect::Ignored
            | Effect::Resets
            | Effect::FailsIfOmitted
            | Effect::MayRepeat,
            Ok(value),
        ) => value.replace('\\', "").contains(text),
        (Effect::Refused, Err(error)) => error.executed() == Executed::No && error.to_string().contains(text),
        (Effect::MayFail, Err(error)) => error.to_string().contains(text),
        _ => false,
    };
    assert!(is_expected, "expected {expected:?} with `{text}`, got {result:?}");
    expected
}

/// Adds a row for a method: the calls of the old and the new client, each with the expected effect, and a part of the
/// response or error.
macro_rules! row {
    ($rows:ident, $method:ident: $description:literal $(/ $reverse:literal)?,
        $old:expr => $old_effect:ident $old_text:literal, $new:expr => $new_effect:ident $new_text:literal) => {
        $rows.push(Change {
            method: stringify!($method),
            description: $description,
            reverse: [$($reverse)?].first().copied(),
            old_client: effect(Effect::$old_effect, $old_text, &run($old).await),
            new_client: effect(Effect::$new_effect, $new_text, &run($new).await),
        })
    };
}

fn text(text: &str) -> Option<String> {
    Some(text.to_owned())
}

async fn connect(server: &Server) -> Result<Client, Box<dyn Error>> {
    Ok(Client::connect(server.local_addr(), ClientConfig::development().build()?).await?)
}

async fn changes(old_client: &old::ShopClient, new_client: &new::ShopClient) -> Vec<Change> {
    let mut rows = Vec::new();
    row!(rows, add_option: "add an argument of type `Option`" / "remove an argument of type `Option`",
        old_client.add_option(1) => Defaulted "[1,null]",
        new_client.add_option(1, text("x")) => Ignored "[1]");
    row!(rows, add_required: "add a required argument" / "remove a required argument",
        old_client.add_required(1) => Refused "missing argument `count`",
        new_client.add_required(1, 2) => Ignored "[1]");
    row!(rows, rename_required: "rename a required argument",
        old_client.rename_required(1) => Refused "missing argument `number`",
        new_client.rename_required(1) => Refused "missing argument `id`");
    row!(rows, rename_option: "rename an argument of type `Option`",
        old_client.rename_option(1, text("x")) => MayFail "`note` would be lost",
        new_client.rename_option(1, text("x")) => MayFail "`remark` would be lost");
    row!(rows, require_option: "make an optional argument required" / "make a required argument an `Option`",
        old_client.require_option(None) => MayFail "invalid type: unit value",
        new_client.require_option("x".into()) => Works r#"["x"]"#);
    row!(rows, reorder: "change the order of methods, arguments or fields",
        old_client.reorder(1, "x".into()) => Works r#"["x",1]"#,
        new_client.reorder("x".into(), 1) => Works r#"[1,"x"]"#);
    row!(rows, widen: "change an integer to a larger type" / "change an integer to a smaller type",
        old_client.widen(1) => Works "[1]",
        new_client.widen(u64::MAX) => MayFail "invalid value: integer");
    row!(rows, round: "change a large integer to a float",
        old_client.round(u64::MAX) => Refused "another type than `u64`",
        new_client.round(0.5) => Refused "cannot decode the arguments");
    row!(rows, retype: "change the type of an argument",
        old_client.retype(1) => Refused "cannot decode the arguments",
        new_client.retype("x".into()) => Refused "cannot decode the arguments");
    row!(rows, wrap: "put a value into a struct with one unnamed field",
        old_client.wrap(1) => Works "[1]",
        new_client.wrap(Id(1)) => Works "[1]");
    row!(rows, rename_type: "rename a type",
        old_client.rename_type(old::Order { id: 1 }) => Works r#"[{"id":1}]"#,
        new_client.rename_type(new::Purchase { id: 1 }) => Works r#"[{"id":1}]"#);
    fields(old_client, new_client, &mut rows).await;
    enums(old_client, new_client, &mut rows).await;
    responses(old_client, new_client, &mut rows).await;
    methods(old_client, new_client, &mut rows).await;
    rows
}

async fn fields(old_client: &old::ShopClient, new_client: &new::ShopClient, rows: &mut Vec<Change>) {
    row!(rows, add_option_field: "add a field of type `Option`" / "remove a field of type `Option`",
        old_client.add_option_field(old::OptionAdded { id: 1 }) => Defaulted r#"[{"id":1,"note":null}]"#,
        new_client.add_option_field(new::OptionAdded { id: 1, note: text("x") }) => Ignored r#"[{"id":1}]"#);
    row!(rows, add_default_field: "add a field with `#[serde(default)]`" / "remove a field with `#[serde(default)]`",
        old_client.add_default_field(old::DefaultAdded { id: 1 }) => Defaulted r#"[{"id":1,"count":0}]"#,
        new_client.add_default_field(new::DefaultAdded { id: 1, count: 2 }) => Ignored r#"[{"id":1}]"#);
    row!(rows, add_required_field: "add a required field" / "remove a required field",
        old_client.add_required_field(old::RequiredAdded { id: 1 }) => Refused "missing field `count`",
        new_client.add_required_field(new::RequiredAdded { id: 1, count: 2 }) => Ignored r#"[{"id":1}]"#);
    row!(rows, rename_required_field: "rename a required field",
        old_client.rename_required_field(old::RequiredRenamed { id: 1 }) => Refused "missing field `number`",
        new_client.rename_required_field(new::RequiredRenamed { number: 1 }) => Refused "missing field `id`");
    row!(rows, rename_option_field: "rename a field of type `Option`",
        old_client.rename_option_field(old::OptionRenamed { note: text("x") }) => Refused "order.note` would be lost",
        new_client.rename_option_field(new::OptionRenamed { remark: text("x") }) => Refused "order.remark` would be lost");
    row!(rows, rename_default_field: "rename a field with `#[serde(default)]`",
        old_client.rename_default_field(old::DefaultRenamed { count: 1 }) => Refused "order.count` would be lost",
        new_client.rename_default_field(new::DefaultRenamed { amount: 1 }) => Refused "order.amount` would be lost");
    row!(rows, replace_option_field: "replace a field of type `Option` with one of another type",
        old_client.replace_option_field(old::OptionReplaced { note: text("x") }) => Ignored r#"[{"express":null}]"#,
        new_client.replace_option_field(new::OptionReplaced { express: Some(true) }) => Ignored r#"[{"note":null}]"#);
    row!(rows, rename_field_in_code: "rename a field, with `#[serde(rename = \"old name\")]`",
        old_client.rename_field_in_code(old::RenamedInCode { id: 1 }) => Works r#"[{"id":1}]"#,
        new_client.rename_field_in_code(new::RenamedInCode { number: 1 }) => Works r#"[{"id":1}]"#);
    row!(rows, rename_field_with_alias: "rename a field, with `#[serde(alias = \"old name\")]`",
        old_client.rename_field_with_alias(old::RenamedWithAlias { id: 1 }) => Works r#"[{"number":1}]"#,
        new_client.rename_field_with_alias(new::RenamedWithAlias { number: 1 }) => Refused "missing field `id`");
    row!(rows, retype_field: "change the type of a field",
        old_client.retype_field(old::Retyped { id: 1 }) => Refused "cannot decode the arguments",
        new_client.retype_field(new::Retyped { id: "x".into() }) => Refused "cannot decode the arguments");
}

async fn enums(old_client: &old::ShopClient, new_client: &new::ShopClient, rows: &mut Vec<Change>) {
    row!(rows, add_variant: "add a variant" / "remove a variant",
        old_client.add_variant(old::VariantAdded::A) => Works r#"["A"]"#,
        new_client.add_variant(new::VariantAdded::B) => MayFail "unknown variant `B`");
    row!(rows, add_variant_with_other: "add a variant to an enum with `#[serde(other)]`",
        old_client.add_variant_with_other(old::WithOther::A) => Works r#"["A"]"#,
        new_client.add_variant_with_other(new::WithOther::B(1)) => Defaulted r#"["Unknown"]"#);
    row!(rows, rename_variant: "rename a variant",
        old_client.rename_variant(old::VariantRenamed::B) => MayFail "unknown variant `B`",
        new_client.rename_variant(new::VariantRenamed::C) => MayFail "unknown variant `C`");
    row!(rows, add_data: "add data to a variant that has none" / "remove the data of a variant",
        old_client.add_data(old::DataAdded::B) => MayFail "invalid type: unit variant",
        new_client.add_data(new::DataAdded::B(1)) => MayFail "cannot decode the arguments");
    row!(rows, add_field_to_variant: "add a field of type `Option` to a variant",
        old_client.add_field_to_variant(old::FieldOfVariantAdded::A { id: 1 }) => Defaulted r#"[{"A":{"id":1,"note":null}}]"#,
        new_client.add_field_to_variant(new::FieldOfVariantAdded::A { id: 1, note: text("x") }) => Ignored r#"[{"A":{"id":1}}]"#);
}

async fn responses(old_client: &old::ShopClient, new_client: &new::ShopClient, rows: &mut Vec<Change>) {
    row!(rows, respond_with_more: "add a field of type `Option` to a response",
        old_client.respond_with_more() => Ignored r#"{"id":1}"#,
        new_client.respond_with_more() => Defaulted r#"{"id":1,"note":null}"#);
    row!(rows, load: "add an optional field to a type that clients receive and send back",
        async { old_client.save(old_client.load().await?).await } => Resets r#"{"id":1,"note":null}"#,
        async { new_client.save(new_client.load().await?).await } => Ignored r#"{"id":1}"#);
    row!(rows, remove_default: "remove `#[serde(default)]` from a field of a request",
        old_client.remove_default(old::DefaultRemoved { count: 1 }) => FailsIfOmitted r#"{"count":1}"#,
        new_client.remove_default(new::DefaultRemoved { count: 1 }) => Works r#"{"count":1}"#);
    row!(rows, respond_with_required: "add a required field to a response" / "remove a required field from a response",
        old_client.respond_with_required() => Ignored r#"{"id":1}"#,
        new_client.respond_with_required() => Refused "response.count` is required, but not sent");
    row!(rows, respond_with_renamed: "rename a field of type `Option` in a response",
        old_client.respond_with_renamed() => Refused "response.note` would be lost",
        new_client.respond_with_renamed() => Refused "response.remark` would be lost");
    row!(rows, respond_with_other_type: "change the type of a response",
        old_client.respond_with_other_type() => Refused "another type than `u32`",
        new_client.respond_with_other_type() => Refused "another type than `String`");
    row!(rows, fail_differently: "add a variant to an error",
        old_client.fail_differently() => MayFail "unknown variant `Full`",
        new_client.fail_differently() => Works "Closed");
}

async fn methods(old_client: &old::ShopClient, new_client: &new::ShopClient, rows: &mut Vec<Change>) {
    const MISSING: &str = "the server has no such method";
    let added = effect(Effect::Refused, MISSING, &run(new_client.add_method(1)).await);
    rows.push(Change {
        method: "add_method",
        description: "add a method",
        reverse: Some("remove a method"),
        old_client: Effect::Works,
        new_client: added,
    });
    rows.push(Change {
        method: "rename_method",
        description: "rename a method",
        reverse: None,
        old_client: effect(Effect::Refused, MISSING, &run(old_client.rename_method(1)).await),
        new_client: effect(Effect::Refused, MISSING, &run(new_client.rename_method_to_this(1)).await),
    });
    row!(rows, rename_method_in_code: "rename a method, with `#[rpc(rename = \"old name\")]`",
        old_client.rename_method_in_code(1) => Works "[1]",
        new_client.renamed_in_code(1) => Works "[1]");
    row!(rows, end_idempotence: "remove `#[rpc(idempotent)]`" / "add `#[rpc(idempotent)]`",
        old_client.end_idempotence(1) => MayRepeat "[1]",
        new_client.end_idempotence(1) => Works "[1]");
}

async fn shapes(old_client: Client, new_client: Client) -> Change {
    let old_client = shape::old::FeedClient::new(old_client);
    let new_client = shape::new::FeedClient::new(new_client);
    let news = async { new_client.news().await.map(|_| ()) };
    Change {
        method: "news",
        description: "return a stream instead of one value",
        reverse: None,
        old_client: effect(Effect::Refused, "only one version streams", &run(old_client.news()).await),
        new_client: effect(Effect::Refused, "only one version streams", &run(news).await),
    }
}

/// Checks that the comparison of the schemas reports the methods with breaking changes, and no others.
fn check_comparison(rows: &[Change], old: &[ServiceDescription], new: &[ServiceDescription]) {
    let breaking = |client: &[ServiceDescription], server: &[ServiceDescription]| -> Vec<String> {
        client.iter().zip(server).flat_map(|(client, server)| client.breaking_changes(server)).collect()
    };
    let (to_new, to_old) = (breaking(old, new), breaking(new, old));
    for Change { method, old_client, new_client, .. } in rows {
        for (effect, reported) in [(old_client, &to_new), (new_client, &to_old)] {
            let reports: Vec<_> = reported.iter().filter(|change| is_about(change, method)).collect();
            assert_eq!(!reports.is_empty(), effect.is_breaking(), "{method}: {effect:?}, reported: {reports:?}");
        }
    }
    let unexplained = |change: &&String| !rows.iter().any(|row| is_about(change, row.method));
    assert_eq!(to_new.iter().chain(&to_old).find(unexplained), None, "a change without a row");
}

/// Returns whether the description of a change starts with the name of a method.
fn is_about(change: &str, method: &str) -> bool {
    let rest = change.strip_prefix('`').and_then(|change| change.strip_prefix(method));
    // The new version of `rename_method` is called `rename_method_to_this`.
    rest.is_some_and(|rest| rest.starts_with(['`', '.', ' ']) || rest.starts_with("_to_this"))
}

fn table(rows: &[Change]) -> String {
    let mut table = "| change | old client, new server | new client, old server |\n|---|---|---|\n".to_owned();
    for Change { description, reverse, old_client, new_client, .. } in rows {
        let (old, new) = (old_client.text(), new_client.text());
        // Writing to a string can't fail.
        let _ = writeln!(table, "| {description} | {old} | {new} |");
        if let Some(reverse) = reverse {
            let _ = writeln!(table, "| {reverse} | {new} | {old} |");
        }
    }
    table
}

/// Compares the table with the one in the book.
fn check_book(table: &str) -> Result<(), Box<dyn Error>> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../book/src/evolution.md");
    let page = fs::read_to_string(&path)?;
    let start = page.find("| change |").ok_or("the page has no table")?;
    let length = page[start..].find("\n\n").ok_or("the table has no end")? + 1;
    if env::var_os("BLESS").is_some() {
        fs::write(&path, [&page[..start], table, &page[start + length..]].concat())?;
    } else {
        assert_eq!(&page[start..start + length], table, "update the book with BLESS=1");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_have_the_documented_effects() -> Result<(), Box<dyn Error>> {
    let builder = || Ok::<_, ConfigError>(Server::builder(ServerConfig::development().build()?));
    let old_server =
        builder()?.service(old::ShopServer::new(Handler)).service(shape::old::FeedServer::new(Handler)).start().await?;
    let new_server =
        builder()?.service(new::ShopServer::new(Handler)).service(shape::new::FeedServer::new(Handler)).start().await?;
    let (old_client, new_client) = (connect(&new_server).await?, connect(&old_server).await?);
    let mut rows = changes(&old::ShopClient::new(old_client.clone()), &new::ShopClient::new(new_client.clone())).await;
    rows.push(shapes(old_client, new_client).await);

    let old = [describe::<old::ShopServer<Handler>>(), describe::<shape::old::FeedServer<Handler>>()];
    let new = [describe::<new::ShopServer<Handler>>(), describe::<shape::new::FeedServer<Handler>>()];
    check_comparison(&rows, &old, &new);
    check_book(&table(&rows))
}
