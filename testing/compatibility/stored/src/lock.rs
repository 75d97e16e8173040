//! `schema.lock` has two readers. The generated test and `rpcnet schema` deserialize it, and the macro has a parser of
//! its own.

use std::fs;

use rpcnet::{
    __private::{Described, Schema, check_lock},
    Service,
    reflection::{ServiceDescription, describe},
};
use serde_json::Value;

use crate::{
    TestResult,
    greeting::{Greeter, GreetingServer},
    read,
    shop::{EmptyShop, ShopServer},
};

const LOCK: &str = "642d6944/schema.lock";
const DOCUMENTED_LOCK: &str = "a0e7e6cb/schema.lock";

#[test]
fn the_lock_contains_the_whole_service() -> TestResult {
    let locked: Vec<ServiceDescription> = serde_json::from_str(&read(LOCK)?)?;
    assert_eq!(locked, [describe::<ShopServer<EmptyShop>>().without_documentation()]);
    Ok(())
}

#[test]
fn later_locks_open_whole() -> TestResult {
    for file in ["a9b6a053/schema.lock", "2a1e2e93/arrays.lock", "2a1e2e93/values.lock"] {
        let text = read(file)?;
        let locked: Vec<ServiceDescription> = serde_json::from_str(&text)?;
        assert_eq!(serde_json::to_value(locked)?, serde_json::from_str::<Value>(&text)?, "{file}");
    }
    Ok(())
}

#[test]
fn locks_with_a_revision_open_whole() -> TestResult {
    for file in [DOCUMENTED_LOCK, "a0e7e6cb/streams.lock", "94b79367/lossy.lock"] {
        let text = read(file)?;
        let [service]: [ServiceDescription; 1] = serde_json::from_str(&text)?;
        let mut entry = serde_json::to_value(service)?;
        // These two belong to the file, and not to the description.
        entry["revision"] = 1.into();
        if file == DOCUMENTED_LOCK {
            entry["documented"] = true.into();
        }
        assert_eq!([entry], serde_json::from_str::<[Value; 1]>(&text)?, "{file}");
    }
    Ok(())
}

/// Stands for the private type that the generated test of `Greeting` would pass to `check_lock`.
struct GreetingTypes;

impl Described for GreetingTypes {
    fn schema() -> &'static Schema {
        <GreetingServer<Greeter> as Service>::schema().expect("a described service")
    }
}

#[test]
fn the_generated_test_leaves_a_documented_lock_unchanged() -> TestResult {
    let folder = tempfile::tempdir()?;
    let (copy, text) = (folder.path().join("schema.lock"), read(DOCUMENTED_LOCK)?);
    fs::write(&copy, &text)?;
    check_lock::<GreetingTypes>(copy.to_str().ok_or("the path is not UTF-8")?, &[])
        .map_err(|error| format!("{error:?}"))?;
    assert_eq!(fs::read_to_string(copy)?, text);
    Ok(())
}

#[test]
fn the_macro_reads_a_documented_lock() -> TestResult {
    let (_, service) = include_str!("greeting.rs").split_once("#[rpcnet::service]").ok_or("no service")?;
    let (service, _) = service.split_once("pub(crate) struct").ok_or("no end of the service")?;
    assert_eq!(errors_of(service, DOCUMENTED_LOCK)?, [""; 0]);
    let errors = errors_of(&service.replace("fn greet", "fn welcome"), DOCUMENTED_LOCK)?;
    assert!(matches!(&*errors, [error] if error.contains("call `greet`")), "{errors:?}");
    Ok(())
}

/// Returns the errors of the macro for the trait `Shop`, in which `old` is replaced by `new`.
fn errors_after(old: &str, new: &str) -> TestResult<Vec<String>> {
    let (_, service) = include_str!("shop.rs").split_once("#[rpcnet::service]").ok_or("no service")?;
    let (service, _) = service.split_once("pub(crate) struct").ok_or("no end of the service")?;
    assert!(service.contains(old), "the service has no `{old}`");
    errors_of(&service.replace(old, new), LOCK)
}

/// Returns the errors of the macro for the source of a trait, with the stored lock file `lock`.
fn errors_of(service: &str, lock: &str) -> TestResult<Vec<String>> {
    let (attribute, item, lock) = ("lock = \"schema.lock\"".parse()?, service.parse()?, read(lock)?);
    let errors = rpcnet_codegen::expand_service(attribute, item, |_| Some(lock.clone())).err();
    Ok(errors.into_iter().flatten().map(|error| error.to_string()).collect())
}

#[test]
fn the_macro_accepts_the_unchanged_service() -> TestResult {
    assert_eq!(errors_after("", "")?, [""; 0]);
    Ok(())
}

// The macro ignores parts of the file that it does not understand, so only its errors show that it has read them.
#[test]
fn the_macro_reports_changes_of_each_locked_part() -> TestResult {
    for (old, new, expected) in [
        ("fn count", "fn total", "call `count`"),
        ("#[rpc(idempotent)]", "", "was `idempotent`"),
        ("names: Vec", "titles: Vec", "still send `names`"),
        ("Vec<String>", "Vec<u8>", "send values of type `String`"),
        ("Option<String>", "String", "may send `None`"),
        ("sku: Sku", "sku: u8", "send values of type `u32`"),
        ("Streaming<u64>", "Streaming<u8>", "send values of type `u64`"),
        ("amounts: Streaming<u64>", "", "stream of requests was added or removed"),
        ("Result<u32, String>", "Result<u64, String>", "expect values of type `u32`"),
        ("Result<u32, String>", "Result<u32, bool>", "expect values of type `String`"),
        ("impl Stream<Item = Result<Sku, ShopError>>", "Sku", "changed to or from a stream"),
    ] {
        let errors = errors_after(old, new)?;
        assert!(matches!(&*errors, [error] if error.contains(expected)), "`{old}` to `{new}`: {errors:?}");
    }
    Ok(())
}
