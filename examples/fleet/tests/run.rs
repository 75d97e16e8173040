//! Runs the example.

use std::process::Command;

#[test]
fn prints_the_output_that_the_readme_shows() -> anyhow::Result<()> {
    let output = Command::new(env!("CARGO_BIN_EXE_fleet")).output()?;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let shown = include_str!("../README.md").lines().skip_while(|line| *line != "$ cargo run -p fleet").skip(1);
    let shown: Vec<_> = shown.take_while(|line| *line != "```").collect();
    assert_eq!(String::from_utf8(output.stdout)?.lines().collect::<Vec<_>>(), shown);
    Ok(())
}
