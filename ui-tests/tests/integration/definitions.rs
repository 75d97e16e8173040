//! Compiles the files that `rpcnet-gen` writes for the definitions in `definitions/`.

use std::{error::Error, fs, path::Path};

use crate::compiler;

#[test]
fn generated_files_compile_without_warnings() -> Result<(), Box<dyn Error>> {
    let output = Path::new(env!("CARGO_TARGET_TMPDIR")).join("definitions");
    let mut modules = String::new();
    for definition in fs::read_dir("definitions")? {
        let definition = definition?.path();
        let name = definition.file_stem().ok_or("no name")?.display().to_string();
        let report = rpcnet_gen::Builder::new().input(&definition).output(output.join(&name)).write()?;
        let files = report.services.iter().flat_map(|service| &service.files);
        let folders =
            files.filter(|file| file.path.ends_with("mod.rs")).filter_map(|file| file.path.parent()?.file_name());
        let services: String = folders.map(|folder| format!("pub mod {};", folder.display())).collect();
        // The macro accepts the same definition.
        modules += &format!(
            "pub mod {name} {{ {services} }}\n#[path = {:?}] pub mod {name}_by_macro;\n",
            definition.canonicalize()?
        );
    }
    modules += "pub use exports::health::{Address, BTreeMap, NonZeroU16, Set, State};
        const _: exports::health::Duration = std::time::Duration::ZERO;";
    let root = output.join("lib.rs");
    fs::write(&root, modules)?;
    for edition in ["2021", "2024"] {
        let checked = compiler::check("rustc", &root, edition)?.arg("--deny=warnings").output()?;
        assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stderr));
    }
    Ok(())
}
