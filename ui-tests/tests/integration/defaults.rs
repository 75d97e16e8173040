//! Checks that a default of the trait is an error exactly where a client would answer with it.

use std::{fs, io, path::Path};

use crate::compiler;

/// The names and the code of items with a default.
const ITEMS: [(&str, &str); 9] = [
    ("is_read_only", "fn is_read_only(&self) -> bool { false }"),
    ("flush", "#[rpc(skip)] async fn flush(&self) -> Result<u32, String> { Ok(0) }"),
    ("names", "fn names(&self) -> BoxStream<'_, u8> { Box::pin(futures::stream::empty()) }"),
    ("locked", "#[rpc(skip)] fn locked(&self) -> impl Future<Output = bool> + Send { async { false } }"),
    ("parsed", "fn parsed<T: Default>(&self) -> T where Self: Sized { T::default() }"),
    ("backend", "fn backend() -> u8 where Self: Sized { 0 }"),
    ("reset", "fn reset(&mut self) {}"),
    ("LIMIT", "const LIMIT: u8 = 1;"),
    ("conditional", "#[cfg(true)] fn conditional(&self) {}"),
];

/// The uses of a client as the implementation.
const USES: [&str; 3] = [
    "pub fn client(client: StoreClient) -> impl Store { client }",
    "pub fn remote(client: StoreClient) -> impl Store { Remote(client) }",
    "pub fn child(client: ChildClient) -> impl Child { Remote(client) }",
];

/// Compiles a service for each item, with `attribute` on the item and with `code` beside it. Returns rustc's messages.
fn messages(name: &str, attribute: &str, code: &str) -> io::Result<Vec<String>> {
    let module = |(index, (_, item)): (usize, &(&str, &str))| {
        format!(
            "pub mod service{index} {{
                pub use {{futures::stream::BoxStream, rpcnet::channels::Remote}};
                #[rpcnet::service(blocking)]
                #[async_trait::async_trait]
                pub trait Store {{ async fn size(&self) -> Result<u8, String>; {attribute} {item} }}
                #[rpcnet::service(implement)]
                pub trait Child: Store {{}}
                {code}
            }}\n"
        )
    };
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("defaults_{name}.rs"));
    fs::write(&file, String::from_iter(ITEMS.iter().enumerate().map(module)))?;
    let output = compiler::check("rustc", &file, "2024")?.arg("--error-format=short").output()?;
    Ok(String::from_utf8_lossy(&output.stderr).lines().map(str::to_owned).collect())
}

#[test]
fn default_is_named_at_each_use_of_the_client_as_the_implementation() -> io::Result<()> {
    let messages = messages("used", "", &USES.join("\n"))?;
    for (name, _) in ITEMS {
        let is_about = |line: &&String| line.contains("would use the default of") && line.contains(&format!("{name}`"));
        assert_eq!(messages.iter().filter(is_about).count(), USES.len(), "{name}: {messages:#?}");
    }
    Ok(())
}

#[test]
fn default_does_not_affect_the_own_methods_of_a_client() -> io::Result<()> {
    let code = "pub async fn own(a: StoreClient, b: StoreBlockingClient) -> bool { a.size().await == b.size() }";
    assert_eq!(messages("unused", "", code)?, [""; 0]);
    Ok(())
}

#[test]
fn confirmed_or_absent_default_is_accepted() -> io::Result<()> {
    for (name, attribute) in [("confirmed", "#[rpc(on_client)]"), ("absent", "#[cfg(false)]")] {
        assert_eq!(messages(name, attribute, &USES.join("\n"))?, [""; 0], "{name}");
    }
    Ok(())
}
