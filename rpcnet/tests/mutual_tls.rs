//! Mutual TLS: which clients may connect, what handlers learn about them, and which methods they may call.

mod common;
#[path = "../src/config/testing.rs"]
#[allow(dead_code, reason = "shared with unit tests")]
mod testing;

use std::{
    fmt::Debug,
    sync::{Arc, LazyLock, Mutex},
    time::{Duration, SystemTime},
};

use common::TEST_TIMEOUT;
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, KeyUsagePurpose, SanType, date_time_ymd};
use rpcnet::{
    ClientConfig, ClientConfigBuilder, Context, ErrorKind, Executed, Identity, RpcError, Server, ServerConfig,
    ServerConfigBuilder, interceptors::Call, prelude::*, stream,
};
use testing::{Authority, CertifiedKey};

/// A service with methods that only some callers may call.
#[rpcnet::service(allow = "spiffe://prod/*")]
pub trait Ledger {
    /// Returns the names of the caller.
    async fn caller(&self) -> Result<String, String>;
    /// Returns the amount.
    #[rpc(allow("spiffe://prod/billing", "billing.example.com"))]
    async fn post(&self, cents: i64) -> Result<i64, String>;
    /// Streams one amount.
    #[rpc(allow = "spiffe://prod/billing")]
    async fn entries(&self) -> Result<impl Stream<Item = Result<i64, String>>, String>;
}

struct MyLedger;

impl Ledger for MyLedger {
    async fn caller(&self) -> Result<String, String> {
        let context = Context::current().ok_or("no context")?;
        Ok(context.peer_identity().ok_or("no identity")?.to_string())
    }

    async fn post(&self, cents: i64) -> Result<i64, String> {
        Ok(cents)
    }

    async fn entries(&self) -> Result<impl Stream<Item = Result<i64, String>>, String> {
        Ok(stream::iter([Ok(1)]))
    }
}

async fn serve(config: ServerConfigBuilder) -> Server {
    LazyLock::force(&LOG);
    let config = config.build().expect("a valid configuration");
    Server::builder(config).service(LedgerServer::new(MyLedger)).start().await.expect("a free port")
}

async fn connect(server: &Server, config: ClientConfigBuilder) -> Result<LedgerClient, RpcError> {
    let config = config.with_connect_timeout(TEST_TIMEOUT).build().expect("a valid configuration");
    LedgerClient::connect(server.local_addr(), config).await
}

/// Returns the configuration of a client with a certificate that contains `uri`.
fn client(authority: &Authority, uri: &str) -> ClientConfigBuilder {
    let CertifiedKey { certificate, key } = authority.issue(&named(uri));
    ClientConfig::development().with_cert_and_key(certificate, key)
}

fn named(uri: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.subject_alt_names = vec![SanType::URI(uri.try_into().expect("ASCII"))];
    params
}

