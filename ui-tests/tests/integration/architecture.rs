//! Checks that the modules of `rpcnet` depend on each other only as `docs/ARCHITECTURE.md` describes.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    slice,
};

/// A path to an item, from the root of the crate.
type ItemPath = Vec<String>;

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The entries of `rpcnet/src` that only give outer names to the items of the folders.
const OUTER_NAMES: [&str; 5] = ["lib", "prelude", "fuzzing", "__internal", "__private"];

#[test]
fn imports_follow_the_order_of_folders_and_parts() -> io::Result<()> {
    let (tree, mut upward) = (Tree::read()?, Vec::new());
    for Import { module, origin, .. } in tree.imports()? {
        if tree.level(&origin) > tree.level(&module) {
            upward.push(format!("{}: {}", module.join("/"), origin.join("::")));
        }
    }
    assert!(upward.is_empty(), "imports from later folders or parts:\n{}", upward.join("\n"));
    Ok(())
}

#[test]
fn each_folder_names_the_folders_that_it_uses() -> io::Result<()> {
    let tree = Tree::read()?;
    let imports = tree.imports()?;
    for (folder, _) in &tree.folders {
        let text = fs::read_to_string(tree.source.join(folder).join("mod.rs"))?;
        let sentence = text.lines().find(|line| line.starts_with("//! Uses ")).expect(folder);
        let is_used = |other: &&String| {
            *other != folder && imports.iter().any(|import| import.module[0] == *folder && import.origin[0] == **other)
        };
        let used: Vec<_> = tree.folders.iter().map(|(other, _)| other).filter(is_used).cloned().collect();
        assert_eq!(quoted(sentence), used, "{folder}");
    }
    Ok(())
}

#[test]
fn no_import_reaches_past_the_mod_rs_of_another_folder() -> io::Result<()> {
    let tree = Tree::read()?;
    for Import { module, written, .. } in tree.imports()? {
        if let [folder, name, _, ..] = &written[..]
            && *folder != module[0]
            && tree.level(&written).is_some()
        {
            let is_module = !files(&tree.source, vec![folder.clone(), name.clone()])?.is_empty();
            assert!(!is_module, "{}: {}", module.join("/"), written.join("::"));
        }
    }
    for (folder, _) in &tree.folders {
        let code = read_code(&tree.source.join(folder).join("mod.rs"))?;
        // Without its feature, `reflection` stands for a public module.
        let shared = code.split("pub(crate) mod ").skip(1).filter(|rest| !rest.starts_with("reflection {"));
        assert_eq!(shared.filter(|rest| !rest.starts_with("internal;")).count(), 0, "{folder} shares a module");
    }
    Ok(())
}

#[test]
fn halves_of_a_session_do_not_import_each_other() -> io::Result<()> {
    for halves in [["calling", "serving"], ["serving", "calling"]] {
        let [own, other] = halves.map(|half| vec!["session".to_owned(), half.to_owned()]);
        let files = files(&workspace().join("rpcnet/src"), own)?;
        assert!(files.len() > 5, "only {} files were found", files.len());
        for (file, path) in files {
            assert!(!imports(&file, &path)?.iter().any(|import| import.starts_with(&other)), "{}", file.display());
        }
    }
    Ok(())
}

#[test]
fn only_carriers_use_the_libraries_of_quic() -> io::Result<()> {
    check_users(&["s2n_quic", "quinn_udp"], &["carrier"])
}

#[test]
fn only_carriers_and_certificates_use_the_libraries_of_tls() -> io::Result<()> {
    check_users(&["rustls", "webpki"], &["carrier", "config::certificates"])
}

#[test]
fn random_numbers_come_from_the_generator_that_simulations_seed() -> io::Result<()> {
    let mut users = Vec::new();
    for (file, path) in files(&workspace().join("rpcnet/src"), Vec::new())? {
        let code = read_code(&file)?;
        if code.contains("rand::random") || code.contains("rand::rng(") {
            users.push(path.join("::"));
        }
    }
    // The first draws one secret for the whole process, which simulated servers do not use.
    assert_eq!(users, ["carrier::quic::reset", "sys::random"]);
    Ok(())
}

#[test]
fn modules_of_a_browser_import_nothing_of_the_server() -> io::Result<()> {
    let tree = Tree::read()?;
    let of_server = ["server", "dispatch", "limits::accounts", "config::certificates", "session::serving"];
    let in_browser: Vec<_> = files_of_browser(&tree.source)?.into_iter().map(|(_, module)| module).collect();
    let mut found = Vec::new();
    for Import { module, origin, .. } in tree.imports()? {
        if in_browser.contains(&module) && is_within(&origin, &of_server) {
            found.push(format!("{}: {}", module.join("/"), origin.join("::")));
        }
    }
    assert!(found.is_empty(), "imports from the server:\n{}", found.join("\n"));
    Ok(())
}

