//! Selects the generator of a file.

use std::{error::Error, path::Path};

use rpcnet::reflection::ServiceDescription;

use super::{
    file::{ExistingFile, GeneratedFile},
    input::Input,
    proto, python, typescript,
};
use crate::output::print_warnings;

/// The language of a generated file, with its options.
#[derive(Clone, Copy)]
pub(crate) enum Kind<'a> {
    Python,
    Typescript,
    Proto { package: Option<&'a str> },
}

/// Returns the code of a module.
type Generator = fn(&Input) -> Result<String, String>;

impl Kind<'_> {
    /// Returns the new text for `path`, or `None` if the file is current. Fails if it was not generated.
    pub(crate) fn updated_text(
        self,
        services: Vec<ServiceDescription>,
        path: &Path,
    ) -> Result<Option<String>, Box<dyn Error>> {
        let (file, warning) = self.generate(services, path)?;
        if file.is_current() {
            return Ok(None);
        }
        print_warnings(warning)?;
        Ok(Some(file.replacement()?.to_owned()))
    }

    /// Returns the new version of the file at `path`, and a warning about its names.
    pub(super) fn generate(
        self,
        services: Vec<ServiceDescription>,
        path: &Path,
    ) -> Result<(GeneratedFile, Option<String>), Box<dyn Error>> {
        let existing = ExistingFile::read(path.to_owned())?;
        let (comment, generate): (_, Generator) = match self {
            Self::Python => ("#", python::generate),
            Self::Typescript => ("//", typescript::generate),
            Self::Proto { package } => return Ok((proto::generate(services, package, existing)?, None)),
        };
        let input = Input::new(services)?;
        let code = generate(&input)?;
        Ok((existing.replaced_by(comment, &code), input.warning()))
    }
}
