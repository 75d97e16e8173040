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
    runtime,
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
    #[serde(default)]
    pub(crate) native: bool,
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

/// Returns the changes for each outdated file and runtime of the project in `root`.
pub(crate) fn plan(
    root: &Path,
    outputs: &[Output],
    services: &[ServiceDescription],
) -> Result<BTreeMap<PathBuf, Vec<Change>>, Box<dyn Error>> {
    let mut plan = BTreeMap::new();
    for output in outputs {
        let path = root.join(&output.file);
        let selected = generate::select(services.to_vec(), &output.services)?;
        let text = output.kind()?.updated_text(selected, &path)?;
        let changes = Vec::from_iter(text.map(|text| Change::Write(path.clone(), text)));
        if plan.insert(path, changes).is_some() {
            return Err(output.invalid("it is listed twice; choose another `file`").into());
        }
    }
    plan.retain(|_, changes| !changes.is_empty());
    plan.extend(plan_runtimes(root, outputs)?);
    Ok(plan)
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
            (Language::Python, None) => Ok(Kind::Python { native: self.native }),
            (Language::Typescript, None) => Ok(Kind::Typescript { native: self.native }),
        }
    }

    fn invalid(&self, reason: &str) -> String {
        format!("invalid output `{}` in Cargo.toml: {reason}", self.file.display())
    }
}
