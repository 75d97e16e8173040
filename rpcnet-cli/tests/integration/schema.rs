//! Runs `rpcnet schema` against two versions of a server.

use rpcnet::{ClientConfig, Server, ServerConfig, Service};

use crate::common::{TestResult, check, released, run};

mod old {
    #[rpcnet::service]
    pub(crate) trait Greeting {
        #[rpc(timeout = "7s")]
        async fn greet(&self, name: String) -> Result<String, String>;
    }

    impl Greeting for () {
        async fn greet(&self, name: String) -> Result<String, String> {
            Ok(name)
        }
    }
}

mod new {
    #[rpcnet::service]
    pub(crate) trait Greeting {
        async fn greet(&self, name: String, language: u8) -> Result<String, String>;
    }

    impl Greeting for () {
        async fn greet(&self, name: String, _: u8) -> Result<String, String> {
            Ok(name)
        }
    }
}

#[rpcnet::service]
trait Bank {
    #[rpc(allow = "billing.example", no_cancel)]
    async fn transfer(&self);
}

impl Bank for () {
    async fn transfer(&self) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn modules_from_a_lock_file_have_allow_and_no_cancel() -> TestResult {
    let folder = tempfile::tempdir()?;
    let path = |name: &str| folder.path().join(name).display().to_string();
    let server = start(BankServer::new(())).await?;
    check(&["schema", "lock", &server.local_addr().to_string(), &path("schema.lock")], 0, "Bank")?;
    for (language, file, option) in [("python", "api.py", "no_cancel=True"), ("typescript", "api.ts", "noCancel: true")]
    {
        check(&["gen", language, "--input", &path("schema.lock"), "--output", &path(file)], 0, "wrote")?;
        let module = std::fs::read_to_string(path(file))?;
        assert!(module.contains(option) && module.contains(r#"["billing.example"]"#), "{module}");
    }
    Ok(())
}

async fn start(service: impl Service) -> Result<Server, Box<dyn std::error::Error>> {
    Ok(Server::builder(ServerConfig::development().build()?).service(service).reflection().start().await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn finds_changes_that_break_clients() -> TestResult {
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("schema.lock");
    let file = path.to_str().ok_or("a path that is not UTF-8")?;
    let (old, new) = (start(old::GreetingServer::new(())).await?, start(new::GreetingServer::new(())).await?);
    let (old, new) = (old.local_addr().to_string(), new.local_addr().to_string());

    check(&["schema", "check", &old, "--against", file], 1, "create it with `rpcnet schema lock`")?;
    std::fs::write(file, "version = 4\n")?;
    check(&["schema", "lock", &old, file], 1, "is not a schema lock file")?;
    assert_eq!(std::fs::read_to_string(file)?, "version = 4\n");
    std::fs::write(file, "[{\n<<<<<<< ours\n\"methods\": []\n=======\n>>>>>>> theirs\n}]")?;
    check(&["schema", "lock", &old, file], 0, r#"{"written":["Greeting"]}"#)?;
    let locked = std::fs::read_to_string(file)?;
    assert!(locked.contains(r#""timeout": { "secs": 7, "nanos": 0 }"#), "{locked}");
    check(&["schema", "check", &old, "--against", file], 0, r#"{"breaking_changes":[]}"#)?;
    let change = "breaking changes:\n  Greeting: `greet.language` is required, but not sent\n";
    check(&["schema", "check", &new, "--against", file, "--format", "text"], 1, change)?;
    check(&["schema", "check", &new, "--against", &old, "--format", "text"], 1, change)?;
    let ignored = r#"{"breaking_changes":[],"uncertain_changes":["Greeting: `greet.language` is sent, but"#;
    check(&["schema", "check", file, "--against", &new], 1, ignored)?;

    check(&["schema", "diff", &old, "--against", file, "--format", "text"], 0, "no differences\n")?;
    let diff = "
 trait Greeting {
-    async fn greet(&self, name: String) -> Result<String, String>;
+    async fn greet(&self, name: String, language: u8) -> Result<String, String>;
 }";
    check(&["schema", "diff", &new, "--against", file, "--format", "text"], 0, diff)
}

#[test]
fn names_a_git_revision_that_does_not_exist() -> TestResult {
    let file = &released("a0e7e6cb/schema.lock");
    check(
        &["schema", "check", file, "--against", "no-revision:schema.lock"],
        1,
        "cannot read `no-revision:schema.lock`",
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn shows_which_methods_are_in_use() -> TestResult {
    let server = start(old::GreetingServer::new(())).await?;
    let addr = server.local_addr().to_string();
    let never = r#""methods":[{"method":"Greeting.greet","schema":"matches","calls":0,"last_call_seconds_ago":null}]}"#;
    check(&["schema", "usage", &addr], 0, never)?;
    let client = old::GreetingClient::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    client.greet("Ada".into()).await?;
    let (code, text) = run(&["schema", "usage", &addr, "Greeting.greet", "--format", "text"])?;
    assert_eq!(code, Some(0), "{text}");
    let row: Vec<_> = text.lines().last().unwrap_or_default().split_whitespace().collect();
    assert!(matches!(*row, ["Greeting.greet", "1", "matches", _, "ago"]), "{text}");
    check(&["schema", "usage", &addr, "Greeting.g"], 1, "no service or method `Greeting.g`")
}
