//! Fields that are lost in a client, and with which a server does not start.

use std::{collections::BTreeMap, marker::PhantomData};

use rpcnet::{
    __private::{Described, Schema, check_lock},
    ErrorKind, InProcess, Server, ServerConfig, Service, Streaming,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser::SerializeStruct};

/// Returns the fields that the error of the start tells the user to accept.
async fn refused(service: impl Service) -> Vec<String> {
    let config = ServerConfig::development().build().expect("a valid configuration");
    let Err(error) = Server::builder(config).service(service).start().await else { return Vec::new() };
    assert_eq!(error.kind(), ErrorKind::Configuration, "{error}");
    let text = error.to_string();
    let options = text.split("accept_loss(\"").skip(1);
    let fields: Vec<_> = options.filter_map(|rest| Some(rest.split_once('"')?.0.to_owned())).collect();
    assert!(!fields.is_empty(), "{text}");
    fields
}

/// Returns the refused fields of a service with one method, the given options and a request or response.
macro_rules! refused {
    ($($option:meta),*; $Request:ty => $Response:ty) => {{
        #[rpcnet::service($($option),*)]
        trait Store {
            async fn put(&self, value: $Request) -> $Response;
        }
        struct Handler;
        impl Store for Handler {
            async fn put(&self, _: $Request) -> $Response {
                unreachable!("the test makes no call")
            }
        }
        refused(StoreServer::new(Handler)).await
    }};
}

const NONE: [&str; 0] = [];

#[derive(Default, Serialize, Deserialize)]
struct Account {
    #[serde(skip_deserializing)]
    id: u64,
    #[serde(default, skip_serializing)]
    password: String,
}

#[derive(Deserialize)]
struct Secret(String);

impl Serialize for Secret {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str("******")
    }
}

fn redact<T, S: Serializer>(_: &T, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str("[REDACTED]")
}

#[tokio::test]
async fn field_that_the_client_skips_is_refused() {
    #[derive(Serialize, Deserialize)]
    enum Change {
        Add { accounts: BTreeMap<String, Vec<Account>> },
    }
    assert_eq!(refused!(; Account => ()), ["Account.password"]);
    assert_eq!(refused!(; Option<Change> => ()), ["Account.password"]);
    assert_eq!(refused!(; () => Account), ["Account.id"]);
    assert_eq!(refused!(; () => Result<(), Account>), ["Account.id"]);

    #[rpcnet::service]
    trait Import {
        async fn import(&self, _accounts: Streaming<Account>) {}
    }
    impl Import for () {}
    assert_eq!(refused(ImportServer::new(())).await, ["Account.password"]);
}

#[tokio::test]
async fn optional_field_that_is_written_with_another_name_is_refused() {
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all(serialize = "camelCase"))]
    struct Page {
        next_page: Option<u8>,
    }
    assert_eq!(refused!(; () => Page), ["Page.next_page"]);
}

#[tokio::test]
async fn marker_without_data_cannot_be_lost() {
    #[derive(Serialize, Deserialize)]
    struct Typed {
        #[serde(default, skip_serializing)]
        kind: std::marker::PhantomData<u8>,
    }
    assert_eq!(refused!(; Typed => ()), NONE);
}

#[tokio::test]
async fn option_accepts_only_the_named_fields() {
    assert_eq!(refused!(accept_loss = "Account.id"; Account => Account), ["Account.password"]);
    assert_eq!(refused!(accept_loss("Account.id", "Account.password"); Account => Account), NONE);
}

#[tokio::test]
async fn masked_text_is_refused_in_requests() {
    #[derive(Serialize, Deserialize)]
    struct Login {
        name: String,
        password: Secret,
        backup_codes: Vec<Secret>,
        #[serde(serialize_with = "redact")]
        token: Option<String>,
    }
    assert_eq!(refused!(; Login => ()), ["Login.password", "Login.backup_codes", "Login.token"]);
    assert_eq!(refused!(; Option<Secret> => ()), ["put.value"]);
    assert_eq!(refused!(accept_loss = "put.value"; Secret => ()), NONE);
    assert_eq!(refused!(; () => (Login, Secret)), NONE);
}

