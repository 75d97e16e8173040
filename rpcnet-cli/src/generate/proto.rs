//! `rpcnet gen proto`.

use std::{error::Error, process::ExitCode};

use super::{Job, file::ExistingFile, input::Style, unify::unify};

#[derive(Debug, clap::Args)]
pub(super) struct ProtoFile {
    /// Protobuf package, such as `shop.v1` [default: that of the existing file, or the first service with `.v1`]
    #[arg(long, value_name = "NAME")]
    package: Option<String>,

    #[command(flatten)]
    job: Job,
}

impl ProtoFile {
    pub(super) async fn run(self) -> Result<ExitCode, Box<dyn Error>> {
        let mut services = self.job.services().await?;
        let (shared, _) = unify(&mut services, Style::Native)?;
        // The services of one file share their types, so one of them can carry all.
        if let Some(first) = services.first_mut() {
            first.types = shared.types;
            first.type_details = shared.type_details;
            first.type_documentation = shared.type_documentation;
        }
        let existing = ExistingFile::read(self.job.output.clone())?;
        let text = rpcnet_protobuf::generate(&services, self.package.as_deref(), Some(existing.generated_text()?))?;
        self.job.finish(&existing.replaced_by("//", &text), None)
    }
}
