//! Runs the commands that print or write code: `rpcnet gen` and `rpcnet completions`.

use std::fs;

use crate::common::{TestResult, check};

#[test]
fn gen_writes_the_code_of_a_service() -> TestResult {
    let folder = tempfile::tempdir()?;
    let (input, output) = (folder.path().join("greeting.rpc.rs"), folder.path().join("generated"));
    let service = "#[rpcnet::service]\npub trait Greeting {\n    async fn greet(&self) -> Result<String, String>;\n}\n";
    fs::write(&input, service)?;
    let (input, output) = (input.to_string_lossy(), output.to_string_lossy());
    check(&["gen", "--input", &input, "--output", &output], 0, "greeting")?;
    let client = fs::read_to_string(format!("{output}/greeting/client.rs"))?;
    assert!(client.contains("struct GreetingClient"), "{client}");
    check(&["gen", "--input", &input, "--output", &output, "--check"], 0, "")
}

#[test]
fn completions_contain_the_subcommands() -> TestResult {
    for shell in ["bash", "zsh", "fish"] {
        check(&["completions", shell], 0, "probe")?;
    }
    check(&["completions", "tcsh"], 2, "invalid value 'tcsh'")
}
