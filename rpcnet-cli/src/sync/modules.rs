//! Finds the traits in the modules of a crate, without compiling it.

use std::{
    fs,
    path::{Path, PathBuf},
};

use syn::{Attribute, Expr, ExprLit, Item, ItemMod, ItemTrait, Lit, Meta, ext::IdentExt};

/// Returns the traits of the crate whose first file is `root`, with their files. Omits the traits of tests.
pub(super) fn traits(root: &Path) -> Vec<(PathBuf, ItemTrait)> {
    let mut finder = Finder::default();
    finder.visit_file(root, &root.with_file_name(""));
    finder.traits
}

#[derive(Default)]
struct Finder {
    traits: Vec<(PathBuf, ItemTrait)>,
    /// The files that were read. A `#[path]` may lead back to one of them.
    visited: Vec<PathBuf>,
}

impl Finder {
    /// `folder` contains the files of the modules that `file` declares.
    fn visit_file(&mut self, file: &Path, folder: &Path) {
        // The crate has compiled, so a file that is missing or invalid belongs to a disabled module.
        let Some(real) = file.canonicalize().ok().filter(|real| !self.visited.contains(real)) else { return };
        self.visited.push(real);
        let parsed = fs::read_to_string(file).ok().and_then(|text| syn::parse_file(&text).ok());
        if let Some(parsed) = parsed.filter(|parsed| !is_for_tests(&parsed.attrs)) {
            self.visit_items(parsed.items, file, folder);
        }
    }

    fn visit_items(&mut self, items: Vec<Item>, file: &Path, folder: &Path) {
        for item in items {
            match item {
                Item::Trait(item) if !is_for_tests(&item.attrs) => self.traits.push((file.to_owned(), item)),
                Item::Mod(module) if !is_for_tests(&module.attrs) => self.visit_module(module, file, folder),
                _ => {}
            }
        }
    }

    fn visit_module(&mut self, module: ItemMod, file: &Path, folder: &Path) {
        let own_folder = folder.join(module.ident.unraw().to_string());
        match (module.content, path_attribute(&module.attrs)) {
            (Some((_, items)), _) => self.visit_items(items, file, &own_folder),
            (None, Some(path)) => {
                let own_file = file.with_file_name("").join(path);
                self.visit_file(&own_file, &own_file.with_file_name(""));
            }
            (None, None) => {
                self.visit_file(&own_folder.with_extension("rs"), &own_folder);
                self.visit_file(&own_folder.join("mod.rs"), &own_folder);
            }
        }
    }
}

fn path_attribute(attributes: &[Attribute]) -> Option<String> {
    let attribute = attributes.iter().find(|attribute| attribute.path().is_ident("path"))?;
    match &attribute.meta.require_name_value().ok()?.value {
        Expr::Lit(ExprLit { lit: Lit::Str(path), .. }) => Some(path.value()),
        _ => None,
    }
}

/// Returns whether one of the attributes is `cfg(test)` or `cfg(all(test, ..))`.
fn is_for_tests(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| {
        let Meta::List(list) = &attribute.meta else { return false };
        let condition = list.tokens.to_string().replace(' ', "");
        list.path.is_ident("cfg") && (condition == "test" || condition.starts_with("all(test,"))
    })
}
