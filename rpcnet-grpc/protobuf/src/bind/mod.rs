//! Matches the declarations of a `.proto` file with described services, and makes the plan for their messages.
//!
//! A mismatch is recorded, and binding continues with a placeholder, so that one error lists all of them.

mod enums;
mod fields;
mod messages;
mod methods;
mod structs;
mod well_known;

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use prost_reflect::{DescriptorPool, MessageDescriptor, ServiceDescriptor};
use rpcnet_schema::{ServiceDescription, Type, trace::TypeTable};
use serde::de::DeserializeOwned;

use crate::{
    BoundMessage, BoundMethod, Proto, ProtoError,
    limits::Depth,
    names,
    plan::{Message, MessageId},
    shape::Types,
};

/// Finds the partner of each method of `proto` in `services`.
///
/// Names match regardless of case and underscores, and a trait `Shop` also matches a service `ShopService`. Services
/// and methods that only Rust has are not served.
///
/// # Errors
///
/// Lists all mismatches with their remedies, and the [exclusions](Proto::exclude) that name nothing.
pub fn bind(proto: &Proto, services: &[ServiceDescription]) -> Result<Vec<BoundMethod>, ProtoError> {
    let mut findings = Findings::default();
    let mut bound = Vec::new();
    for descriptor in proto.pool.services().filter(|service| !proto.exclusions.contains(service.full_name())) {
        match partners(&descriptor, services)[..] {
            [service] => bound.extend(bind_service(proto, &descriptor, service, &mut findings)),
            [] if needs_partner(proto, &descriptor) => {
                let name = descriptor.full_name();
                let known = list(services.iter().map(|service| &*service.name));
                findings.problems.push(format!(
                    "the service `{name}` has no trait (there are: {known}): serve a trait with its name, {}",
                    or_exclude(name)
                ));
            }
            [] => {}
            ref several => findings.problems.push(format!(
                "the service `{0}` matches several traits ({1}): give one `#[rpcnet::service(name = \"{0}\")]`",
                descriptor.full_name(),
                list(several.iter().map(|service| &*service.name))
            )),
        }
    }
    for name in &proto.exclusions {
        if !findings.rust_exclusions.contains(name) && !is_declared(&proto.pool, name) {
            findings.problems.push(format!(
                "the exclusion `{name}` names no service, method, field or enum value: give the full name, such as \
                 `package.Message.field`, or remove it"
            ));
        }
    }
    if proto.pool.services().len() == 0 {
        findings.problems.push("it declares no service: pass the file that does".to_owned());
    }
    ProtoError::check("the .proto file does not match the services", &findings.problems)?;
    Ok(bound)
}

/// Matches the message with this full name with the type `T`.
///
/// # Errors
///
/// Fails if `proto` lacks the message, or lists all mismatches with their remedies.
pub fn bind_message<T: DeserializeOwned>(proto: &Proto, full_name: &str) -> Result<BoundMessage, ProtoError> {
    bind_described(proto, full_name, TypeTable::describe::<T>)
}

fn bind_described(proto: &Proto, name: &str, describe: fn(&mut TypeTable) -> Type) -> Result<BoundMessage, ProtoError> {
    let missing = || ProtoError(format!("the .proto files have no message `{name}`: give its name with its package"));
    let message = proto.pool.get_message_by_name(name).ok_or_else(missing)?;
    let mut table = TypeTable::default();
    let ty = describe(&mut table);
    let mut description = ServiceDescription::new(name, "");
    table.finish(&mut description);

    let types = Types::new(&description);
    let mut findings = Findings::default();
    let mut binder = Binder::new(proto, &types, &mut findings);
    let decoded = binder.message(&message, &ty);
    binder.direction = Direction::Response;
    let encoded = binder.message(&message, &ty);
    let plan = binder.plan;
    ProtoError::check("the .proto file does not match the type", &findings.problems)?;
    Ok(BoundMessage { plan, decoded, encoded })
}

/// Returns the traits that match a service best, unless they match another service better.
fn partners<'a>(descriptor: &ServiceDescriptor, services: &'a [ServiceDescription]) -> Vec<&'a ServiceDescription> {
    let candidates = services.iter().filter(|service| !service.name.starts_with("rpcnet.")).filter_map(|service| {
        let own = distance(descriptor, service)?;
        let mut all = descriptor.parent_pool().services().filter_map(|other| distance(&other, service));
        all.all(|other| own <= other).then_some((own, service))
    });
    let best = candidates.clone().map(|(distance, _)| distance).min();
    candidates.filter(|(distance, _)| Some(*distance) == best).map(|(_, service)| service).collect()
}

/// Returns the rank of the first spelling in which both names are equal.
fn distance(descriptor: &ServiceDescriptor, service: &ServiceDescription) -> Option<usize> {
    let last_part = service.name.rsplit('.').next().unwrap_or_default();
    let pairs =
        [(descriptor.full_name(), &*service.name), (descriptor.name(), &service.name), (descriptor.name(), last_part)];
    let mut spellings = pairs.into_iter().flat_map(|(proto, rust)| ["", "service"].map(|suffix| (proto, rust, suffix)));
    spellings.position(|(proto, rust, suffix)| names::key(proto) == names::key(rust) + suffix)
}

