//! Lists the files of the Python and TypeScript runtimes, which the command embeds.

use std::{env, error::Error, fs, io, path::Path};

const PARTS: [&str; 5] =
    ["python/pyproject.toml", "python/src", "typescript/package.json", "typescript/src", "typescript/tsconfig.json"];

fn main() -> Result<(), Box<dyn Error>> {
    // `runtimes` has symbolic links into `clients`, which `cargo package` replaces with the files. In a checkout
    // without symbolic links, they are text files.
    let root = if Path::new("runtimes/python/src").is_dir() { "runtimes" } else { "../clients" };
    let mut files = Vec::new();
    for part in PARTS {
        println!("cargo::rerun-if-changed={root}/{part}");
        list(Path::new(root), part, &mut files)?;
    }
    files.sort();

    let mut entries = String::new();
    for file in files {
        let path = format!("/{root}/{file}");
        entries += &format!("({file:?}, include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {path:?}))),\n");
    }
    let output = env::var_os("OUT_DIR").ok_or("Cargo has not set OUT_DIR")?;
    Ok(fs::write(Path::new(&output).join("runtimes.rs"), format!("&[\n{entries}]"))?)
}

/// Adds the file at `path`, or all files below it except for Python's cache, hidden files and backups.
fn list(root: &Path, path: &str, files: &mut Vec<String>) -> io::Result<()> {
    if !root.join(path).is_dir() {
        files.push(path.to_owned());
        return Ok(());
    }
    for entry in fs::read_dir(root.join(path))? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if name != "__pycache__" && !name.starts_with('.') && !name.ends_with('~') {
            list(root, &format!("{path}/{name}"), files)?;
        }
    }
    Ok(())
}
