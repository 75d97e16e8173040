//! `rpcnet import`, and the licence above a generated file.

use std::{fs, path::Path, process::Command};

use crate::common::released;

type TestResult<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// Returns whether the command succeeds in `folder`, and its output.
fn run(folder: &Path, arguments: &str) -> TestResult<(bool, String)> {
    let output = Command::new(env!("CARGO_BIN_EXE_rpcnet")).args(arguments.split(' ')).current_dir(folder).output()?;
    Ok((output.status.success(), String::from_utf8([output.stdout, output.stderr].concat())?))
}

#[test]
fn the_formatted_source_of_the_example_is_current() -> TestResult {
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/from-tonic");
    let (_, output) = run(&example, "import proto/echo.proto -o src/api.rs --check")?;
    assert_eq!(output, "src/api.rs is up to date\n");
    Ok(())
}

#[test]
fn drift_is_found_and_edits_are_never_lost() -> TestResult {
    let folder = tempfile::tempdir()?;
    let (proto, source) = (folder.path().join("a.proto"), folder.path().join("api.rs"));
    let import = |more: &str| run(folder.path(), &format!("import a.proto -o api.rs{more}"));
    fs::write(&proto, "syntax = 'proto3'; message M { string a = 1; }")?;
    assert!(import("")?.0);
    let edited = fs::read_to_string(&source)? + "impl M {}\n";
    fs::write(&source, &edited)?;
    assert!(import(" --check")?.0 && import("")?.0);

    fs::write(&proto, "syntax = 'proto3'; message M { string a = 2; }")?;
    assert!(!import(" --check")?.0);
    assert!(import("")?.1.contains("would be lost"));
    assert_eq!(fs::read_to_string(&source)?, edited);
    assert!(import(" --force")?.0 && import(" --check")?.0);
    Ok(())
}

#[test]
fn released_source_is_current_and_is_replaced_only_while_unedited() -> TestResult {
    let folder = tempfile::tempdir()?;
    let (proto, source) = (folder.path().join("orders.proto"), folder.path().join("api.rs"));
    let import = |more: &str| run(folder.path(), &format!("import orders.proto -o api.rs{more}"));
    let declarations = fs::read_to_string(released("a0e7e6cb/import/orders.proto"))?;
    let written = fs::read_to_string(released("a0e7e6cb/import/api.rs"))?;
    fs::write(&proto, &declarations)?;
    fs::write(&source, &written)?;
    assert_eq!(import(" --check")?.1, "api.rs is up to date\n");

    fs::write(&source, format!("{written}struct Mine;\n"))?;
    assert_eq!(import(" --check")?.1, "api.rs has changes of its own, and embeds the current files\n");
    fs::write(&proto, declarations + "message Refund {}\n")?;
    assert!(import("")?.1.contains("would be lost"));

    fs::write(&source, written)?;
    assert_eq!(import("")?.1, "wrote api.rs\n");
    assert!(fs::read_to_string(source)?.contains("pub struct Refund"));
    Ok(())
}

#[test]
fn a_licence_above_a_generated_file_stays_and_so_do_its_numbers() -> TestResult {
    let folder = tempfile::tempdir()?;
    let generate = |names: &[&str]| -> TestResult<String> {
        let text = serde_json::json!({"primitive": "string"});
        let arguments: Vec<_> = names.iter().map(|name| serde_json::json!({"name": name, "type": text})).collect();
        let method = serde_json::json!({"name": "pay", "arguments": arguments, "response": text, "error": text});
        let lock = serde_json::json!([{"name": "Bank", "methods": [method], "types": {}}]);
        fs::write(folder.path().join("schema.lock"), lock.to_string())?;
        let (is_ok, output) = run(folder.path(), "gen proto -o bank.proto")?;
        assert!(is_ok, "{output}");
        Ok(fs::read_to_string(folder.path().join("bank.proto"))?)
    };
    generate(&["memo", "payer", "payee"])?;
    let licensed = format!("/*\n * MIT\n */\n\n{}", generate(&["payer", "payee"])?);
    fs::write(folder.path().join("bank.proto"), &licensed)?;
    assert_eq!(generate(&["payer", "payee"])?, licensed);
    Ok(())
}