/// Returns `false` for imported services, and for health and reflection, which each gateway has.
fn needs_partner(proto: &Proto, service: &ServiceDescriptor) -> bool {
    let is_standard = ["grpc.health.", "grpc.reflection."].iter().any(|start| service.full_name().starts_with(start));
    !is_standard && !proto.imports.contains(service.parent_file().name())
}

fn bind_service(
    proto: &Proto,
    descriptor: &ServiceDescriptor,
    service: &ServiceDescription,
    findings: &mut Findings,
) -> Vec<BoundMethod> {
    let types = &Types::new(service);
    let mut binder = Binder::new(proto, types, findings);
    let served = descriptor.methods().filter(|method| !proto.exclusions.contains(method.full_name()));
    let partners = names::Index::new(&service.methods, |method| &method.name);
    let methods: Vec<_> = served.filter_map(|method| binder.method(&method, &partners)).collect();
    let plan = Arc::from(binder.plan);
    let bound = |method| BoundMethod { plan: Arc::clone(&plan), method: Arc::new(method), depth: Depth::default() };
    methods.into_iter().map(bound).collect()
}

fn is_declared(pool: &DescriptorPool, name: &str) -> bool {
    let (parent, part) = name.rsplit_once('.').unwrap_or_default();
    pool.get_service_by_name(name).is_some()
        || pool.get_extension_by_name(name).is_some()
        || pool.get_service_by_name(parent).is_some_and(|service| service.methods().any(|it| it.name() == part))
        || pool.get_message_by_name(parent).is_some_and(|message| message.get_field_by_name(part).is_some())
        || pool.get_enum_by_name(parent).is_some_and(|enumeration| enumeration.get_value_by_name(part).is_some())
}

fn or_exclude(name: &str) -> String {
    format!("or call `.exclude({name:?})`")
}

fn list<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let quoted: Vec<_> = names.map(|name| format!("`{name}`")).collect();
    if quoted.is_empty() { "none".to_owned() } else { quoted.join(", ") }
}

#[derive(Default)]
struct Findings {
    problems: Vec<String>,
    /// The exclusions that name a field or a variant of Rust.
    rust_exclusions: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Direction {
    Request,
    Response,
}

/// Binds the methods of one service, or one message.
struct Binder<'a> {
    proto: &'a Proto,
    types: &'a Types,
    findings: &'a mut Findings,
    plan: Vec<Message>,
    /// The messages of the plan, by their full name and their Rust type.
    known: HashMap<(String, String, Direction), MessageId>,
    /// The full names of the enums that requests pass to integers.
    integer_enums: BTreeSet<String>,
    direction: Direction,
    /// The number of messages that are being bound.
    depth: usize,
}

/// The two ways in which a message can stand for a value.
#[derive(Clone, Copy)]
enum Reading {
    /// A field of the message has the value.
    Wrapped,
    /// The message and the value have the same fields.
    Whole,
}

impl<'a> Binder<'a> {
    fn new(proto: &'a Proto, types: &'a Types, findings: &'a mut Findings) -> Self {
        Self {
            proto,
            types,
            findings,
            plan: Vec::new(),
            known: HashMap::new(),
            integer_enums: BTreeSet::new(),
            direction: Direction::Request,
            depth: 0,
        }
    }

    fn report(&mut self, problem: String) {
        self.findings.problems.push(problem);
    }

    /// Returns whether the user has excluded a field or a variant of Rust from the declaration `parent`.
    fn excludes_rust_part(&mut self, parent: &str, part: &str) -> bool {
        let names_part = |exclusion: &&String| {
            let name = exclusion.strip_prefix(parent).and_then(|rest| rest.strip_prefix('.'));
            name.is_some_and(|name| !name.contains('.') && names::key(name) == names::key(part))
        };
        let exclusion = self.proto.exclusions.iter().find(names_part);
        self.findings.rust_exclusions.extend(exclusion.cloned());
        exclusion.is_some()
    }

    /// Returns the readings of a message for a type, the preferred one first.
    ///
    /// A message that contains itself also matches as a wrapper, which would add a level. So a message that has the
    /// name of the type, or has itself as its only field, is that type.
    fn readings(&self, message: &MessageDescriptor, ty: &Type) -> [Reading; 2] {
        let is_namesake = names::key(message.name()) == names::key(&self.types.0.resolve(ty).to_string());
        let is_chain = message.fields().all(|field| field.kind().as_message() == Some(message));
        if is_namesake || (is_chain && message.fields().len() == 1) {
            [Reading::Whole, Reading::Wrapped]
        } else {
            [Reading::Wrapped, Reading::Whole]
        }
    }

    /// Uses the first of the readings that matches. If neither does, reports the mismatches of the `likely` one.
    fn either<T>(&mut self, readings: [Reading; 2], likely: Reading, bind: impl Fn(&mut Self, Reading) -> T) -> T {
        let messages = self.plan.len();
        let problems = self.findings.problems.len();
        let exclusions = self.findings.rust_exclusions.len();
        for reading in readings {
            let bound = bind(self, reading);
            if self.findings.problems.len() == problems {
                return bound;
            }
            self.plan.truncate(messages);
            self.known.retain(|_, id| *id < messages);
            self.findings.problems.truncate(problems);
            self.findings.rust_exclusions.truncate(exclusions);
        }
        bind(self, likely)
    }
}
