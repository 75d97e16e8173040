//! `rpcnet gen proto`.

use std::{error::Error, process::ExitCode};

use rpcnet::reflection::ServiceDescription;

use super::{
    Job, Kind,
    file::{ExistingFile, GeneratedFile},
    proto_edits,
    unify::unify,
};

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
        self.job.run(Kind::Proto { package: self.package.as_deref() }).await
    }
}

pub(super) fn generate(
    mut services: Vec<ServiceDescription>,
    package: Option<&str>,
    existing: ExistingFile,
) -> Result<GeneratedFile, Box<dyn Error>> {
    let (shared, _) = unify(&mut services)?;
    // The services of one file share their types, so one of them can carry all.
    if let Some(first) = services.first_mut() {
        first.types = shared.types;
        first.type_details = shared.type_details;
        first.type_documentation = shared.type_documentation;
    }
    let text = rpcnet_protobuf::generate(&services, package, Some(existing.generated_text()?))?;
    let text = proto_edits::replacement(existing.code(), &text)?;
    Ok(existing.replaced_by("//", &text))
}
