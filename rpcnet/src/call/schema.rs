//! The schema of a service: its description, and a fingerprint with which peers detect that they have different
//! versions.
//!
//! The server's hello contains a fingerprint of each schema. If the client's differs, it sends its description, and the
//! server returns the differences (`call/reflection/check`, `call/reflection/comparisons`). Fingerprints in each
//! request would cost time in every call, and a comparison on the client would reveal the server's description. A call
//! that would lose data gets "unknown method" without being sent, so that a cluster client tries another worker.

use std::{
    fmt, panic, ptr,
    sync::{Once, OnceLock},
};

use parking_lot::Mutex;
use rpcnet_schema::{
    ServiceDescription,
    trace::{Completed, Hiding, Outline},
};

use super::log_text::add_declared_names;
use crate::{
    call::{MethodMap, method_id},
    wire::SchemaVersion,
};

/// Provides the schema of a service. Generated code implements this trait for the table of methods.
pub trait Described {
    /// Returns the schema.
    fn schema() -> &'static Schema;
}

/// The schema of the service that a call belongs to. Empty for a raw call.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CalledSchema(pub(crate) Option<&'static Schema>);

impl CalledSchema {
    pub(crate) fn of<S: Described>() -> Self {
        Self(Some(S::schema()))
    }

    /// Returns an id that identifies both a method and this version of the service.
    pub(crate) fn version_id(self, method_id: u64) -> u64 {
        self.0.map_or(method_id, |schema| schema.version_id(method_id))
    }

    /// Returns whether the types of a method's response and of its error hide a part. `None` if that is unknown.
    pub(crate) fn hiding(self, method_id: u64) -> Option<(bool, bool)> {
        self.0?.hiding().get(&method_id).map(|hiding| (hiding.in_response, hiding.in_error))
    }
}

/// The schema of a service, as this program defines it. The service is described when the schema is first needed.
pub struct Schema {
    describe: fn() -> Outline,
    /// `None` if describing the service has failed.
    described: OnceLock<Option<Traced>>,
    complete: OnceLock<Completed>,
    hiding: OnceLock<MethodMap<Hiding>>,
    /// The peers' versions that were already logged as different from this schema.
    logged: Mutex<Vec<(PeerRole, u64)>>,
    #[cfg_attr(browser, allow(dead_code, reason = "a browser serves nothing"))]
    log_of_losses: Once,
}

/// The result of tracing the types of a service.
struct Traced {
    outline: Outline,
    /// The description that peers compare, and its version.
    compared: ServiceDescription,
    version: SchemaVersion,
}

/// The role of a peer that has another version of a service than this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerRole {
    Client,
    Server,
}

impl Schema {
    /// Creates the schema of the service that `describe` describes.
    pub const fn new(describe: fn() -> Outline) -> Self {
        Self {
            describe,
            described: OnceLock::new(),
            complete: OnceLock::new(),
            hiding: OnceLock::new(),
            logged: Mutex::new(Vec::new()),
            log_of_losses: Once::new(),
        }
    }

    fn traced(&self) -> Option<&Traced> {
        let described = self.described.get_or_init(|| {
            // Describing a type calls its `Deserialize` implementation with unusual values, for which it may panic.
            let outline = panic::catch_unwind(self.describe).ok()?;
            let compared = outline.traced.for_peers();
            add_declared_names(declared_names(&compared));
            Some(Traced { version: version(&compared), compared, outline })
        });
        described.as_ref()
    }

    /// Returns the version and the description that peers compare, or `None` if the service cannot be described.
    pub(crate) fn described(&self) -> Option<(SchemaVersion, &ServiceDescription)> {
        self.traced().map(|traced| (traced.version, &traced.compared))
    }

    /// Returns the complete description, or `None` if the service cannot be described.
    pub(crate) fn complete(&self) -> Option<&ServiceDescription> {
        self.completed().map(|completed| &completed.description)
    }

    fn completed(&self) -> Option<&Completed> {
        let outline = &self.traced()?.outline;
        Some(self.complete.get_or_init(|| outline.complete()))
    }

    /// Returns an entry for each method whose types could be checked.
    fn hiding(&self) -> &MethodMap<Hiding> {
        self.hiding.get_or_init(|| {
            // The samples may make a type panic, which must not end a program that works.
            let completed = if cfg!(panic = "abort") { None } else { self.completed() };
            let Some(Completed { description, hiding, .. }) = completed else { return MethodMap::default() };
            let ids =
                description.methods.iter().map(|method| method_id(&format!("{}.{}", description.name, method.name)));
            ids.zip(hiding.iter().copied()).collect()
        })
    }

