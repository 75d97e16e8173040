//! Writes only the traits, over the types that prost generates in the user's build.
//!
//! The source names no field and embeds no file. The gateway gets the descriptor set of the build that has generated the
//! types, so that both change together.

use std::collections::BTreeSet;

use prost_reflect::{Kind, MessageDescriptor};

use super::{
    CANNOT_IMPORT, HEAD, Imported, Importer, TypePaths,
    declaration::Declaration,
    embedded::{RESULT, last_lines},
    modules::{Module, block},
    types::is_scalar,
};
use crate::{Proto, ProtoError, descriptors::is_well_known};

/// rustc's errors about missing serde traits lead to the file with this text.
const BUILD_SCRIPT: &str = r##"// If a .proto file gets another service or method, run the same command again. The types need these calls in build.rs:
//
//     .type_attribute(".", "#[rpcnet_grpc::well_known_types] #[derive(serde::Serialize, serde::Deserialize)]")
//     .message_attribute(".", "#[serde(default)]")
//     .file_descriptor_set_path(std::path::Path::new(&std::env::var("OUT_DIR")?).join("descriptors.bin"))
"##;

/// Returns Rust source with a trait for each service of `proto`, whose messages are the existing types at `paths`.
///
/// # Errors
///
/// Fails if the files declare no service, if a request or a response has no path, and like [`import`](super::import).
pub fn import_traits(proto: &Proto, paths: &TypePaths) -> Result<Imported, ProtoError> {
    let importer = Importer::for_traits(proto);
    if importer.services.is_empty() {
        return Err(ProtoError("the files declare no service: pass the files that do".to_owned()));
    }
    let without_path = importer.messages_of_methods().filter(|it| paths.of(it).is_none() && !is_well_known(it));
    ProtoError::check(CANNOT_IMPORT, &missing_paths(without_path))?;
    importer.check()?;

    let mut root = Module::default();
    let type_of = |message, _: &[String]| importer.existing_type(message, paths);
    importer.services.iter().for_each(|service| importer.service(service, &type_of, &mut root));
    let (exclusions, mut notes) = importer.exclusions_and_notes(proto);
    let unknown = paths.unknown_names(&proto.pool);
    notes.extend(unknown.map(|name| format!("the files have no package or type `{name}`: correct or remove its path")));
    let source = [HEAD, BUILD_SCRIPT, &root.source(), &importer.proto_function(&exclusions)].join("\n");
    Ok(Imported { source, descriptors: String::new(), notes: notes.into_iter().collect(), files: Vec::new() })
}

/// Returns one problem for each package.
fn missing_paths(messages: impl Iterator<Item = MessageDescriptor>) -> Vec<String> {
    let mut packages = BTreeSet::new();
    let problem = |message: MessageDescriptor| {
        let package = Some(message.package_name()).filter(|name| !name.is_empty()).unwrap_or(".");
        let message = Declaration::from(&message);
        format!("{message} has no Rust type: name the module of its package, as in `--types {package}=crate::pb`")
    };
    messages.filter(|message| packages.insert(message.package_name().to_owned())).map(problem).collect()
}

impl Importer {
    /// Keeps only the messages that must bind. The source declares no type, so their names hide nothing.
    fn for_traits(proto: &Proto) -> Self {
        let mut importer = Self::new(proto);
        let served = importer.served_messages();
        importer.messages.retain(|name, _| served.contains(name));
        importer.enums.clear();
        importer.names.clear();
        importer
    }

    /// Returns the type that prost uses for a message. A type of `prost-types` needs a wrapper with serde's traits.
    fn existing_type(&self, message: MessageDescriptor, paths: &TypePaths) -> String {
        let path = match paths.of(&message) {
            Some(path) => path,
            None if is_scalar(&message) => self.value_type(&Kind::Message(message), &[]),
            None => format!("::prost_types::{}", message.name()),
        };
        let is_of_prost = path.trim_start_matches("::").starts_with("prost_types::");
        if is_of_prost { format!("::rpcnet_grpc::WellKnown<{path}>") } else { path }
    }

    fn proto_function(&self, exclusions: &BTreeSet<String>) -> String {
        let mut body = "let proto = ::rpcnet_grpc::Proto::from_descriptor_set(descriptor_set)?;\n".to_owned();
        for service in &self.services {
            body += &format!("proto.require_service({:?})?;\n", service.full_name());
        }
        format!(
            "/// Returns the files for `GrpcGateway::builder`, from the descriptor set that build.rs writes:\n\
             /// `include_bytes!(concat!(env!(\"OUT_DIR\"), \"/descriptors.bin\"))`.\n{}",
            block(&format!("pub fn proto(descriptor_set: &[u8]) -> {RESULT}"), &(body + &last_lines(exclusions)))
        )
    }
}
