//! Decides which entries of a request's metadata travel beyond its server.

use std::sync::Arc;

use parking_lot::Mutex;

use super::{BAGGAGE, Entry, Metadata, PRIORITY};

/// How far an entry travels.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// To the called server.
    Server,
    /// The caller has marked the entry. Only a director passes it on.
    Requested,
    /// To the calls of the handler. Such a call fails if the entry does not fit.
    Onward,
    /// To the calls of the handler, if the entry fits.
    Telemetry,
}

impl Reach {
    /// Returns the reach of a marked entry.
    pub(super) fn of_marked(name: &str) -> Self {
        if Metadata::is_w3c_header(name) { Self::Telemetry } else { Self::Onward }
    }

    pub(super) fn is_inherited(self) -> bool {
        matches!(self, Self::Onward | Self::Telemetry)
    }
}

impl Metadata {
    /// Returns whether W3C Trace Context or W3C Baggage defines this name.
    #[doc(hidden)]
    pub fn is_w3c_header(name: &str) -> bool {
        matches!(name, "traceparent" | "tracestate" | BAGGAGE)
    }

    /// Turns the marks of a request's entries into requests, so that its caller cannot add to the handler's calls.
    pub(crate) fn distrust_marks(&mut self) {
        let is_distrusted = |entry: &Entry| entry.reach.is_inherited() && !Self::is_w3c_header(&entry.name);
        if let Some(entries) = self.entries.as_mut().filter(|entries| entries.iter().any(is_distrusted)) {
            let distrusted = Arc::make_mut(entries).iter_mut().filter(|entry| is_distrusted(entry));
            distrusted.for_each(|entry| entry.reach = Reach::Requested);
        }
    }

    /// Returns the entries that a director sends to a worker, besides the inherited ones.
    pub(crate) fn for_worker(&self) -> Self {
        Self::of(self.entries().iter().filter(|entry| entry.reach == Reach::Requested && !is_reserved(&entry.name)))
    }

    /// Returns the entries for a worker that another director has named, besides the inherited ones. They are those
    /// that have `arrived`, because interceptors may have added or replaced entries for this server's own handlers.
    /// Telemetry is left to be inherited, so that the trace contains this server.
    pub(crate) fn for_named_worker(&self, arrived: &Self) -> Self {
        let is_telemetry =
            |entry: &Entry| self.entries().iter().any(|own| own.reach == Reach::Telemetry && own.name == entry.name);
        Self::of(arrived.entries().iter().filter(|entry| !is_telemetry(entry)))
    }

    /// Adds the entries that a call inherits from the calling handler. The values of `self` take precedence, except
    /// that its baggage gets only the room that the others leave. A request checks the limits when it is sent.
    pub(crate) fn with_propagated(mut self, handler: &Self) -> Self {
        if self.is_empty() && handler.entries().iter().all(|entry| entry.reach.is_inherited()) {
            return handler.clone();
        }
        for entry in handler.entries().iter().filter(|entry| entry.reach == Reach::Onward) {
            if self.get(&entry.name).is_none() && self.insert_copy(entry).is_err() {
                self = self.merged(Self::of([entry]));
            }
        }
        for entry in handler.entries() {
            match entry.reach {
                _ if self.get(&entry.name).is_some() => {}
                reach if reach == Reach::Telemetry || &*entry.name == PRIORITY => drop(self.insert_copy(entry)),
                Reach::Requested => log_dropped(&entry.name),
                Reach::Server | Reach::Onward | Reach::Telemetry => {}
            }
        }
        self
    }

    fn insert_copy(&mut self, entry: &Entry) -> Result<(), crate::RpcError> {
        self.insert_entry(entry.name.to_string(), entry.value.clone(), entry.reach)
    }

    /// Copies entries that are sorted by name.
    fn of<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Self {
        let entries: Vec<_> = entries.into_iter().cloned().collect();
        Self { entries: (!entries.is_empty()).then(|| Arc::new(entries)) }
    }
}

/// Returns whether a worker would take the entry for a statement of its director.
fn is_reserved(name: &str) -> bool {
    CREDENTIALS.contains(&name) || name.starts_with("rpcnet-")
}

#[cold]
fn log_dropped(name: &str) {
    static LOGGED: Mutex<Vec<String>> = Mutex::new(Vec::new());
    let mut logged = LOGGED.lock();
    if logged.len() < LOGGED_NAMES_MAX && logged.iter().all(|known| known != name) {
        logged.push(name.to_owned());
        drop(logged);
        let advice = match is_reserved(name) {
            true => "a director passes its callers' users to workers that have `trusted_directors`".to_owned(),
            false => {
                format!("if callers may choose its value, add the interceptor `PropagateMetadata::new([{name:?}])`")
            }
        };
        tracing::warn!("the metadata `{name}` is not passed on, although a caller has marked it: {advice}");
    }
}

/// The entries that would make a caller's credentials look like the director's.
const CREDENTIALS: [&str; 4] = ["authorization", "cookie", "proxy-authorization", "x-api-key"];

/// Callers choose the names, so the log gets only this many.
const LOGGED_NAMES_MAX: usize = 128;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RpcError;

    fn names(metadata: &Metadata) -> Vec<&str> {
        metadata.iter().map(|(name, _)| name).collect()
    }

    fn marked(names: &[&str]) -> Result<Metadata, RpcError> {
        let mut metadata = Metadata::new();
        names.iter().try_for_each(|name| metadata.insert_propagated(*name, "7"))?;
        Ok(metadata)
    }

    #[test]
    fn caller_chooses_only_the_trace_and_the_priority() -> Result<(), RpcError> {
        let request = marked(&["authorization", "baggage", "cookie", "tenant", "trace-user", "traceparent"])?;
        let mut request = request.merged(Metadata::from_priority(3));
        request.distrust_marks();
        assert_eq!(names(&Metadata::new().with_propagated(&request)), ["baggage", PRIORITY, "traceparent"]);
        assert_eq!(names(&request.for_worker()), ["tenant", "trace-user"]);
        Ok(())
    }

    #[test]
    fn named_worker_gets_the_entries_that_have_arrived_and_the_current_trace() -> Result<(), RpcError> {
        let mut arrived = marked(&["tenant", "traceparent"])?;
        arrived.distrust_marks();
        let mut intercepted = arrived.clone();
        intercepted.insert("db-password", "secret")?;
        intercepted.insert("tenant", "secret")?;
        intercepted.insert_propagated("traceparent", "8")?;
        let sent = intercepted.for_named_worker(&arrived).with_propagated(&intercepted);
        assert_eq!(names(&sent), ["tenant", "traceparent"]);
        assert_eq!((sent.text("tenant"), sent.text("traceparent")), (Some("7"), Some("8")));
        Ok(())
    }

    #[test]
    fn entry_that_does_not_fit_fails_the_call_unless_it_is_telemetry() -> Result<(), RpcError> {
        let mut full = Metadata::new();
        full.insert("own", vec![0; Metadata::MAX_BYTES - 10])?;
        let mut telemetry = marked(&["baggage", "traceparent", "tracestate"])?;
        telemetry.insert_telemetry("uber-trace-id".into(), "7".into());
        assert_eq!(full.clone().with_propagated(&telemetry), full);
        assert!(full.with_propagated(&marked(&["tenant"])?).encode_request().is_err());
        Ok(())
    }
}
