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
    check_current(&example, "proto/echo.proto", "src/api.rs")?;
    check_current(&example, "proto/error_details.proto", "src/details.rs")
}

#[test]
fn the_source_in_the_tests_of_the_gateway_is_current() -> TestResult {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../rpcnet-grpc/tests/grpc/imported");
    check_current(&folder, "shapes.proto p1.proto p6.proto p13.proto", "api.rs")?;
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../rpcnet-grpc/tests/grpc/over_prost");
    check_current(&folder, "diary.proto --types diary=crate::over_prost::pb", "api.rs")
}

/// Checks that importing `files` again would not change `source`.
fn check_current(folder: &Path, files: &str, source: &str) -> TestResult {
    let copy = tempfile::tempdir()?;
    fs::copy(folder.join(source), copy.path().join("api.rs"))?;
    let mut command = Command::new(env!("CARGO_BIN_EXE_rpcnet"));
    command.arg("import").args(files.split(' ')).arg("-o").arg(copy.path().join("api.rs")).current_dir(folder);
    let output = String::from_utf8(command.output()?.stdout)?;
    assert!(output.ends_with("is up to date\n"), "run `rpcnet import {files} -o {source}`: {output}");
    Ok(())
}

#[test]
fn the_order_of_the_files_does_not_matter_and_a_diff_has_no_bytes() -> TestResult {
    let folder = tempfile::tempdir()?;
    fs::create_dir(folder.path().join("inner"))?;
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), format!("syntax = 'proto3'; {text}"));
    write("a.proto", "import 'inner/z.proto'; message A { Z z = 1; }")?;
    write("b.proto", "message B { string b = 1; }")?;
    write("inner/z.proto", "message Z {}")?;
    assert!(run(folder.path(), "import a.proto b.proto inner/z.proto -o one.rs")?.0);
    assert!(run(folder.path(), "import inner/z.proto b.proto a.proto -o two.rs")?.0);
    assert_eq!(fs::read(folder.path().join("one.rs"))?, fs::read(folder.path().join("two.rs"))?);

    write("b.proto", "message B { string b = 2; }")?;
    let (is_ok, output) = run(folder.path(), "import a.proto b.proto inner/z.proto -o one.rs --check")?;
    assert!(!is_ok && output.contains("of `b.proto` have changed") && !output.contains("\\x"), "{output}");
    Ok(())
}

#[test]
fn changed_comments_and_further_services_make_the_source_outdated() -> TestResult {
    let folder = tempfile::tempdir()?;
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), format!("syntax = 'proto3';\n{text}"));
    write("a.proto", "import 'orders.proto'; message A { M m = 1; }")?;
    write("orders.proto", "message M {}\nservice Orders { rpc Get(M) returns (M); }")?;
    let (_, output) = run(folder.path(), "import a.proto -o api.rs")?;
    assert!(output.contains("note: orders.proto:3: `Orders` is left out"), "{output}");
    assert!(!run(folder.path(), "import a.proto orders.proto -o api.rs --check")?.0);
    write("a.proto", "import 'orders.proto';\n// New.\nmessage A { M m = 1; }")?;
    assert!(!run(folder.path(), "import a.proto -o api.rs --check")?.0);
    Ok(())
}

#[test]
fn files_that_would_not_compile_or_bind_are_refused_with_their_line() -> TestResult {
    let chain: String = (0..65).map(|at| format!("message C{at} {{ optional C{} next = 1; }} ", at + 1)).collect();
    let served = |message: &str| format!("{message} service S {{ rpc Get(M) returns (M); }}");
    for (declarations, remedy) in [
        ("message M { optional int32 fooBar = 1; oneof foo_bar { int32 a = 2; } }", "rename one"),
        (&served("message M { oneof kind { int32 a_b = 1; int32 AB = 2; } }"), "whose letters differ"),
        (&served("message M { required M next = 1; }"), "make it optional"),
        (&served("message M { required group G = 1 {} }"), "make it a message"),
        ("message SServer { message SClient {} } service S {}", "rename one"),
        ("package rpcnet; service S {}", "choose another"),
        (&format!("{chain} message C65 {{}} service S {{ rpc Get(C0) returns (C0); }}"), "shorten it"),
    ] {
        let folder = tempfile::tempdir()?;
        fs::write(folder.path().join("a.proto"), format!("syntax = 'proto2';\n\n{declarations}"))?;
        let (is_ok, output) = run(folder.path(), "import a.proto -o api.rs")?;
        assert!(!is_ok && output.contains("a.proto:3: `") && output.contains(remedy), "{declarations}: {output}");
    }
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
fn traits_are_outdated_by_a_new_method_but_not_by_a_new_field() -> TestResult {
    let folder = tempfile::tempdir()?;
    let write = |fields: &str, methods: &str| {
        let service = format!("service S {{ rpc Get(M) returns (M); {methods} }}");
        fs::write(folder.path().join("a.proto"), format!("syntax = 'proto3'; message M {{ {fields} }} {service}"))
    };
    let import = |more: &str| run(folder.path(), &format!("import a.proto --types .=crate::pb -o api.rs{more}"));
    write("", "")?;
    assert_eq!(import("")?.1, "wrote api.rs\n");
    write("message Result {} Result result = 1;", "")?;
    assert_eq!(import(" --check")?, (true, "api.rs is up to date\n".to_owned()));

    write("", "rpc Put(M) returns (M);")?;
    let (is_ok, output) = import(" --check")?;
    assert!(!is_ok && output.contains("async fn put(&self, request: crate::pb::M)"), "{output}");
    assert!(import("")?.0 && import(" --check")?.0);

    // An edit must not hide a later change.
    let source = folder.path().join("api.rs");
    fs::write(&source, fs::read_to_string(&source)? + "struct Mine;\n")?;
    write("", "")?;
    assert!(!import(" --check")?.0);
    assert!(import("")?.1.contains("would be lost"));
    Ok(())
}

#[test]
fn released_source_is_current_and_is_replaced_only_while_unedited() -> TestResult {
    let folder = tempfile::tempdir()?;
    let (proto, source) = (folder.path().join("orders.proto"), folder.path().join("api.rs"));
    let import = |more: &str| run(folder.path(), &format!("import orders.proto -o api.rs{more}"));
    let declarations = fs::read_to_string(released("94b79367/import/orders.proto"))?;
    let written = fs::read_to_string(released("94b79367/import/api.rs"))?;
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