#[test]
fn modules_of_a_browser_take_clocks_and_tasks_from_sys() -> io::Result<()> {
    let forbidden = ["tokio::time", "tokio::task", "tokio::runtime", "tokio::spawn", "std::time::Instant", "web_time"];
    let mut found = Vec::new();
    for (file, path) in files_of_browser(&workspace().join("rpcnet/src"))? {
        let code = read_code(&file)?;
        let mut used = Vec::new();
        for library in ["std::", "tokio::", "web_time::"].into_iter().filter(|_| path[0] != "sys") {
            for (start, _) in code.match_indices(library) {
                expand(&code[start..], Vec::new(), &mut used);
            }
        }
        let used = used.iter().map(|(path, _)| path.join("::"));
        let used = used.filter(|path| forbidden.iter().any(|name| path.starts_with(name)));
        found.extend(used.map(|path| format!("{}: {path}", file.display())));
    }
    assert!(found.is_empty(), "use `sys` instead of:\n{}", found.join("\n"));
    Ok(())
}

/// The folders of `rpcnet/src`, as the table in `docs/ARCHITECTURE.md` orders them.
struct Tree {
    source: PathBuf,
    /// Each folder with its parts.
    folders: Vec<(String, Vec<String>)>,
    /// The origin of each name that `lib.rs` or a folder offers.
    offers: BTreeMap<ItemPath, ItemPath>,
}

struct Import {
    module: ItemPath,
    written: ItemPath,
    /// The path without the re-exports of `lib.rs` and of the folders.
    origin: ItemPath,
}

impl Tree {
    fn read() -> io::Result<Self> {
        let source = workspace().join("rpcnet/src");
        let document = fs::read_to_string(workspace().join("docs/ARCHITECTURE.md"))?;
        let rows = document.lines().skip_while(|line| !line.starts_with("| folder |")).skip(2);
        let rows = rows.take_while(|line| line.starts_with('|')).map(quoted);
        let folders: Vec<_> = rows.map(|names| (names[0].clone(), names[1..].to_vec())).collect();
        let mut offers = reexports(&source.join("lib.rs"), &[])?;
        for (folder, _) in &folders {
            offers.extend(reexports(&source.join(folder).join("mod.rs"), slice::from_ref(folder))?);
        }
        Ok(Self { source, folders, offers })
    }

    /// Returns the positions of the folder and of the part that contain `path`.
    fn level(&self, path: &[String]) -> Option<(usize, Option<usize>)> {
        let folder = self.folders.iter().position(|(name, _)| Some(name) == path.first())?;
        let part = |name: &str| self.folders[folder].1.iter().position(|part| part == name);
        Some((folder, path.get(1).and_then(|name| part(name)).or_else(|| part("*"))))
    }

    /// Returns the imports of all folders.
    fn imports(&self) -> io::Result<Vec<Import>> {
        let mut all = Vec::new();
        for (file, module) in files(&self.source, Vec::new())? {
            if module.first().is_none_or(|name| OUTER_NAMES.contains(&name.as_str())) {
                continue;
            }
            assert!(self.level(&module).is_some(), "the table has no row for {}", file.display());
            for written in imports(&file, &module)? {
                let mut origin = written.clone();
                for length in [1, 2] {
                    if let Some(offered) = origin.get(..length).and_then(|name| self.offers.get(name)) {
                        origin = [offered, &origin[length..]].concat();
                    }
                }
                all.push(Import { module: module.clone(), written, origin });
            }
        }
        assert!(all.len() > 1000, "only {} imports were found", all.len());
        Ok(all)
    }
}

fn is_within(path: &[String], modules: &[&str]) -> bool {
    modules.iter().any(|name| (path.join("::") + "::").starts_with(&format!("{name}::")))
}

/// Returns the source files that are compiled for a browser.
fn files_of_browser(source: &Path) -> io::Result<Vec<(PathBuf, ItemPath)>> {
    let mut found = Vec::new();
    for (file, path) in files(source, Vec::new())? {
        let mut is_included = path.first().is_some_and(|name| !["lib", "fuzzing"].contains(&name.as_str()));
        for length in 0..path.len() {
            is_included &= !is_only_native(source, &path[..length], &path[length])?;
        }
        if is_included {
            found.push((file, path));
        }
    }
    assert!((150..350).contains(&found.len()), "{} files were found", found.len());
    Ok(found)
}

/// Returns whether `parent` declares the module `name` under a condition that excludes or replaces it in a browser.
fn is_only_native(source: &Path, parent: &[String], name: &str) -> io::Result<bool> {
    let folder = source.join(parent.join("/"));
    let candidates = [folder.join("lib.rs"), folder.join("mod.rs"), folder.with_extension("rs")];
    let Some(file) = candidates.iter().find(|file| file.exists()) else { return Ok(false) };
    let code = read_code(file)?;
    let Some((before, _)) = code.split_once(&format!("mod {name};")) else { return Ok(false) };
    if before.split_once("cfg_select! {    browser => {").is_some_and(|(_, arms)| arms.contains("_ => {")) {
        return Ok(true);
    }
    let attributes = before.rsplit(';').next().unwrap_or_default();
    let conditions = ["not(browser)", "cfg_attr(browser, path", "cfg(plugin)", "cfg(tcp)", "cfg(websocket)", "(test"];
    Ok(conditions.iter().any(|condition| attributes.contains(condition)))
}

