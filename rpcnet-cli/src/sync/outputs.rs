//! The generated files of a project.

use std::{
    collections::BTreeMap,
    error::Error,
    path::{Path, PathBuf},
};

use rpcnet::reflection::ServiceDescription;
use serde::Deserialize;

use super::{
    change::{self, Change},
    declarations, runtime,
};
use crate::generate::{self, Kind};

/// An entry of `outputs` in `Cargo.toml`. All fields but `runtime` are options of `rpcnet gen`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Output {
    pub(crate) language: Language,
    pub(crate) file: PathBuf,
    /// The folder for a copy of the runtime.
    pub(crate) runtime: Option<PathBuf>,
    /// Has no effect. Projects that releases up to 0.2.5 have created contain it.
    #[serde(rename = "native")]
    pub(crate) _native: Option<bool>,
    #[serde(default)]
    pub(crate) services: Vec<String>,
    pub(crate) package: Option<String>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Language {
    Python,
    Typescript,
    Proto,
}

/// The work that updates the outputs of a project.
pub(crate) struct Plan {
    /// The changes for each outdated file and runtime.
    pub(crate) changes: BTreeMap<PathBuf, Vec<Change>>,
    /// The types that each module declares differently afterwards, or no longer.
    pub(super) changed_types: BTreeMap<PathBuf, Vec<String>>,
}

/// Returns the plan for the project in `root`.
pub(crate) fn plan(root: &Path, outputs: &[Output], services: &[ServiceDescription]) -> Result<Plan, Box<dyn Error>> {
    let mut plan = BTreeMap::new();
    let mut changed_types = BTreeMap::new();
    for output in outputs {
        let path = root.join(&output.file);
        let selected = generate::select(services.to_vec(), &output.services)?;
        let text = output.kind()?.updated_text(selected, &path)?;
        if let Some((new, old)) = text.as_ref().zip(change::read(&path)?) {
            changed_types.insert(path.clone(), declarations::changed(output.language, &old, new));
        }
        let changes = Vec::from_iter(text.map(|text| Change::Write(path.clone(), text)));
        if plan.insert(path, changes).is_some() {
            return Err(output.invalid("it is listed twice; choose another `file`").into());
        }
    }
    plan.retain(|_, changes| !changes.is_empty());
    plan.extend(plan_runtimes(root, outputs)?);
    changed_types.retain(|_, names| !names.is_empty());
    Ok(Plan { changes: plan, changed_types })
}

/// Returns the changes for each outdated runtime of the project in `root`.
pub(super) fn plan_runtimes(root: &Path, outputs: &[Output]) -> Result<BTreeMap<PathBuf, Vec<Change>>, Box<dyn Error>> {
    let mut plan = BTreeMap::new();
    for output in outputs {
        let Some(folder) = &output.runtime else { continue };
        let files = match output.language {
            Language::Python if folder.ends_with("rpcnet") => runtime::python()?,
            Language::Python => return Err(output.invalid("the `runtime` must be a folder named `rpcnet`").into()),
            Language::Typescript => runtime::typescript(),
            Language::Proto => return Err(output.invalid("`proto` has no `runtime`; remove the key").into()),
        };
        let folder = root.join(folder);
        let changes = change::of_folder(&folder, &files)?;
        plan.insert(folder, changes);
    }
    plan.retain(|_, changes| !changes.is_empty());
    Ok(plan)
}

impl Output {
    fn kind(&self) -> Result<Kind<'_>, String> {
        match (self.language, self.package.as_deref()) {
            (Language::Proto, package) => Ok(Kind::Proto { package }),
            (_, Some(_)) => Err(self.invalid("only `proto` has a `package`; remove the key")),
            (Language::Python, None) => Ok(Kind::Python),
            (Language::Typescript, None) => Ok(Kind::Typescript),
        }
    }

    fn invalid(&self, reason: &str) -> String {
        format!("invalid output `{}` in Cargo.toml: {reason}", self.file.display())
    }
}
