//! Runs the commands that print or write code: `rpcnet gen` and `rpcnet completions`.

use std::fs;

use serde_json::json;

use crate::common::{TestResult, check, released};

#[test]
fn gen_writes_the_code_of_a_service() -> TestResult {
    let folder = tempfile::tempdir()?;
    let (input, output) = (folder.path().join("greeting.rpc.rs"), folder.path().join("generated"));
    let service = "#[rpcnet::service]\npub trait Greeting {\n    async fn greet(&self) -> Result<String, String>;\n}\n";
    fs::write(&input, service)?;
    let (input, output) = (input.to_string_lossy(), output.to_string_lossy());
    check(&["gen", "--input", &input, "--output", &output], 0, "greeting")?;
    let client = fs::read_to_string(format!("{output}/greeting/client.rs"))?;
    assert!(client.contains("pub fn greet("), "{client}");
    check(&["gen", "--input", &input, "--output", &output, "--check"], 0, "")
}

#[test]
fn completions_contain_the_subcommands() -> TestResult {
    for shell in ["bash", "zsh", "fish"] {
        check(&["completions", shell], 0, "probe")?;
    }
    check(&["completions", "tcsh"], 2, "invalid value 'tcsh'")
}

/// Returns a lock file with the services `Clock` and `Greeting`, which both have this method.
fn lock(method: &str) -> String {
    let service = |name| {
        let method = json!({"name": method, "arguments": [], "response": "binary", "error": "binary"});
        json!({"name": name, "types": {}, "methods": [method]})
    };
    json!([service("Clock"), service("Greeting")]).to_string()
}

#[test]
fn check_finds_an_outdated_module_in_each_language() -> TestResult {
    for language in ["typescript", "python"] {
        let folder = tempfile::tempdir()?;
        let [input, output] = ["schema.lock", "new/module"].map(|name| format!("{}/{name}", folder.path().display()));
        let write = ["gen", language, "--input", &input, "--output", &output, "--service", "Greeting"];
        let compare = [&write[..], &["--check"]].concat();
        fs::write(&input, lock("greet"))?;
        check(&compare, 1, "is outdated")?;
        check(&write, 0, "wrote")?;
        let module = fs::read_to_string(&output)?;
        assert!(module.contains("0xebfbd602e4c5ff99") && !module.contains("Clock"), "{module}");

        // As an editor on Windows saves them.
        fs::write(&input, format!("\u{feff}{}\r\n", lock("greet")))?;
        fs::write(&output, module.replace('\n', "\r\n"))?;
        check(&compare, 0, "is up to date")?;
        fs::write(&input, lock("wave"))?;
        check(&compare, 1, "Greeting.wave")?;
        assert!(!fs::read_to_string(&output)?.contains("wave"), "`--check` writes nothing");
    }
    Ok(())
}

#[test]
fn gen_refuses_unknown_services_and_keeps_other_files() -> TestResult {
    let folder = tempfile::tempdir()?;
    let [input, output] = ["schema.lock", "app.py"].map(|name| format!("{}/{name}", folder.path().display()));
    fs::write(&input, lock("greet"))?;
    fs::write(&output, "print('mine')\n")?;
    let write = ["gen", "python", "--input", &input, "--output", &output];
    check(&[&write[..], &["--service", "Shop"]].concat(), 1, "no service `Shop`: it has Clock, Greeting")?;
    check(&write, 1, "was not written by `rpcnet gen`")?;
    assert_eq!(fs::read_to_string(&output)?, "print('mine')\n");
    Ok(())
}

#[test]
fn gen_proto_updates_only_its_own_file() -> TestResult {
    let folder = tempfile::tempdir()?;
    let [input, output] = ["schema.lock", "v1/app.proto"].map(|name| format!("{}/{name}", folder.path().display()));
    let write = ["gen", "proto", "--input", &input, "--output", &output];
    let compare = [&write[..], &["--check"]].concat();
    fs::write(&input, lock("greet"))?;
    check(&compare, 1, "+package clock.v1;")?;
    check(&[&write[..], &["--package", "app.v1"]].concat(), 0, "wrote")?;
    let proto = fs::read_to_string(&output)?;
    assert!(proto.contains("rpc Greet(ClockServiceGreetRequest)"), "{proto}");

    fs::write(&output, format!("\u{feff}{}", proto.replace('\n', "\r\n")))?;
    check(&compare, 0, "is up to date")?;
    fs::write(&input, lock("wave"))?;
    check(&compare, 1, "+  rpc Wave")?;
    fs::write(&output, "syntax = 'proto3';")?;
    check(&write, 1, "was not written by `rpcnet gen`")?;
    assert_eq!(fs::read_to_string(&output)?, "syntax = 'proto3';");
    Ok(())
}

#[test]
fn a_released_proto_file_needs_no_change() -> TestResult {
    for files in
        [["2a1e2e93/arrays.lock", "2a1e2e93/arrays.proto"], ["a0e7e6cb/schema.lock", "a0e7e6cb/greeting.proto"]]
    {
        let [lock, proto] = files.map(released);
        check(&["gen", "proto", "--input", &lock, "--output", &proto, "--check"], 0, "")?;
    }
    Ok(())
}

#[test]
fn clients_get_the_doc_comments_of_a_released_lock() -> TestResult {
    let folder = tempfile::tempdir()?;
    let lock = released("a0e7e6cb/schema.lock");
    for (language, file) in [("python", "api.py"), ("typescript", "api.ts")] {
        let output = folder.path().join(file);
        check(
            &["gen", language, "--input", &lock, "--output", output.to_str().ok_or("the path is not UTF-8")?],
            0,
            "",
        )?;
        let code = fs::read_to_string(output)?;
        assert!(code.contains("Greets people.") && code.contains("Greets one person."), "{code}");
    }
    Ok(())
}
