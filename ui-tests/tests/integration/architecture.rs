//! Checks that the modules of `rpcnet` depend on each other only as `docs/ARCHITECTURE.md` describes.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// A path to an item, from the root of the crate.
type ItemPath = Vec<String>;

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

#[test]
fn imports_follow_the_module_order_in_architecture_md() -> io::Result<()> {
    let layers = layers(&fs::read_to_string(workspace().join("docs/ARCHITECTURE.md"))?, "| module |");
    let source = workspace().join("rpcnet/src");
    let reexports = reexports(&source.join("lib.rs"), &[])?;
    let layer = |name: &String| layers.iter().position(|layer| layer.contains(name));
    let layer_of = |path: &ItemPath| {
        let name = path.first()?;
        let origins = || reexports.iter().filter(|path| path.last() == Some(name));
        layer(name).or_else(|| origins().find_map(|path| layer(path.first()?)))
    };
    let (mut checked, mut upward) = (0, Vec::new());
    for (file, path) in files(&source, Vec::new())? {
        if path.first().is_none_or(|name| ["lib", "fuzzing", "__internal", "__private"].contains(&&**name)) {
            continue;
        }
        assert!(layer(&path[0]).is_some(), "the table has no row for {}", file.display());
        for import in imports(&file, &path)? {
            checked += 1;
            if layer_of(&import) > layer(&path[0]) {
                upward.push(format!("{}: {}", file.display(), import.join("::")));
            }
        }
    }
    assert!(checked > 1000, "only {checked} imports were found");
    assert!(upward.is_empty(), "imports from later rows of the table:\n{}", upward.join("\n"));
    Ok(())
}

#[test]
fn call_imports_none_of_the_features_that_build_on_it() -> io::Result<()> {
    let layers = layers(&fs::read_to_string(workspace().join("docs/ARCHITECTURE.md"))?, "| module |");
    let layer = |name: &str| layers.iter().position(|layer| layer.iter().any(|module| module == name));
    // The test above checks the imports against these rows.
    for feature in ["slots", "interceptors", "reflection"] {
        assert!(layer("call").is_some() && layer("call") < layer(feature), "{feature}");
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
    check_users(&["rustls", "webpki"], &["carrier", "certificates"])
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
    let source = workspace().join("rpcnet/src");
    let of_server =
        ["server", "dispatch", "limits", "login", "in_process", "gateway", "certificates", "session::serving"];
    let is_of_server =
        |path: &ItemPath| of_server.iter().any(|name| (path.join("::") + "::").starts_with(&format!("{name}::")));
    let mut reexported = reexports(&source.join("lib.rs"), &[])?;
    reexported.retain(is_of_server);
    let is_reexported = |path: &ItemPath| reexported.iter().any(|origin| origin.last() == path.first());
    let mut found = Vec::new();
    for (file, path) in files_of_browser(&source)? {
        // These two choose their exports by the target.
        if !["prelude", "__private"].contains(&path[0].as_str()) {
            let imports = imports(&file, &path)?.into_iter().filter(|path| is_of_server(path) || is_reexported(path));
            found.extend(imports.map(|import| format!("{}: {}", file.display(), import.join("::"))));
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
        let used = used.iter().map(|path| path.join("::"));
        let used = used.filter(|path| forbidden.iter().any(|name| path.starts_with(name)));
        found.extend(used.map(|path| format!("{}: {path}", file.display())));
    }
    assert!(found.is_empty(), "use `sys::runtime` instead of:\n{}", found.join("\n"));
    Ok(())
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

/// Returns whether `parent` declares the module `name` with an attribute that excludes or replaces it in a browser.
fn is_only_native(source: &Path, parent: &[String], name: &str) -> io::Result<bool> {
    let folder = source.join(parent.join("/"));
    let candidates = [folder.join("lib.rs"), folder.join("mod.rs"), folder.with_extension("rs")];
    let Some(file) = candidates.iter().find(|file| file.exists()) else { return Ok(false) };
    let code = read_code(file)?;
    let Some((before, _)) = code.split_once(&format!("mod {name};")) else { return Ok(false) };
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
            users.push((path[0].clone(), file));
        }
    }
    assert!(users.len() > 10, "only {} files were found", users.len());
    users.retain(|(module, _)| !allowed.contains(&module.as_str()));
    assert_eq!(users, []);
    Ok(())
}

/// Returns the modules in each row of the table that starts with `header`.
fn layers(document: &str, header: &str) -> Vec<Vec<String>> {
    let rows = document.lines().skip_while(|line| !line.starts_with(header)).skip(2);
    let rows = rows.take_while(|line| line.starts_with('|'));
    let names =
        |row: &str| row.split('|').nth(1).unwrap_or_default().split('`').skip(1).step_by(2).map(module).collect();
    rows.map(names).collect()
}

fn module(name: &str) -> String {
    name.trim_end_matches('/').to_owned()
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

/// Returns the paths that `module` re-exports from its submodules.
fn reexports(file: &Path, module: &[String]) -> io::Result<Vec<ItemPath>> {
    let code = read_code(file)?;
    let mut paths = Vec::new();
    for (start, keyword) in code.match_indices("use ") {
        expand(&code[start + keyword.len()..], module.to_vec(), &mut paths);
    }
    Ok(paths)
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
    Ok(paths)
}

/// Resolves the paths of the `use` tree at the start of `code` relative to `prefix`, and appends them to `paths`.
/// Returns the rest of `code`.
fn expand<'a>(code: &'a str, mut prefix: ItemPath, paths: &mut Vec<ItemPath>) -> &'a str {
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
            paths.push(prefix);
            rest
        }
    }
}
