//! Finds the services in a project's source that are not in its lock file, and so get no clients.

use std::{
    fmt,
    path::{MAIN_SEPARATOR, Path, PathBuf},
};

use rpcnet::reflection::ServiceDescription;
use serde::Serialize;
use syn::{Expr, ExprLit, ItemTrait, Lit, Meta, Token, ext::IdentExt, punctuated::Punctuated};

use super::{modules, project::Project};

/// A service for which nothing is generated.
#[derive(Debug, Serialize)]
pub(super) struct Skipped {
    service: String,
    pub(super) file: PathBuf,
    remedy: String,
}

/// Returns the services of the project that are not `locked`. Services that a macro defines are not found.
pub(super) fn find(project: &Project, locked: &[ServiceDescription]) -> Vec<Skipped> {
    let mut skipped = Vec::new();
    for source in &project.sources {
        for (file, definition) in modules::traits(&source.root) {
            let Some(options) = options(&definition) else { continue };
            let service = string(&options, "name").unwrap_or_else(|| definition.ident.unraw().to_string());
            let lock = string(&options, "lock").map(|lock| source.package.join(lock));
            let is_locked = lock.is_some() && locked.iter().any(|locked| locked.name == service);
            // A library and a program may share a module.
            let is_known = skipped.iter().any(|known: &Skipped| known.service == service && known.file == file);
            if !is_locked && !is_known {
                skipped.push(Skipped { service, file, remedy: remedy(project, lock.as_deref()) });
            }
        }
    }
    skipped
}

fn remedy(project: &Project, lock: Option<&Path>) -> String {
    let wanted = project.schema_lock.strip_prefix(&project.folder).unwrap_or(&project.schema_lock);
    let wanted = wanted.to_string_lossy().replace(MAIN_SEPARATOR, "/");
    let option = format!("`#[rpcnet::service(lock = {wanted:?})]`");
    match lock {
        None => format!("it has no lock file: write {option}"),
        Some(lock) if lock.canonicalize().ok() != project.schema_lock.canonicalize().ok() => {
            format!("it has another lock file: write {option}")
        }
        Some(_) => {
            "it was not compiled: select its features and target with `test-args` in [package.metadata.rpcnet]".into()
        }
    }
}

/// Returns the options of `#[rpcnet::service]`, or `None` if the trait has no such attribute.
fn options(definition: &ItemTrait) -> Option<Vec<Meta>> {
    definition.attrs.iter().find_map(|attribute| {
        let options = attribute.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated);
        let options: Vec<_> = options.into_iter().flatten().collect();
        let path: Vec<_> = attribute.path().segments.iter().map(|segment| segment.ident.to_string()).collect();
        let (name, module) = path.split_last()?;
        let is_ours = module.last().is_none_or(|module| module == "rpcnet") || string(&options, "crate").is_some();
        (name == "service" && is_ours).then_some(options)
    })
}

/// Returns the value of the option `name = ".."`.
fn string(options: &[Meta], name: &str) -> Option<String> {
    let option = options.iter().find(|option| option.path().is_ident(name))?;
    match &option.require_name_value().ok()?.value {
        Expr::Lit(ExprLit { lit: Lit::Str(value), .. }) => Some(value.value()),
        _ => None,
    }
}

impl fmt::Display for Skipped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "skipped `{}` in {}, because {}", self.service, self.file.display(), self.remedy)
    }
}