/// Checks that only the modules in `allowed` use the `libraries`.
fn check_users(libraries: &[&str], allowed: &[&str]) -> io::Result<()> {
    let mut users = Vec::new();
    for (file, path) in files(&workspace().join("rpcnet/src"), Vec::new())? {
        let code = read_code(&file)?;
        if libraries.iter().any(|library| code.contains(library)) {
            users.push((path, file));
        }
    }
    assert!(users.len() > 10, "only {} files were found", users.len());
    users.retain(|(module, _)| !is_within(module, allowed));
    assert_eq!(users, []);
    Ok(())
}

/// Returns the words in backticks.
fn quoted(line: &str) -> Vec<String> {
    line.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// Returns the source files of a module and its submodules, with the module of each.
fn files(source: &Path, module: ItemPath) -> io::Result<Vec<(PathBuf, ItemPath)>> {
    let path = source.join(module.join("/"));
    let mut found = Vec::new();
    for file in [path.with_extension("rs"), path.join("mod.rs")] {
        if file.exists() {
            found.push((file, module.clone()));
        }
    }
    if path.is_dir() {
        for entry in fs::read_dir(&path)? {
            let name = entry?.file_name().to_string_lossy().trim_end_matches(".rs").to_owned();
            // Tests may use anything.
            if name != "mod" && name != "tests" {
                found.extend(files(source, [&*module, &[name]].concat())?);
            }
        }
    }
    found.sort();
    found.dedup();
    Ok(found)
}

/// Returns the code of a file without comments and tests.
fn read_code(file: &Path) -> io::Result<String> {
    let code = fs::read_to_string(file)?;
    let code = code.split("\nmod tests {").next().unwrap_or_default();
    Ok(code.lines().map(|line| line.split("//").next().unwrap_or_default()).collect())
}

/// Returns the origin of each name that `module` re-exports.
fn reexports(file: &Path, module: &[String]) -> io::Result<BTreeMap<ItemPath, ItemPath>> {
    let code = read_code(file)?;
    let mut paths = Vec::new();
    for (start, keyword) in code.match_indices("pub use ").chain(code.match_indices("pub(crate) use ")) {
        expand(&code[start + keyword.len()..], module.to_vec(), &mut paths);
    }
    Ok(paths.into_iter().map(|(path, name)| ([module, &[name]].concat(), path)).collect())
}

/// Returns the paths in the code of `module` that start with `crate` or `super`.
fn imports(file: &Path, module: &[String]) -> io::Result<Vec<ItemPath>> {
    let code = read_code(file)?;
    let mut paths = Vec::new();
    for (start, _) in code.match_indices("::") {
        let before = &code[..start];
        let keyword = ["crate", "super"].into_iter().find(|keyword| before.ends_with(keyword));
        // `$crate` is the crate of a macro's caller, and `super::super` was read together with the first `super`.
        let is_start = |keyword: &str| !before[..start - keyword.len()].ends_with(['$', ':']);
        if let Some(keyword) = keyword.filter(|keyword| is_start(keyword)) {
            let parent = module.split_last().map_or(&[][..], |(_, parent)| parent);
            let prefix: &[String] = if keyword == "crate" { &[] } else { parent };
            expand(&code[start + 2..], prefix.to_vec(), &mut paths);
        }
    }
    Ok(paths.into_iter().map(|(path, _)| path).collect())
}

/// Resolves the paths of the `use` tree at the start of `code` relative to `prefix`, and appends them to `paths`
/// with their new names. Returns the rest of `code`.
fn expand<'a>(code: &'a str, mut prefix: ItemPath, paths: &mut Vec<(ItemPath, String)>) -> &'a str {
    if let Some(mut group) = code.strip_prefix('{') {
        loop {
            group = group.trim_start_matches([' ', ',']);
            if let Some(rest) = group.strip_prefix('}') {
                return rest;
            }
            group = expand(group, prefix.clone(), paths);
            group = &group[group.find([',', '}']).unwrap_or(group.len())..];
            if group.is_empty() {
                return group;
            }
        }
    }
    let (name, rest) = code.split_at(code.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(code.len()));
    match name {
        "super" => drop(prefix.pop()),
        "crate" => prefix.clear(),
        "self" | "" => {}
        name => prefix.push(name.to_owned()),
    }
    match rest.strip_prefix("::") {
        Some(rest) => expand(rest, prefix, paths),
        None => {
            let alias = rest.strip_prefix(" as ").and_then(|rest| rest.split([',', '}', ';']).next());
            let name = alias.or(prefix.last().map(String::as_str)).unwrap_or_default().to_owned();
            paths.push((prefix, name));
            rest
        }
    }
}
