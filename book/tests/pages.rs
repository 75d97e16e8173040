//! Checks the pages of the book and of `docs/`: their links, snippets and commands, the list of chapters, and the
//! documentation of settings.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io, mem,
    path::{Path, PathBuf},
};

#[test]
fn links_and_anchors_exist() -> io::Result<()> {
    let mut pages = Vec::new();
    for folder in ["book/src", "docs", ".github", ".ci", "examples/walkthroughs"] {
        pages.extend(markdown_files(&root().join(folder))?);
    }
    pages.extend(["README.md", "CHANGELOG.md"].map(|page| root().join(page)));
    pages.extend(["benches", "examples", "testing/compatibility"].map(|folder| root().join(folder).join("README.md")));
    let (mut checked, mut broken) = (0, Vec::new());
    for page in &pages {
        for link in links(&fs::read_to_string(page)?) {
            let Some((file, anchor)) = target(page, &link) else { continue };
            checked += 1;
            if let Err(reason) = check(&file, anchor)? {
                broken.push(format!("{}: `{link}`: {reason}", page.display()));
            }
        }
    }
    assert!(checked > 100, "only {checked} links were found");
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
    Ok(())
}

#[test]
fn every_chapter_is_in_the_summary_and_its_snippets_are_compiled() -> io::Result<()> {
    let book = root().join("book/src");
    let listed: BTreeSet<_> = links(&fs::read_to_string(book.join("SUMMARY.md"))?).into_iter().collect();
    let files: BTreeSet<_> = markdown_files(&book)?
        .iter()
        .filter_map(|file| Some(file.strip_prefix(&book).ok()?.to_string_lossy().into_owned()))
        .filter(|file| file != "SUMMARY.md")
        .collect();
    assert_eq!(listed, files, "the summary and the files of the book differ");
    let compiled = fs::read_to_string(root().join("book/tests/lib.rs"))?;
    let missing: Vec<_> = files.iter().filter(|file| !compiled.contains(&format!("\"{file}\""))).collect();
    assert!(missing.is_empty(), "add these chapters to book/tests/lib.rs: {missing:?}");
    Ok(())
}

#[test]
fn no_snippet_is_excluded_from_compilation() -> io::Result<()> {
    for page in markdown_files(&root().join("book/src"))? {
        let text = fs::read_to_string(&page)?;
        let fences = text.lines().filter(|line| line.starts_with("```rust"));
        for fence in fences {
            assert!(!fence.contains("ignore"), "{}: {fence}", page.display());
        }
    }
    Ok(())
}

/// Markdown viewers show the lines that rustdoc and mdBook hide.
#[test]
fn guides_show_no_scaffolding() -> io::Result<()> {
    let list = fs::read_to_string(root().join("book/tests/lib.rs"))?;
    let list = list.lines().skip_while(|line| *line != "guides! {").take_while(|line| *line != "}");
    let guides: Vec<_> = list.filter_map(|line| line.split('"').nth(1)).collect();
    assert!(guides.len() >= 10, "only {} guides were found", guides.len());
    for guide in guides {
        let text = fs::read_to_string(root().join("book/src").join(guide))?;
        let snippets = blocks(&text).into_iter().filter(|block| block.language.starts_with("rust"));
        for line in snippets.flat_map(|block| block.lines) {
            let is_hidden = line == "#" || line.starts_with("# ");
            assert!(!is_hidden && !line.contains("book_tests"), "{guide} shows scaffolding: {line}");
        }
    }
    Ok(())
}

#[test]
fn excerpts_quote_an_example() -> io::Result<()> {
    let sources = files(&root().join("examples"), "rs")?;
    let sources = sources.iter().map(fs::read_to_string).collect::<io::Result<Vec<_>>>()?;
    for page in markdown_files(&root().join("book/src"))? {
        let text = fs::read_to_string(&page)?;
        for excerpt in blocks(&text).iter().filter(|block| block.language == "rust,excerpt") {
            assert!(
                sources.iter().any(|source| is_excerpt_of(&excerpt.lines, source)),
                "{}: no file in `examples` has these lines:\n{}",
                page.display(),
                excerpt.lines.join("\n")
            );
        }
    }
    Ok(())
}

#[test]
fn an_excerpt_skips_lines_only_where_it_says_so() {
    let source = "fn main() {\n    first();\n    second();\n    third();\n}\n";
    assert!(is_excerpt_of(&["first();", "second();"], source));
    assert!(is_excerpt_of(&["first();", "// ...", "third();"], source));
    assert!(!is_excerpt_of(&["first();", "third();"], source));
    assert!(!is_excerpt_of(&["third();", "// ...", "first();"], source));
}