#[tokio::test]
async fn hidden_field_of_a_response_is_refused_only_if_the_client_implements_the_trait() {
    #[derive(Serialize, Deserialize)]
    struct User {
        #[serde(default, skip_serializing)]
        hash: String,
        token: Secret,
    }
    assert_eq!(refused!(; () => anyhow::Result<User>), NONE);
    assert_eq!(refused!(implement; () => anyhow::Result<User>), ["User.hash", "User.token"]);
    assert_eq!(refused!(implement(client); () => anyhow::Result<Secret>), ["put.response"]);
    // No client can implement a method that returns no `Result`.
    assert_eq!(refused!(implement; () => User), NONE);
}

#[tokio::test]
async fn types_that_lose_no_value_are_served() {
    /// Writes an entry that it computes.
    #[derive(Deserialize)]
    struct Square {
        side: u32,
    }
    impl Serialize for Square {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            let mut entries = serializer.serialize_struct("Square", 2)?;
            entries.serialize_field("side", &self.side)?;
            entries.serialize_field("area", &(self.side * self.side))?;
            entries.end()
        }
    }
    /// Also reads an earlier form.
    #[derive(Serialize, Deserialize)]
    #[serde(from = "LimitForms")]
    struct Limit {
        bytes: u32,
    }
    #[derive(Deserialize)]
    struct LimitForms {
        bytes: Option<u32>,
        kilobytes: Option<u16>,
    }
    impl From<LimitForms> for Limit {
        fn from(forms: LimitForms) -> Self {
            Self { bytes: forms.bytes.unwrap_or(1000 * u32::from(forms.kilobytes.unwrap_or(0))) }
        }
    }
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    enum Visibility {
        Redacted,
        Public,
    }
    #[derive(Serialize, Deserialize)]
    struct Document {
        square: Square,
        limit: Limit,
        visibility: Visibility,
        redacted: bool,
        #[serde(skip_deserializing)]
        marker: (),
        #[serde(skip)]
        cache: PhantomData<u8>,
    }
    assert_eq!(refused!(implement; Document => anyhow::Result<Document>), NONE);
}

#[tokio::test]
async fn panic_for_a_sample_does_not_stop_the_start() {
    #[derive(Deserialize)]
    struct Unwritable(String);
    impl Serialize for Unwritable {
        fn serialize<S: Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
            panic!("not a valid value")
        }
    }
    #[derive(Serialize)]
    struct Unreadable;
    impl<'de> Deserialize<'de> for Unreadable {
        fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
            panic!("not a valid value")
        }
    }
    assert_eq!(refused!(; Unwritable => ()), NONE);
    assert_eq!(refused!(; Unreadable => ()), NONE);
}

#[rpcnet::service]
trait Accounts {
    async fn register(&self, _account: Account) {}
}

impl Accounts for () {}

#[tokio::test]
async fn in_process_calls_fail_with_the_error_of_the_start() {
    let client = AccountsClient::new(InProcess::new(AccountsServer::new(())));
    let error = client.register(Account::default()).await.expect_err("a lost field");
    assert_eq!(error.kind(), ErrorKind::Configuration);
    assert!(error.to_string().contains("accept_loss(\"Account.password\")"), "{error}");
}

#[test]
fn test_of_the_lock_fails_without_writing_the_file() -> std::io::Result<()> {
    struct Types;
    impl Described for Types {
        fn schema() -> &'static Schema {
            <AccountsServer<()> as Service>::schema().expect("a described service")
        }
    }
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("schema.lock");
    let error = check_lock::<Types>(&path.to_string_lossy(), &[]).expect_err("a lost field");
    assert!(format!("{error:?}").contains("accept_loss(\"Account.password\")"), "{error:?}");
    assert!(!path.exists());
    Ok(())
}
