//! The metadata of calls, including a bearer token.

use std::{error::Error, path::PathBuf};

use rpcnet::{
    __internal::input::{read_text, secret_file_name},
    Metadata,
};

#[derive(Debug, clap::Args)]
pub(crate) struct MetadataArgs {
    /// Metadata to send with each call; can be repeated
    // Not parsed by clap, whose errors contain the value.
    #[arg(long, value_name = "NAME=VALUE")]
    metadata: Vec<String>,

    /// Bearer token. Other users can see command lines, so use `RPCNET_TOKEN` or `--token-file` for secrets
    #[arg(long, value_name = "TOKEN", env = "RPCNET_TOKEN", hide_env_values = true, allow_hyphen_values = true)]
    token: Option<String>,

    /// File that contains the bearer token, instead of `--token`
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

impl MetadataArgs {
    pub(crate) fn read(&self) -> Result<Metadata, Box<dyn Error>> {
        let mut metadata = Metadata::new();
        for entry in &self.metadata {
            // Text with a space, as in `authorization: Bearer YQ==`, is no name.
            let entry = entry.split_once('=').filter(|(name, _)| !name.contains([' ', ':']));
            let (name, value) = entry.unwrap_or_else(|| {
                // A value parser would print the value, which may be a secret.
                let message = "--metadata: write a name and its value, such as `tenant=a`\n";
                clap::Error::raw(clap::error::ErrorKind::ValueValidation, message).exit()
            });
            metadata.insert(name, value.to_owned())?;
        }
        let token = match &self.token_file {
            Some(file) => {
                Some(read_text(file).map_err(|error| format!("cannot read {}: {error}", token_file_name(file)))?)
            }
            // Docker's `--env-file` keeps the quotes around a value.
            None => self.token.as_deref().map(|token| token.trim().trim_matches(['"', '\'']).to_owned()),
        };
        if let Some(token) = token {
            metadata.insert("authorization", format!("Bearer {}", token.trim()))?;
        }
        Ok(metadata)
    }
}

/// Names the file in an error, unless the name may be a token that was passed to the wrong option.
fn token_file_name(file: &std::path::Path) -> String {
    let is_short = file.as_os_str().len() < 12;
    if is_short { file.display().to_string() } else { format!("the file {}", secret_file_name(file)) }
}