/// An interactive zsh, the shell of macOS, has no comments. It would pass their words on as arguments.
#[test]
fn commands_have_no_comments() -> io::Result<()> {
    let (mut checked, mut faults) = (0, Vec::new());
    let pages = markdown_files(&root())?;
    assert!(pages.contains(&root().join(".github/CONTRIBUTING.md")), "the pages in .github were not found");
    for page in pages {
        let text = fs::read_to_string(&page)?;
        for block in blocks(&text) {
            let is_script = ["sh", "bash", "zsh", "shell"].contains(&block.language);
            for command in block.lines.iter().filter(|line| is_script || line.starts_with("$ ")) {
                checked += 1;
                if command.split_whitespace().any(|word| word.starts_with('#')) {
                    faults.push(format!("{}: {command}", page.display()));
                }
            }
        }
    }
    assert!(checked > 100, "only {checked} commands were found");
    assert!(faults.is_empty(), "move these comments into the text:\n{}", faults.join("\n"));
    Ok(())
}

/// Compares pages with the files that they copy. The snippets' `Greeting` is that of `rpcnet new`.
#[test]
fn copies_of_code_from_chapters_are_up_to_date() -> io::Result<()> {
    for (chapter, file) in [
        ("rpcnet-cli/templates/src/lib.rs", "book/tests/greeting.rs"),
        ("book/src/clusters/overview.md", "book/tests/compute.rs"),
        ("book/src/services.md", "ui-tests/fail/not_async.stderr"),
    ] {
        let text = fs::read_to_string(root().join(chapter))?;
        let code = fs::read_to_string(root().join(file))?;
        // The service that other snippets use has no lock file.
        let without_lock = text.replace(r#"(lock = "schema.lock")"#, "");
        let text = if file.starts_with("book/") { without_lock } else { text };
        assert!(text.contains(&code), "{chapter} and {file} differ");
    }
    Ok(())
}

#[test]
fn the_ratios_of_the_readme_are_medians_of_the_benchmarks() -> io::Result<()> {
    let results = fs::read_to_string(root().join("benches/peers/README.md"))?;
    for file in ["README.md", "book/src/pictures/performance.svg"] {
        let text = fs::read_to_string(root().join(file))?;
        let words = text.split(|char: char| char.is_whitespace() || "(>".contains(char));
        let ratios: Vec<_> = words.filter_map(|word| Some(word.split_once('×')?.0)).collect();
        assert!(!ratios.is_empty(), "{file} has no ratios");
        for ratio in ratios {
            assert!(results.contains(&format!("| {ratio} (")), "{file}: benches/peers/README.md has no median {ratio}");
        }
    }
    Ok(())
}

/// The tables of `rpcnet.toml`, each with the files of its builder.
const SECTIONS: [(&str, &[&str]); 4] = [
    ("server", SERVER_BUILDER),
    ("client", CLIENT_BUILDER),
    ("cluster", &["rpcnet-cluster/src/config/health.rs", "rpcnet-cluster/src/config/mod.rs"]),
    ("cluster_client", &["rpcnet-cluster/src/client/builder.rs"]),
];

const SERVER_BUILDER: &[&str] = &[
    "rpcnet/src/config/connection.rs",
    "rpcnet/src/config/listeners.rs",
    "rpcnet/src/config/server.rs",
    "rpcnet/src/config/web.rs",
];

const CLIENT_BUILDER: &[&str] = &[
    "rpcnet/src/config/client.rs",
    "rpcnet/src/config/client_transport.rs",
    "rpcnet/src/config/connection.rs",
    "rpcnet/src/config/web_client.rs",
];

/// The builders that `rpcnet.toml` does not configure.
const OTHER_BUILDERS: &[&str] = &[
    "rpcnet-admin/src/admin.rs",
    "rpcnet-cluster/src/discovery/dns.rs",
    "rpcnet-discovery/src/etcd/mod.rs",
    "rpcnet-discovery/src/etcd/registration.rs",
    "rpcnet-discovery/src/kubernetes/mod.rs",
    "rpcnet-discovery/src/srv/mod.rs",
    "rpcnet-grpc/src/builder.rs",
    "rpcnet-http/src/gateway.rs",
];

/// The book leaves most settings to rustdoc. `testing/compatibility/api` lists the defaults that are written this way.
#[test]
fn every_setting_documents_its_default() -> io::Result<()> {
    let builders: BTreeSet<_> = SECTIONS.iter().flat_map(|(_, files)| *files).chain(OTHER_BUILDERS).collect();
    let mut missing = Vec::new();
    for builder in builders {
        let settings = settings(&[builder])?;
        assert!(!settings.is_empty(), "no settings were found in {builder}");
        let lacking = settings.iter().filter(|(_, documentation)| default(documentation).is_none());
        missing.extend(lacking.map(|(name, _)| format!("{builder}: with_{name}")));
    }
    assert!(missing.is_empty(), "add `(default: …)` to the documentation of:\n{}", missing.join("\n"));
    Ok(())
}

#[test]
fn the_reference_agrees_with_the_builders() -> io::Result<()> {
    let reference = fs::read_to_string(root().join("book/src/reference.md"))?;
    let numbers = |text: &str| -> BTreeSet<String> {
        let text = text.replace(',', "");
        text.split(|char: char| !char.is_ascii_digit()).filter(|part| !part.is_empty()).map(str::to_owned).collect()
    };
    for (heading, builder) in [("Servers\n", SERVER_BUILDER), ("Clients\n", CLIENT_BUILDER)] {
        let settings = settings(builder)?;
        let section = reference.split("\n## ").find(|section| section.starts_with(heading)).unwrap_or_default();
        let rows = section.lines().filter_map(|row| row.strip_prefix("| `with_")?.split_once("` | "));
        assert!(rows.clone().count() > 5, "too few settings were found under {heading}");
        for (name, cells) in rows {
            let stated = cells.split(" | ").next().unwrap_or_default();
            let documented = settings.get(name).and_then(|documentation| default(documentation));
            assert!(
                documented.is_some_and(|documented| numbers(stated).is_subset(&numbers(documented))),
                "`with_{name}` has the default {stated:?} in the reference, but {documented:?} in its builder"
            );
        }
    }
    let known = settings(&[SERVER_BUILDER, CLIENT_BUILDER].concat())?;
    let named = reference.split("`with_").skip(1).filter_map(|rest| rest.split(['`', '(']).next());
    let unknown: Vec<_> = named.filter(|name| !name.is_empty() && !known.contains_key(*name)).collect();
    assert!(unknown.is_empty(), "the reference names settings that do not exist: {unknown:?}");
    Ok(())
}

/// The unit tests of the crates check that the example has every key that they load.
#[test]
fn the_example_has_the_settings_of_the_builders() -> io::Result<()> {
    let example = fs::read_to_string(root().join("book/src/rpcnet.toml"))?;
    for (section, builder) in SECTIONS {
        let mut expected: BTreeSet<_> = settings(builder)?.keys().filter_map(|setting| key(setting)).collect();
        let keys = example.split("\n[").find_map(|table| table.strip_prefix(&format!("{section}]")));
        let keys = keys.unwrap_or_default().lines().filter_map(|line| line.split_once(" = "));
        let keys: BTreeSet<_> =
            keys.map(|(key, _)| key.to_owned()).filter(|key| key != "development" && key != "without_tls").collect();
        if expected.remove("cert_and_key") {
            expected.extend(["cert".to_owned(), "key".to_owned()]);
        }
        assert!(expected.len() > 8, "only {} settings were found for [{section}]", expected.len());
        assert_eq!(keys, expected, "the example and the builder differ in [{section}]");
    }
    Ok(())
}

/// Returns the names of the `with_` methods in `files`, without that prefix, each with its documentation on one line.
fn settings(files: &[&str]) -> io::Result<BTreeMap<String, String>> {
    let mut found = BTreeMap::new();
    for file in files {
        let mut documentation = String::new();
        for line in fs::read_to_string(root().join(file))?.lines().map(str::trim) {
            if let Some(text) = line.strip_prefix("///") {
                documentation.push_str(text);
            } else if let Some(name) = line.strip_prefix("pub fn with_").and_then(|rest| rest.split(['(', '<']).next())
            {
                found.insert(name.to_owned(), mem::take(&mut documentation));
            } else if !line.starts_with("#[") {
                documentation.clear();
            }
        }
    }
    Ok(found)
}

/// Returns the text of `(default: …)`, up to the first closing parenthesis.
fn default(documentation: &str) -> Option<&str> {
    Some(documentation.split_once("(default: ")?.1.split_once(')')?.0)
}

/// Returns the key of a setting in `rpcnet.toml`, or `None` if only code can set it.
fn key(setting: &str) -> Option<String> {
    match setting {
        "identity" | "membership_sync_client" | "failure_detector" | "observer" | "simulated_network" => None,
        "unix_listener" | "tcp_listener" | "development_origins" => None,
        name @ ("tag" | "trust_domain" | "client_trust_domain" | "websocket_header") => Some(format!("{name}s")),
        name => Some(name.to_owned()),
    }
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn markdown_files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    files(folder, "md")
}

/// Returns the files with an extension below `folder`, without builds, installed packages and the hidden folders of
/// tools.
fn files(folder: &Path, extension: &str) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        let is_of_a_tool = name.starts_with('.') && name != ".github";
        if is_of_a_tool || ["target", "node_modules", "site-packages"].contains(&name.as_str()) {
            continue;
        }
        if entry.file_type()?.is_dir() {
            found.extend(files(&path, extension)?);
        } else if path.extension().is_some_and(|actual| actual == extension) {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

/// A code block, without the indentation of its lines.
struct Block<'a> {
    language: &'a str,
    lines: Vec<&'a str>,
}

fn blocks(page: &str) -> Vec<Block<'_>> {
    let mut lines = page.lines().map(str::trim);
    let mut found = Vec::new();
    while let Some(language) = lines.find_map(|line| line.strip_prefix("```")) {
        let lines = lines.by_ref().take_while(|line| !line.starts_with("```")).collect();
        found.push(Block { language, lines });
    }
    found
}