fn rpc<T: Debug>(result: Result<T, rpcnet::CallError<String>>) -> RpcError {
    result.expect_err("a refusal").rpc_error().expect("no application error").clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handlers_know_the_verified_names_of_the_caller() {
    let authority = Authority::new("Clients CA");
    let server = serve(ServerConfig::development().with_client_ca_cert(authority.certificate())).await;
    let billing = connect(&server, client(&authority, "spiffe://prod/billing")).await.expect("trusted");
    assert_eq!(billing.caller().await.expect("allowed"), "`spiffe://prod/billing`");
    assert_eq!(billing.post(5).await.expect("allowed"), 5);
    assert_eq!(billing.entries().await.expect("allowed").next().await.expect("an item").expect("a value"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_authority_is_trusted_only_for_its_trust_domain() {
    let [prod, test, other] = ["Prod CA", "Test CA", "Other CA"].map(Authority::new);
    let config = ServerConfig::development()
        .with_client_trust_domain("prod", prod.certificate())
        .with_client_trust_domain("test", test.certificate())
        .with_client_ca_cert(other.certificate());
    let server = serve(config).await;
    let billing = connect(&server, client(&prod, "spiffe://prod/billing")).await.expect("its own domain");
    assert_eq!(billing.post(5).await.expect("allowed"), 5);
    for (authority, id) in
        [(&test, "spiffe://prod/billing"), (&other, "spiffe://prod/billing"), (&prod, "spiffe://x/a")]
    {
        let error = connect(&server, client(authority, id)).await.map(drop).expect_err(id);
        assert_eq!(error.kind(), ErrorKind::Tls, "{error}");
    }
    expect_log("no authority that is trusted for the trust domain `prod` has issued it").await;

    let mut params = named("spiffe://test/billing");
    params.subject_alt_names.push(SanType::DnsName("billing.example.com".try_into().expect("ASCII")));
    let CertifiedKey { certificate, key } = test.issue(&params);
    let impostor = connect(&server, ClientConfig::development().with_cert_and_key(certificate, key)).await;
    assert_eq!(rpc(impostor.expect("its own domain").post(5).await).kind(), ErrorKind::PermissionDenied);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn warns_if_several_authorities_can_issue_any_spiffe_id() {
    let authorities = ["A", "B", "C", "D", "E"].map(Authority::new);
    let bundle: String = authorities.iter().map(Authority::certificate).collect();
    let server = serve(ServerConfig::development().with_client_ca_cert(bundle)).await;
    connect(&server, client(&authorities[0], "spiffe://prod/billing")).await.expect("trusted");
    expect_log("each of 5 trusted authorities can issue the SPIFFE IDs of the others").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refuses_spiffe_certificates_with_two_uris_or_that_sign_certificates() {
    let authority = Authority::new("Clients CA");
    let server = serve(ServerConfig::development().with_client_ca_cert(authority.certificate())).await;
    let [mut two, mut signing, mut valid] = ["spiffe://prod/orders"; 3].map(named);
    two.subject_alt_names.extend(named("spiffe://prod/billing").subject_alt_names);
    signing.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyCertSign];
    valid.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyAgreement];
    for (params, is_accepted) in [(two, false), (signing, false), (valid, true)] {
        let CertifiedKey { certificate, key } = authority.issue(&params);
        let connected = connect(&server, ClientConfig::development().with_cert_and_key(certificate, key)).await;
        assert_eq!(connected.is_ok(), is_accepted, "{params:?}");
    }
    expect_log("must not have a second URI").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_verify_the_spiffe_id_of_a_server() {
    let [prod, test] = ["Prod CA", "Test CA"].map(Authority::new);
    let CertifiedKey { certificate, key } = prod.issue(&named("spiffe://prod/ledger"));
    let server = serve(ServerConfig::builder().with_cert_and_key(certificate, key)).await;
    let general = || ClientConfig::builder().with_ca_cert(prod.certificate());
    let bound = |domain| ClientConfig::builder().with_trust_domain(domain, prod.certificate());
    for config in
        [general().with_server_name("spiffe://prod/ledger"), bound("prod").with_server_name("spiffe://prod/*")]
    {
        connect(&server, config).await.expect("the server's ID");
    }
    for (config, expected) in [
        (general(), "its SPIFFE ID to `with_server_name`"),
        (general().with_server_name("spiffe://prod/orders"), "is not for `spiffe://prod/orders`"),
        (bound("test").with_server_name("spiffe://prod/ledger"), "is not trusted"),
        (
            general().with_trust_domain("prod", test.certificate()).with_server_name("spiffe://prod/ledger"),
            "trust domain",
        ),
    ] {
        let error = connect(&server, config).await.map(drop).expect_err(expected).to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn warns_before_an_issuer_or_a_trusted_authority_expires() {
    let expiring = |name: &str| {
        let mut params = testing::marked_as_authority();
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        params.not_after = (SystemTime::now() + Duration::from_secs(11 * 86_400 + 3_600)).into();
        testing::self_signed(&params).certificate
    };
    let CertifiedKey { certificate, key } = testing::self_signed(&testing::localhost());
    let config = ServerConfig::builder().with_cert_and_key(certificate + &expiring("Issuer"), key);
    let _server = serve(config.with_client_ca_cert(expiring("Clients CA"))).await;
    expect_log("the certificate of an issuer in the chain expires in 11 days").await;
    expect_log("a trusted certificate expires in 11 days").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn methods_refuse_callers_that_the_trait_does_not_allow() {
    let authority = Authority::new("Clients CA");
    let config = ServerConfig::development().with_client_ca_cert(authority.certificate());
    let server = serve(config.with_client_auth_optional(true)).await;
    let orders = connect(&server, client(&authority, "spiffe://prod/orders")).await.expect("trusted");
    assert_eq!(orders.caller().await.expect("allowed by the service"), "`spiffe://prod/orders`");
    let anonymous = connect(&server, ClientConfig::development()).await.expect("certificates are optional");
    let errors = [
        rpc(orders.post(5).await),
        rpc(orders.entries().await.map(drop)),
        rpc(anonymous.caller().await),
        rpc(anonymous.post(5).await),
    ];
    for error in errors {
        assert_eq!((error.kind(), error.executed()), (ErrorKind::PermissionDenied, Executed::No), "{error}");
    }
    expect_log("may not call `Ledger.post` (the client is `spiffe://prod/orders`)").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interceptors_can_authorize_callers_by_their_verified_names() {
    let only_billing = |call: &mut Call| match call.context().and_then(Context::peer_identity) {
        Some(caller) if caller.has_name("spiffe://prod/billing") => Ok(()),
        _ => Err(RpcError::permission_denied("only billing may use the ledger")),
    };
    let authority = Authority::new("Clients CA");
    let config = ServerConfig::development().with_client_ca_cert(authority.certificate());
    let server = Server::builder(config.build().expect("a valid configuration")).interceptor(only_billing);
    let server = server.service(LedgerServer::new(MyLedger)).start().await.expect("a free port");
    let billing = connect(&server, client(&authority, "spiffe://prod/billing")).await.expect("trusted");
    assert_eq!(billing.caller().await.expect("allowed"), "`spiffe://prod/billing`");
    let orders = connect(&server, client(&authority, "spiffe://prod/orders")).await.expect("trusted");
    let error = rpc(orders.caller().await);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::PermissionDenied, Executed::No), "{error}");
    assert!(error.to_string().contains("only billing may use the ledger"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_self_signed_client_can_be_trusted_directly() {
    let billing = Identity::self_signed(["billing.example.com"]).expect("a valid name");
    let server = serve(ServerConfig::development().with_client_ca_cert(billing.certificate_pem())).await;
    let client = connect(&server, ClientConfig::development().with_identity(billing)).await.expect("trusted");
    assert_eq!(client.post(5).await.expect("allowed by its DNS name"), 5);
}

/// Expects that the client cannot connect, and that both sides know why.
async fn check_refused(client: ClientConfigBuilder, authority: &Authority, client_reason: &str, server_reason: &str) {
    let config = ServerConfig::development().with_client_ca_cert(authority.certificate());
    let server = serve(config.with_allowed_clients(["spiffe://prod/*", "localhost"])).await;
    let error = connect(&server, client).await.expect_err(server_reason);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Tls, Executed::No), "{error}");
    assert!(error.to_string().contains(client_reason), "{error}");
    expect_log(server_reason).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_without_a_certificate_is_refused() {
    let authority = Authority::new("Clients CA");
    let anonymous = ClientConfig::development();
    check_refused(anonymous, &authority, "requires a client certificate", "client refused: it has no certificate")
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_of_a_foreign_authority_is_refused() {
    let foreign = client(&Authority::new("Foreign CA"), "spiffe://prod/billing");
    let authority = Authority::new("Clients CA");
    check_refused(foreign, &authority, "does not trust the issuer", "issued by `Foreign CA`) was rejected").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_with_an_expired_certificate_is_refused() {
    let authority = Authority::new("Clients CA");
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
    let mut params = named("spiffe://prod/billing");
    params.not_after = date_time_ymd(1970, 1, 1) + Duration::from_secs(now.as_secs() + 2);
    let CertifiedKey { certificate, key } = authority.issue(&params);
    let identity = Identity::from_pem(certificate, key).expect("valid for two seconds");
    common::until("the certificate expires", || identity.time_until_expiry() == Some(Duration::ZERO)).await;
    // A certificate is valid until the end of its last second.
    let expires_at = identity.expires_at().expect("an expiry");
    common::until("the second ends", || SystemTime::now() > expires_at + Duration::from_secs(1)).await;
    let expired = ClientConfig::development().with_identity(identity);
    check_refused(expired, &authority, "certificate has expired", "expired on").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_is_not_allowed_is_refused() {
    let authority = Authority::new("Clients CA");
    let other = client(&authority, "spiffe://test/billing");
    check_refused(other, &authority, "does not permit this client", "contains none of its names").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_configuration_refuses_a_certificate_for_servers_only() {
    let authority = Authority::new("Clients CA");
    let mut params = named("spiffe://prod/billing");
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let CertifiedKey { certificate, key } = authority.issue(&params);
    let error = ClientConfig::development().with_cert_and_key(certificate, key).build().expect_err("for servers only");
    assert!(error.to_string().contains("clientAuth"), "{error}");
}

#[test]
fn invalid_client_authentication_settings_are_errors() {
    for (config, setting) in [
        (ServerConfig::development().with_client_auth_optional(true), "with_client_auth_optional"),
        (ServerConfig::development().with_allowed_clients(["a.example"]), "with_allowed_clients"),
    ] {
        let error = config.build().expect_err("clients are not verified");
        assert!(error.to_string().starts_with(setting), "{error}");
    }
    let pem = Authority::new("Clients CA").certificate();
    let verifying = || ServerConfig::development().with_client_ca_cert(pem.clone());
    let error = verifying().with_allowed_clients(["*.example"]).build().expect_err("a wildcard");
    assert!(error.to_string().contains("with_allowed_clients"), "{error}");
    // A client that is not allowed could connect without its certificate.
    let error = verifying().with_allowed_clients(["a.example"]).with_client_auth_optional(true).build();
    assert!(error.expect_err("certificates are optional").to_string().starts_with("with_allowed_clients: "));
}

/// Waits until the server has logged a warning that contains `text`.
async fn expect_log(text: &str) {
    let is_logged = || LOG.0.lock().expect("no panic in here").iter().any(|line| line.contains(text));
    common::until(text, is_logged).await;
}

static LOG: LazyLock<Log> = LazyLock::new(|| {
    let log = Log::default();
    tracing::subscriber::set_global_default(log.clone()).expect("set once");
    log
});

/// Collects the messages of warnings.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<String>>>);

impl tracing::Subscriber for Log {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        *metadata.level() <= tracing::Level::WARN
    }

    fn new_span(&self, _: &tracing::span::Attributes<'_>) -> tracing::span::Id {
        tracing::span::Id::from_u64(1)
    }

    fn record(&self, _: &tracing::span::Id, _: &tracing::span::Record<'_>) {}

    fn record_follows_from(&self, _: &tracing::span::Id, _: &tracing::span::Id) {}

    fn event(&self, event: &tracing::Event<'_>) {
        event.record(&mut |_: &tracing::field::Field, value: &dyn Debug| {
            self.0.lock().expect("no panic in here").push(format!("{value:?}"));
        });
    }

    fn enter(&self, _: &tracing::span::Id) {}

    fn exit(&self, _: &tracing::span::Id) {}
}
