//! Writes a `.proto` file for described services.
//!
//! The types are walked together with the previous file. The *predecessor* of a type is the declaration that this file
//! has in the same place, whatever its name. It supplies the name and the numbers.

mod declarations;
mod enums;
mod fields;
mod identity;
mod numbers;
mod services;
mod text;

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::FileDescriptor;
use rpcnet_schema::{ServiceDescription, Type};

use self::identity::Pass;
use crate::{Proto, ProtoError, bind, names, proto::FILE_NAME, shape::Types};

const FAILED: &str = "cannot generate the .proto file";

/// Returns the text of a `.proto` file that [binds](bind()) to `services`.
///
/// `previous` is the last result, whose names, numbers and file options are kept. The default for `package` is the
/// previous one, or else the name of the first service with `.v1`. The services share their types by name.
///
/// # Errors
///
/// Lists the types that Protobuf cannot represent, and the changes that would break the clients of `previous`.
pub fn generate(
    services: &[ServiceDescription],
    package: Option<&str>,
    previous: Option<&str>,
) -> Result<String, ProtoError> {
    let failed = |problem: String| ProtoError(format!("{FAILED}: {problem}"));
    let previous = previous.filter(|text| !text.trim().is_empty()).map(Proto::parse).transpose();
    let previous =
        previous.map_err(|error| failed(format!("repair the existing file, which has the numbers: {error}")))?;
    let previous = previous.and_then(|proto| proto.pool.get_file_by_name(FILE_NAME));
    let package = choose_package(services, package, previous.as_ref()).map_err(failed)?;
    let shared = shared_types(services).map_err(failed)?;
    let types = Types::new(&shared);

    let start = |pass, owners| Generator {
        services,
        types: &types,
        package: &package,
        previous: previous.as_ref(),
        pass,
        owners,
        rust_names: shared.types.keys().map(|name| names::pascal(name)).collect(),
        names: BTreeMap::new(),
        declarations: BTreeMap::new(),
        imports: BTreeSet::new(),
        problems: Vec::new(),
        depth: 0,
    };
    let mut search = start(Pass::FindOwners, BTreeMap::new());
    search.file();
    let mut generator = start(Pass::Write, search.owners);
    let text = generator.file();
    ProtoError::check(FAILED, &generator.problems)?;

    let clash = |error| failed(format!("rename one of the declarations that clash in Protobuf: {error}"));
    let proto = Proto::parse(&text).map_err(clash)?;
    let complete = services.iter().map(|service| {
        let mut complete = shared.clone();
        complete.name.clone_from(&service.name);
        complete.methods.clone_from(&service.methods);
        complete
    });
    bind(&proto, &complete.collect::<Vec<_>>()).map_err(|error| failed(error.0))?;
    Ok(text)
}

fn choose_package(
    services: &[ServiceDescription],
    wanted: Option<&str>,
    previous: Option<&FileDescriptor>,
) -> Result<String, String> {
    let first = services.first().ok_or("there is no service")?;
    let is_identifier = |part: &str| {
        part.starts_with(|first: char| first.is_ascii_alphabetic())
            && part.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
    };
    match (wanted, previous.map(FileDescriptor::package_name).filter(|name| !name.is_empty())) {
        (Some(wanted), _) if !wanted.split('.').all(is_identifier) => {
            Err(format!("{wanted:?} is not a package: use a name such as `shop.v1`"))
        }
        (Some(wanted), Some(old)) if wanted != old => Err(format!(
            "the package `{wanted}` would break the clients of `{old}`: keep the package, or write another file"
        )),
        (Some(name), _) | (None, Some(name)) => Ok(name.to_owned()),
        (None, None) => Ok(format!("{}.v1", names::snake(&first.name))),
    }
}

fn shared_types(services: &[ServiceDescription]) -> Result<ServiceDescription, String> {
    let service_names: Vec<_> = services.iter().map(|service| service.name.as_str()).collect();
    let mut shared = ServiceDescription::new(&service_names.join(", "), "");
    for service in services {
        for (name, definition) in &service.types {
            if shared.types.insert(name.clone(), definition.clone()).is_some_and(|other| other != *definition) {
                return Err(format!("two different types are named `{name}`: rename one, or use `rpcnet gen proto`"));
            }
        }
        shared.type_details.extend(service.type_details.clone());
        shared.type_documentation.extend(service.type_documentation.clone());
    }
    Ok(shared)
}

struct Generator<'a> {
    services: &'a [ServiceDescription],
    types: &'a Types,
    package: &'a str,
    previous: Option<&'a FileDescriptor>,
    pass: Pass,
    /// The key of the subject that has each name.
    owners: BTreeMap<String, String>,
    /// The names that Rust's own types want, which other messages avoid.
    rust_names: BTreeSet<String>,
    /// The name for each key of a subject and name of a predecessor.
    names: BTreeMap<(String, Option<String>), String>,
    /// The text of each message and enum.
    declarations: BTreeMap<String, String>,
    imports: BTreeSet<&'static str>,
    problems: Vec<String>,
    /// The number of declarations that are being written.
    depth: usize,
}

impl Generator<'_> {
    fn file(&mut self) -> String {
        let mut sorted: Vec<_> = self.services.iter().collect();
        sorted.sort_by_key(|service| &service.name);
        let services: Vec<_> = sorted.into_iter().map(|service| self.service(service)).collect();
        let mut sections = vec![
            "// Commit this file, because it keeps the field numbers. File options that you add are kept.\n".to_owned(),
            "syntax = \"proto3\";\n".to_owned(),
            format!("package {};\n", self.package),
            self.imports.iter().map(|file| format!("import \"google/protobuf/{file}.proto\";\n")).collect(),
            self.previous.map(text::file_options).unwrap_or_default(),
        ];
        sections.extend(services);
        sections.extend(self.declarations.values().cloned());
        sections.retain(|section| !section.is_empty());
        sections.join("\n")
    }

    fn documentation(&self, ty: &Type) -> &str {
        let Type::Named(name) = self.types.0.resolve(ty) else { return "" };
        self.types.0.type_documentation.get(name).map_or("", String::as_str)
    }

    /// Reports the names that Protobuf, its JSON form or generated code would confuse.
    fn check_distinct<'n>(&mut self, owner: &str, all: impl IntoIterator<Item = &'n str>) {
        let mut seen = BTreeMap::new();
        for name in all {
            if let Some(other) = seen.insert(names::key(name), name) {
                self.problems.push(format!("`{other}` and `{name}` of `{owner}` are one name in Protobuf: rename one"));
            }
        }
    }
}