/// Returns whether `source` has the lines of `excerpt`, in which `// ...` stands for any lines.
fn is_excerpt_of(excerpt: &[&str], source: &str) -> bool {
    let source: Vec<_> = source.lines().map(str::trim).collect();
    let mut parts = excerpt.split(|line| *line == "// ...").filter(|part| !part.is_empty());
    let rest = parts.try_fold(source.as_slice(), |rest, part| {
        let start = rest.windows(part.len()).position(|lines| lines == part)?;
        rest.get(start + part.len()..)
    });
    rest.is_some()
}

/// Returns the file and the anchor that a link of `page` refers to, or `None` for links to other sites.
fn target<'a>(page: &Path, link: &'a str) -> Option<(PathBuf, &'a str)> {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    if path.contains("://") || path.starts_with("mailto:") {
        return None;
    }
    let file = if path.is_empty() { page.to_owned() } else { page.parent()?.join(path) };
    Some((file, anchor))
}

fn check(file: &Path, anchor: &str) -> io::Result<Result<(), &'static str>> {
    if !file.exists() {
        return Ok(Err("no such file"));
    }
    if anchor.is_empty() || anchors(&fs::read_to_string(file)?).contains(anchor) {
        return Ok(Ok(()));
    }
    Ok(Err("no such heading"))
}