    /// Combines a method's id with this version of the service into one id. The conversion is its own inverse: for
    /// the combined id, this returns the method's id.
    pub(crate) fn version_id(&self, method_id: u64) -> u64 {
        // Each version has its own static schema, so the schema's address identifies the version.
        method_id ^ (ptr::from_ref(self).addr() as u64).rotate_left(32)
    }

    /// Returns the description that peers compare.
    pub(crate) fn description(&self) -> Option<&ServiceDescription> {
        self.described().map(|(_, description)| description)
    }

    /// Returns whether to log the differences from a peer's version. Each version is logged only once, and at most
    /// [`LOGGED_MAX`] versions are logged.
    pub(crate) fn is_first(&self, peer: PeerRole, fingerprint: u64) -> bool {
        let mut logged = self.logged.lock();
        let is_first = logged.len() < LOGGED_MAX && !logged.contains(&(peer, fingerprint));
        if is_first {
            logged.push((peer, fingerprint));
        }
        is_first
    }

    /// Returns the text of the error if a field is lost in the service's clients, and the service does not accept that.
    pub(crate) fn refusal(&self) -> Option<String> {
        let refusals = &self.completed()?.refusals;
        (!refusals.is_empty()).then(|| format!("values would be lost in calls: {}", refusals.join("; ")))
    }

    /// Checks that the service can be served. Logs the losses that do not prevent this, once in a process.
    ///
    /// # Errors
    ///
    /// Returns the [refusal](Self::refusal).
    #[cfg(not(browser))]
    pub(crate) fn check_losses(&self) -> Result<(), String> {
        // The samples may make a type panic, which must not end a program that works.
        if cfg!(panic = "abort") {
            return Ok(());
        }
        if let Some(refusal) = self.refusal() {
            return Err(refusal);
        }
        self.log_of_losses.call_once(|| {
            self.complete().into_iter().flat_map(ServiceDescription::losses).for_each(|loss| tracing::warn!("{loss}"));
        });
        Ok(())
    }
}

impl fmt::Debug for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Schema").finish_non_exhaustive()
    }
}

/// Returns the version of a description: the hashes of the service's name, and of everything that affects
/// compatibility.
pub(crate) fn version(description: &ServiceDescription) -> SchemaVersion {
    let fingerprint = method_id(&format!("{:#}", description.without_documentation()));
    SchemaVersion { service: method_id(&description.name), fingerprint }
}

/// Returns the names of all arguments, fields and variants.
fn declared_names(service: &ServiceDescription) -> impl Iterator<Item = &str> {
    let variants = service.types.values().flat_map(|definition| match definition {
        rpcnet_schema::TypeDefinition::Enum { variants, .. } => &variants[..],
        _ => &[],
    });
    let fields = service.types.values().flat_map(|definition| definition.data()).flat_map(|data| data.named());
    let fields = fields.chain(service.methods.iter().flat_map(|method| &method.arguments));
    fields.map(|field| field.name.as_str()).chain(variants.map(|variant| variant.name.as_str()))
}

/// The maximum number of versions whose differences are logged.
const LOGGED_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprint_does_not_depend_on_why_a_type_is_opaque() {
        let fingerprint = |ty: &str| {
            let text = format!(
                r#"{{"name": "Notes", "methods": [{{"name": "add", "arguments": [{{"name": "note", "type": {ty}}}],
                "requests": {ty}, "response": {{"map": [{ty}, {{"tuple": [{ty}]}}]}}, "error": {{"list": {ty}}}}}],
                "types": {{"A": {{"struct": {{"named": [{{"name": "a", "type": {ty}}}]}}}}, "B": {{"enum": {{
                    "tagging": "external", "variants": [{{"name": "C", "fields": {{"newtype": {ty}}}}}]}}}}}}}}"#
            );
            version(&serde_json::from_str(&text).expect("a valid description")).fingerprint
        };
        let opaque = |reason: &str| fingerprint(&format!(r#"{{"opaque": {{"name": "Value", "reason": "{reason}"}}}}"#));
        assert_eq!(opaque("it may be an untagged enum"), opaque("it accepts any value"));
        assert_ne!(opaque("it accepts any value"), fingerprint(r#"{"text": "Value"}"#));
    }
}
