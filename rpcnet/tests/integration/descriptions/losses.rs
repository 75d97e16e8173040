//! Fields and variants that serde only writes or only reads.

use serde::{Deserialize, Serialize};

use super::described;

/// Compares the losses of a service with their starts.
#[track_caller]
fn check(service: &rpcnet::reflection::ServiceDescription, expected: &[&str]) {
    let losses = service.losses();
    let fits = |(loss, start): (&String, &&str)| loss.starts_with(&format!("in `Store`, {start}"));
    assert!(losses.len() == expected.len() && losses.iter().zip(expected).all(fits), "{losses:#?}");
    let locked = service.for_documented_lock_file();
    assert!(locked.type_details.values().all(|details| details.losses.is_empty()));
}

/// A type that refuses all samples.
#[derive(Serialize, Deserialize)]
#[serde(try_from = "String")]
struct Iban(String);

impl TryFrom<String> for Iban {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text.starts_with("DE") { Ok(Self(text)) } else { Err("not an IBAN") }
    }
}

#[test]
fn one_sided_fields_are_named_once() {
    #[derive(Serialize, Deserialize)]
    struct User {
        name: String,
        #[serde(skip_serializing)]
        account: Option<Iban>,
        #[serde(skip_deserializing)]
        computed: u8,
        #[serde(rename(serialize = "nickName"))]
        nick: Option<String>,
        #[serde(skip_serializing)]
        password: String,
        #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
        rank: Option<u8>,
        #[serde(skip_serializing)]
        second_factor: Option<String>,
    }
    let service = described!((User, Vec<User>));
    let expected = [
        "`User.account` is never written, so it arrives with its default",
        "`User.computed` is never read",
        "`User.nick` is written as `nickName`, which is not read: add `#[serde(alias = \"nickName\")]`",
        "`User.password` is never written, so calls with this type fail",
        "`User.rank` is never read",
        "`User.second_factor` is never written, so it arrives with its default",
    ];
    check(&service, &expected);
    assert_eq!(service.warnings(), [""; 0], "programs may require that there are none");
}

#[test]
fn one_sided_variants_and_their_fields_are_named() {
    #[derive(Serialize, Deserialize)]
    enum Failure {
        #[serde(skip_serializing)]
        Disk(String),
        Locked {
            by: String,
            #[serde(skip_deserializing)]
            since: u64,
        },
        #[serde(rename(serialize = "missing"))]
        Missing,
        Other {
            since: u64,
        },
    }
    #[derive(Serialize, Deserialize)]
    enum Hidden {
        #[serde(skip_serializing)]
        Only,
    }
    let variant = "the variant `Failure.Disk` is never written";
    check(&described!(Failure), &["`Failure.Locked.since` is never read", "`Failure.Missing` is written as", variant]);
    check(&described!(Hidden), &["the variant `Hidden.Only` is never written"]);
}

#[test]
fn types_that_arrive_whole_or_skip_on_both_sides_have_no_losses() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    struct Healthy {
        #[serde(skip_serializing_if = "Option::is_none")]
        account: Option<Iban>,
        #[serde(default, skip_serializing_if = "is_small")]
        count: u8,
        #[serde(alias = "title")]
        name: String,
        #[serde(rename(serialize = "nickName"), alias = "nickName")]
        nick: Option<String>,
        #[serde(rename(serialize = "bankAccount"), alias = "bankAccount", skip_serializing_if = "Option::is_none")]
        bank_account: Option<Iban>,
        #[serde(skip)]
        cache: u8,
        failure: Failure,
        time: std::time::SystemTime,
    }
    fn is_small(count: &u8) -> bool {
        *count < 100
    }
    #[derive(Serialize, Deserialize)]
    enum Failure {
        #[serde(skip)]
        Call(rpcnet::RpcError),
        #[serde(alias = "Gone")]
        Missing,
        #[serde(rename(serialize = "busy"), alias = "busy")]
        Busy,
        #[serde(other, skip_serializing)]
        Unknown,
    }
    check(&described!(Healthy), &[]);
}

#[cfg(feature = "schemars")]
#[test]
fn losses_within_tags_and_beside_flattened_fields_are_named() {
    #[derive(Serialize, Deserialize, schemars::JsonSchema)]
    #[serde(tag = "type")]
    enum Event {
        Joined {
            #[serde(skip_serializing)]
            token: Option<String>,
            #[serde(rename(serialize = "userName"), alias = "userName")]
            user: String,
        },
        Labelled {
            #[serde(skip_serializing)]
            key: Option<String>,
            #[serde(skip_serializing_if = "Option::is_none")]
            note: Option<String>,
            #[serde(flatten)]
            labels: std::collections::BTreeMap<String, u8>,
        },
    }
    check(&described!(Event), &["`Event.Joined.token` is never written", "`Event.Labelled.key` is never written"]);
}

#[tokio::test]
async fn error_for_an_unwritten_field_names_the_attribute() {
    #[derive(Debug, Default, Serialize, Deserialize)]
    struct User {
        #[serde(skip_serializing)]
        password: String,
    }
    #[rpcnet::service(accept_loss = "User.password")]
    trait Users {
        async fn find(&self) -> Result<User, ()> {
            Ok(User::default())
        }
        async fn add(&self, user: User) -> Result<(), ()> {
            drop(user);
            Ok(())
        }
    }
    impl Users for () {}
    let client = UsersClient::new(rpcnet::InProcess::new(UsersServer::new(())));
    for error in
        [client.find().await.expect_err("a response"), client.add(User::default()).await.expect_err("a request")]
    {
        let text = error.to_string();
        assert!(text.contains("missing field `password`") && text.contains("`skip_serializing`"), "{text}");
    }
}
