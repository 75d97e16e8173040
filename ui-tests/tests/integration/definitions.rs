//! Compiles the files that `rpcnet-gen` writes for the definitions in `definitions/`.

use std::{error::Error, fs, path::Path};

use crate::compiler;

#[test]
fn generated_files_pass_the_lints_that_the_definition_forbids() -> Result<(), Box<dyn Error>> {
    let items = "
        use rpcnet::prelude::*;
        use std::net::SocketAddr;
        fn zero() -> u8 { 0 }
        #[rpcnet::service(blocking)]
        pub trait Users {
            async fn find(&self, address: SocketAddr) -> User;
            async fn count(&self, _hint: u8) -> u8 { zero() }
            #[rpc(resume = after)]
            async fn watch(&self, after: u64) -> Result<impl Stream<Item = User>, String>;
        }
        #[rpcnet::service]
        pub trait Imports { async fn import(&self, users: Streaming<User>); }";
    let output = Path::new(env!("CARGO_TARGET_TMPDIR")).join("forbidden");
    fs::create_dir_all(&output)?;
    let derived = "#[derive(Debug, serde::Serialize, serde::Deserialize)] pub struct User { pub id: u64 }";
    // A program uses none of the items of a private module.
    for (visibility, user, lints) in [
        ("", derived, "dead_code"),
        ("", derived, "unused_imports"),
        // serde's derives allow these lints.
        ("", "pub type User = u64;", "non_camel_case_types, non_snake_case, non_upper_case_globals"),
        ("pub", derived, "dead_code, missing_debug_implementations, unreachable_pub, unused_imports"),
    ] {
        let [definition, root] = ["users.rpc.rs", "lib.rs"].map(|name| output.join(name));
        fs::write(&definition, format!("#![forbid({lints})]{items}{user}"))?;
        rpcnet_gen::Builder::new().input(definition).output(&output).write()?;
        fs::write(&root, format!("#![forbid({lints})] {visibility} mod users; {visibility} mod imports;"))?;
        let checked = compiler::check("rustc", &root, "2024")?.arg("--deny=warnings").output()?;
        assert!(checked.status.success(), "{lints}: {}", String::from_utf8_lossy(&checked.stderr));
    }
    Ok(())
}

#[test]
fn generated_files_compile_without_warnings() -> Result<(), Box<dyn Error>> {
    let output = Path::new(env!("CARGO_TARGET_TMPDIR")).join("definitions");
    let mut modules = String::new();
    for definition in fs::read_dir("definitions")? {
        let definition = definition?.path();
        let name = definition.file_stem().ok_or("no name")?.display().to_string();
        let report = rpcnet_gen::Builder::new().input(&definition).output(output.join(&name)).write()?;
        let files = report.services.iter().flat_map(|service| &service.files);
        let folders =
            files.filter(|file| file.path.ends_with("mod.rs")).filter_map(|file| file.path.parent()?.file_name());
        let services: String = folders.map(|folder| format!("pub mod {};", folder.display())).collect();
        // The macro accepts the same definition.
        modules += &format!(
            "pub mod {name} {{ {services} }}\n#[path = {:?}] pub mod {name}_by_macro;\n",
            definition.canonicalize()?
        );
    }
    modules += "pub use exports::health::{Address, BTreeMap, NonZeroU16, Set, State};
        const _: exports::health::Duration = std::time::Duration::ZERO;
        use existing_traits::{eraser::{Eraser, EraserClient}, writer::{Failure, Writer, WriterClient}};
        pub fn writer(client: WriterClient) -> Box<dyn Writer<Error = Failure>> {
            Box::new(rpcnet::channels::Remote(client))
        }
        pub fn eraser(client: EraserClient) -> impl Eraser<Failure> { client }
        use impl_block::accounts_api::{Accounts, AccountsApi, AccountsClient};
        pub fn accounts(a: Accounts, b: AccountsClient) -> [Box<dyn AccountsApi>; 2] { [Box::new(a), Box::new(b)] }";
    let root = output.join("lib.rs");
    fs::write(&root, modules)?;
    for edition in ["2021", "2024"] {
        let checked = compiler::check("rustc", &root, edition)?.arg("--deny=warnings").output()?;
        assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stderr));
    }
    Ok(())
}
