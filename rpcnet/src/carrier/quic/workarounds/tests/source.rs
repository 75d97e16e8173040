//! Finds items in the source code of dependencies, and compares their hashes.

use std::{fs, path::Path, process::Command, sync::LazyLock};

use aws_lc_rs::digest::{SHA256, digest};
use serde_json::Value;

/// An item of a dependency: the package, the file in its source folder, the item, and the hash of its tokens.
///
/// An item or statement is given by its first tokens, which must occur once. `impl A / fn b` searches within `impl A`.
pub(super) type Item = (&'static str, &'static str, &'static str, u32);

/// Panics if one of the items has changed in more than comments and white space.
#[track_caller]
pub(super) fn assert_unchanged(workaround: &str, items: &[Item]) {
    let changes: Vec<String> = items.iter().filter_map(describe_change).collect();
    assert!(
        changes.is_empty(),
        "{}\nRe-examine {workaround}, and then update the test: see `carrier/quic/workarounds/mod.rs`.",
        changes.join("\n")
    );
}

fn describe_change(&(package, file, item, expected): &Item) -> Option<String> {
    let path = package_folder(package).join("src").join(file);
    let source = fs::read_to_string(&path).map_err(|error| format!("cannot be read: {error}"));
    let change = match source.and_then(|source| hash_item(&source, item)) {
        Ok(hash) if hash == expected => return None,
        Ok(hash) => format!("has changed: its hash is {hash:#010x} instead of {expected:#010x}"),
        Err(error) => error,
    };
    Some(format!("`{item}` in {} {change}", path.display()))
}

fn package_folder(name: &str) -> &'static Path {
    static METADATA: LazyLock<Value> = LazyLock::new(|| {
        let version = cargo(&["-vV"]);
        let host = version.lines().find_map(|line| line.strip_prefix("host: ")).expect("the host in cargo's version");
        let json = cargo(&["metadata", "--locked", "--format-version", "1", "--filter-platform", host]);
        serde_json::from_str(&json).expect("JSON from `cargo metadata`")
    });
    let packages = METADATA["packages"].as_array().expect("a list of packages");
    let found: Vec<_> = packages.iter().filter(|package| package["name"] == name).collect();
    assert_eq!(found.len(), 1, "the workspace must use exactly one version of {name}");
    Path::new(found[0]["manifest_path"].as_str().expect("a path")).parent().expect("a folder")
}

fn cargo(arguments: &[&str]) -> String {
    let output =
        Command::new(env!("CARGO")).args(arguments).current_dir(env!("CARGO_MANIFEST_DIR")).output().expect("cargo");
    assert!(
        output.status.success(),
        "`cargo {}` failed; if a package is missing, run `cargo fetch`: {}",
        arguments.join(" "),
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).expect("UTF-8")
}

fn hash_item(source: &str, item: &str) -> Result<u32, String> {
    let tokens = tokenize(source);
    let tokens = item.split(" / ").try_fold(&tokens[..], extract)?;
    let hash = digest(&SHA256, tokens.join(" ").as_bytes());
    Ok(u32::from_be_bytes(*hash.as_ref().first_chunk().expect("32 bytes")))
}

/// Returns the tokens from `start` to the semicolon or the closing brace that ends the item.
fn extract<'a>(tokens: &'a [&'a str], start: &str) -> Result<&'a [&'a str], String> {
    let wanted = tokenize(start);
    let positions: Vec<_> = (0..tokens.len()).filter(|&position| tokens[position..].starts_with(&wanted)).collect();
    let [position] = positions[..] else {
        return Err(format!("cannot be found: `{start}` occurs {} times", positions.len()));
    };
    let (tokens, mut depth) = (&tokens[position..], 0);
    for (index, &token) in tokens.iter().enumerate() {
        match token {
            "(" | "[" | "{" => depth += 1,
            ")" | "]" | "}" => depth -= 1,
            _ => {}
        }
        if depth == 0 && matches!(token, ";" | "}") && tokens.get(index + 1) != Some(&"else") {
            return Ok(&tokens[..=index]);
        }
    }
    Err("has no end".to_owned())
}

/// Splits Rust code into words, literals and punctuation characters. Omits comments and white space.
fn tokenize(source: &str) -> Vec<&str> {
    let (mut tokens, mut rest) = (Vec::new(), source.trim_start());
    while !rest.is_empty() {
        let (token, after) = rest.split_at(token_len(rest));
        if !token.starts_with("//") && !token.starts_with("/*") {
            tokens.push(token);
        }
        rest = after.trim_start();
    }
    tokens
}

/// Returns the length in bytes of the first token or comment. Raw strings are read like other strings, and block
/// comments do not nest.
fn token_len(code: &str) -> usize {
    let len = match code.as_bytes() {
        [b'/', b'/', ..] => code.find('\n'),
        [b'/', b'*', ..] => code.find("*/").map(|end| end + 2),
        // A lifetime also starts with an apostrophe, but has no second one.
        [b'"', ..] | [b'\'', b'\\', ..] | [b'\'', _, b'\'', ..] => literal_len(code.as_bytes()),
        _ => match code.find(|next: char| !next.is_alphanumeric() && next != '_') {
            Some(0) => code.chars().next().map(char::len_utf8),
            word => word,
        },
    };
    len.unwrap_or(code.len())
}

/// Returns the length in bytes of the literal that starts with the quote in the first byte.
fn literal_len(code: &[u8]) -> Option<usize> {
    let mut end = 1;
    while *code.get(end)? != code[0] {
        end += if code[end] == b'\\' { 2 } else { 1 };
    }
    Some(end + 1)
}

#[test]
fn hash_ignores_only_comments_white_space_and_other_items() {
    let hash = |source| hash_item(source, "impl A / fn f").expect("the item");
    let original = hash("impl A { fn f() { g(1, \"a b\") } }");
    assert_eq!(original, hash("fn f() {} impl A { fn ff() {} fn f ( ) { // }\n g(1, /* } */ \"a b\") } }"));
    assert_ne!(original, hash("impl A { fn f() { g(2, \"a b\") } }"));
    assert_ne!(original, hash("impl A { fn f() { g(1, \"a  b\") } }"));
}

#[test]
fn items_end_at_their_own_brace_or_semicolon() {
    for item in [
        r#"fn f<'a>(_: &'a [u8; 2]) { g('}', '"', '\'', "\"} //"); }"#,
        "if a { b } else { c }",
        "const A: [u8; 1] = [1];",
    ] {
        let source = format!("use a; {item} struct Next;");
        let start = item.split(' ').next().expect("a keyword");
        assert_eq!(extract(&tokenize(&source), start).expect("the item"), tokenize(item));
    }
}

#[test]
fn missing_and_ambiguous_items_are_errors() {
    assert!(hash_item("fn g() {}", "fn f").is_err());
    assert!(hash_item("fn f() {} fn f() {}", "fn f").is_err());
}

#[test]
#[should_panic(expected = "Re-examine the workaround")]
fn a_different_hash_fails_the_test() {
    assert_unchanged("the workaround", &[("s2n-quic", "server.rs", "impl Server", 0)]);
}
