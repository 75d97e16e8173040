//! Generates `docs/COMPILE-ERRORS.md` from the programs in `fail/` and `fixed/`, and checks that it is current.
//!
//! `BLESS=1 cargo test -p ui-tests --test integration page::` updates it.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

#[test]
fn the_documentation_of_compile_errors_is_current() -> io::Result<()> {
    let page = page()?;
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/COMPILE-ERRORS.md");
    if std::env::var_os("BLESS").is_some() {
        fs::write(&path, &page)?;
    }
    assert!(fs::read_to_string(&path)? == page, "docs/COMPILE-ERRORS.md is outdated: run the test with BLESS=1");
    Ok(())
}

const HEAD: &str = "# Compile errors

This page lists the compile errors of `#[rpcnet::service]`, each with an example and its correction. One build reports all errors of a
trait, each at the token that must be changed. To look up an error, search this page for a part of its message.

This page is generated from the programs in `ui-tests/fail` and `ui-tests/fixed`. Do not edit it, but run
`BLESS=1 cargo test -p ui-tests --test integration page::`.
";

/// The chapters: the prefix of their cases, the title, and the introduction.
const CHAPTERS: [(&str, &str, &str); 4] = [
    ("", "Invalid traits", "The macro reports these errors."),
    (
        "type_",
        "Invalid types",
        "These errors depend on types, so rustc reports them. For types that are not serializable, it also prints that `Wire` is not\n\
         implemented, or a similar trait such as `ApplicationError`. Do not implement these traits: all types that implement serde's\n\
         `Serialize` and `Deserialize` have them.",
    ),
    ("handler_", "Invalid handlers", "The trait is valid, but rustc reports an error in its implementation."),
    (
        "client_",
        "Clients in place of implementations",
        "The service is valid, but its client cannot implement the trait.",
    ),
];

fn page() -> io::Result<String> {
    let cases = cases()?;
    let mut page = HEAD.to_owned();
    for (prefix, title, introduction) in CHAPTERS {
        // Writing to a string cannot fail.
        let _ = write!(page, "\n## {title}\n\n{introduction}\n");
        let of_chapter = || cases.iter().filter(|case| chapter(&case.name) == prefix);
        page.push('\n');
        of_chapter().for_each(|case| case.write_entry(&mut page));
        of_chapter().for_each(|case| case.write(&mut page));
    }
    page.push_str(include_str!("../../limits.md"));
    Ok(page)
}

fn chapter(name: &str) -> &'static str {
    let prefixes = CHAPTERS.iter().map(|(prefix, ..)| *prefix);
    prefixes.rev().find(|prefix| name.starts_with(prefix)).unwrap_or_default()
}

/// A rule: an invalid program, the output of rustc, and a corrected program.
struct Case {
    name: String,
    reason: String,
    remedy: String,
    wrong: String,
    printed: String,
    right: String,
}

impl Case {
    fn read(path: &Path) -> io::Result<Self> {
        let source = fs::read_to_string(path)?;
        let comment: Vec<&str> = source.lines().map_while(|line| line.strip_prefix("// ")).collect();
        let (remedy, reason): (Vec<&str>, Vec<&str>) = comment.iter().partition(|line| line.starts_with("Remedy: "));
        let wrong = source.lines().skip(comment.len()).collect::<Vec<_>>().join("\n");
        let wrong = wrong.trim().trim_end_matches("fn main() {}").trim().to_owned();
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let right = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("fixed/{name}.rs"));
        Ok(Self {
            reason: reason.join("\n"),
            remedy: remedy.join(" ").trim_start_matches("Remedy: ").to_owned(),
            wrong,
            printed: fs::read_to_string(path.with_extension("stderr"))?.trim_end().to_owned(),
            right: fs::read_to_string(&right)
                .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", right.display())))?
                .trim()
                .to_owned(),
            name,
        })
    }

    /// Writes a link to the case with its first error message.
    fn write_entry(&self, page: &mut String) {
        let first = self.printed.lines().next().unwrap_or_default();
        let words = first.split_once(": ").map_or(first, |(_, words)| words);
        let _ = writeln!(page, "- [{name}](#{name}): {words}", name = self.name);
    }

    fn write(&self, page: &mut String) {
        let Self { name, reason, remedy, wrong, printed, right } = self;
        let _ = write!(page, "\n### {name}\n\n{reason}\n\n```rust,ignore\n{wrong}\n```\n\n```text\n{printed}\n```\n\n");
        if !remedy.is_empty() {
            let _ = writeln!(page, "{}\n", sentence(remedy));
        }
        let _ = write!(page, "```rust,ignore\n{right}\n```\n");
    }
}

fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map(|first| first.to_uppercase().chain(letters).collect()).unwrap_or_default()
}

/// Returns all cases, sorted by name.
fn cases() -> io::Result<Vec<Case>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("fail");
    let mut paths = fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<PathBuf>>>()?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "rs"));
    paths.sort();
    paths.iter().map(|path| Case::read(path)).collect()
}
