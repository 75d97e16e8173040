//! The status of an admin endpoint, as tables.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::output::cell;

/// The status of a program. Its JSON is that of the endpoint.
#[derive(Serialize)]
#[serde(transparent)]
pub(crate) struct Report {
    json: Value,
    #[serde(skip)]
    program: Program,
}

#[derive(Deserialize)]
struct Program {
    ready: bool,
    reasons: Vec<Reason>,
    servers: Vec<Server>,
    outgoing: Vec<Outgoing>,
}

#[derive(Deserialize)]
struct Reason {
    component: String,
    reason: String,
}

#[derive(Deserialize)]
struct Server {
    address: String,
    calls: u64,
    connections: u64,
    methods: Vec<Method>,
    clients: Vec<Client>,
}

#[derive(Deserialize)]
struct Method {
    name: String,
    calls: u64,
    oldest_seconds: Option<f64>,
    overdue_seconds: Option<f64>,
    needs_slots: bool,
    waiting: BTreeMap<String, u64>,
    errors: Vec<Failures>,
}

#[derive(Deserialize)]
struct Failures {
    kind: String,
    class: Option<String>,
    count: u64,
    age_seconds: f64,
    dependency: Option<String>,
}

#[derive(Deserialize)]
struct Client {
    address: String,
    carrier: String,
    name: Option<String>,
    calls: u64,
    recent_calls: u64,
    recent_request_bytes: u64,
    recent_response_bytes: u64,
    round_trip_seconds: Option<f64>,
}

#[derive(Deserialize)]
struct Outgoing {
    target: String,
    state: String,
    last_error: Option<LastError>,
}

#[derive(Deserialize)]
struct LastError {
    message: String,
    age_seconds: f64,
}

impl Report {
    pub(super) fn parse(body: &[u8]) -> serde_json::Result<Self> {
        let json: Value = serde_json::from_slice(body)?;
        Ok(Self { program: Program::deserialize(&json)?, json })
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Program { ready, reasons, servers, outgoing } = &self.program;
        f.write_str(if *ready { "ready" } else { "not ready" })?;
        for Reason { component, reason } in reasons {
            write!(f, "\n  {}: {}", cell(component), cell(reason))?;
        }
        servers.iter().try_for_each(|server| server.fmt(f))?;
        let row = |Outgoing { target, state, last_error }: &Outgoing| {
            let error = last_error.as_ref().map(|error| format!("{} ago: {}", time(error.age_seconds), error.message));
            [target.clone(), state.clone(), error.unwrap_or_default()]
        };
        table(f, ["OUTGOING", "STATE", "LAST ERROR"], outgoing.iter().map(row))
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "\n\nserver {}: {} calls in flight, {} connections",
            cell(&self.address),
            self.calls,
            self.connections
        )?;
        let calls = self.methods.iter().filter(|method| method.calls > 0).map(|method| {
            let waiting = method.waiting.iter().map(|(reason, calls)| format!("{reason} ({calls})"));
            let [oldest, overdue] = [method.oldest_seconds, method.overdue_seconds].map(|age| optional(age.map(time)));
            [method.name.clone(), method.calls.to_string(), oldest, overdue, Vec::from_iter(waiting).join(", ")]
        });
        table(f, ["METHOD", "IN FLIGHT", "OLDEST", "OVERDUE", "WAITING FOR"], calls)?;
        let wasteful = self.methods.iter().filter(|method| method.needs_slots);
        let advice = || "add slots: its handlers wait until it is too late".to_owned();
        table(f, ["METHOD", "ADVICE"], wasteful.map(|method| [method.name.clone(), advice()]))?;
        let errors = self.methods.iter().flat_map(|method| {
            method.errors.iter().map(|error| {
                let kind = error.class.as_ref().unwrap_or(&error.kind).clone();
                let last = format!("{} ago", time(error.age_seconds));
                [method.name.clone(), kind, error.count.to_string(), last, error.dependency.clone().unwrap_or_default()]
            })
        });
        table(f, ["METHOD", "ERROR", "COUNT", "LAST", "DEPENDENCY"], errors)?;
        let clients = self.clients.iter().take(CLIENTS_SHOWN).map(|client| {
            let recent = [client.recent_calls, client.recent_request_bytes, client.recent_response_bytes];
            let [calls, received, sent] = recent.map(|count| count.to_string());
            let round_trip = optional(client.round_trip_seconds.map(time));
            let name = client.name.clone().unwrap_or_default();
            [
                client.address.clone(),
                client.carrier.clone(),
                client.calls.to_string(),
                calls,
                received,
                sent,
                round_trip,
                name,
            ]
        });
        table(
            f,
            ["CLIENT", "TRANSPORT", "IN FLIGHT", "CALLS/10s", "BYTES IN", "BYTES OUT", "ROUND TRIP", "NAME"],
            clients,
        )
    }
}

/// Writes a table after an empty line, unless it has no rows.
fn table<const N: usize>(
    f: &mut fmt::Formatter<'_>,
    head: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> fmt::Result {
    let mut rows: Vec<_> = rows.map(|row| row.map(|text| cell(&text))).collect();
    if rows.is_empty() {
        return Ok(());
    }
    rows.insert(0, head.map(str::to_owned));
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0).min(WIDTH_MAX);
    let widths: [usize; N] = std::array::from_fn(width);
    writeln!(f)?;
    for row in &rows {
        let line: String = row.iter().zip(widths).map(|(text, width)| format!("{text:width$}  ")).collect();
        write!(f, "\n{}", line.trim_end())?;
    }
    Ok(())
}

fn time(seconds: f64) -> String {
    if seconds < 1.0 { format!("{:.1}ms", seconds * 1e3) } else { format!("{seconds:.0}s") }
}

fn optional(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// The JSON has more clients.
const CLIENTS_SHOWN: usize = 20;

/// A longer text does not widen the other rows of its column.
const WIDTH_MAX: usize = 80;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_an_endpoint_forges_no_row() {
        let client = r#"{"address": "10.0.0.1:1", "carrier": "tcp", "name": "a\nready", "calls": 2,
            "recent_calls": 3, "recent_request_bytes": 4, "recent_response_bytes": 5}"#;
        let server = format!(
            r#"{{"address": "[::]:7443", "calls": 2, "connections": 1, "methods": [], "clients": [{client}]}}"#
        );
        let status = format!(r#"{{"ready": true, "reasons": [], "outgoing": [], "servers": [{server}]}}"#);
        let text = Report::parse(status.as_bytes()).expect("valid").to_string();
        let row = Vec::from_iter(text.lines().last().expect("a row").split_whitespace());
        assert_eq!(row, ["10.0.0.1:1", "tcp", "2", "3", "4", "5", "-", r"a\nready"]);
    }
}