/// Returns the targets of all links: `[text](target)` and `[text]: target`.
fn links(page: &str) -> Vec<String> {
    let mut found = Vec::new();
    for line in prose(page) {
        let line = without_code(line);
        if let Some((_, target)) = line.strip_prefix('[').and_then(|rest| rest.split_once("]: ")) {
            found.push(target.trim().to_owned());
        }
        let inline = line.split("](").skip(1).filter_map(|rest| rest.split_once(')'));
        found.extend(inline.map(|(target, _)| target.to_owned()));
    }
    found
}

/// Returns the anchors of all headings, as mdBook and GitHub generate them.
fn anchors(page: &str) -> BTreeSet<String> {
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    let headings = prose(page).filter(|line| line.starts_with('#'));
    let ids = headings.map(|heading| {
        let text = heading.trim_start_matches('#').trim();
        let kept = text.chars().filter(|char| char.is_alphanumeric() || " -_".contains(*char));
        kept.collect::<String>().to_lowercase().replace(' ', "-")
    });
    let unique = ids.map(|id| {
        let count = seen.entry(id.clone()).or_default();
        *count += 1;
        if *count == 1 { id } else { format!("{id}-{}", *count - 1) }
    });
    unique.collect()
}

/// Returns the lines outside of code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut in_code = false;
    page.lines().filter(move |line| {
        let fence = line.trim_start().starts_with("```");
        in_code ^= fence;
        !in_code && !fence
    })
}

/// Removes the text between backticks.
fn without_code(line: &str) -> String {
    line.split('`').step_by(2).collect()
}
