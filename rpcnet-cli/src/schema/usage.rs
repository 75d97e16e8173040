//! `rpcnet schema usage`, which shows how often each method was called.

use std::{collections::BTreeSet, error::Error, fmt};

use rpcnet::reflection::{CallerSchema, MethodUsage};
use serde::Serialize;

use crate::{
    connection::{self, ConnectionArgs},
    describe::reflection,
};

/// Show which methods are in use, and whether callers use the same version of each method as the server
///
/// The server counts the calls since it was started. Check all servers of a cluster before you remove a method. The
/// server needs the reflection service, which `ServerBuilder::reflection` adds.
///
/// A caller's version is `unknown` if the client uses JSON, makes only raw calls, lacks the feature `reflection`, or
/// has not yet sent its description of the service. The server remembers 6 other versions of a service, of up to 64 KiB
/// each. If one connection uses several versions, its calls may be counted for any of these versions.
#[derive(Debug, clap::Args)]
pub(super) struct Usage {
    #[command(flatten)]
    connection: ConnectionArgs,

    /// Service, or method of a service [default: all services]
    #[arg(value_name = "SERVICE[.METHOD]")]
    name: Option<String>,
}

/// The output of `rpcnet schema usage`: how often each selected method was called.
#[derive(Debug, Serialize)]
pub(super) struct Calls {
    uptime_seconds: u64,
    methods: Vec<MethodUsage>,
}

impl Usage {
    pub(super) async fn run(self) -> Result<Calls, Box<dyn Error>> {
        let connection = self.connection.connect().await?;
        let usage = reflection(&connection).usage_by_caller_schema().await.map_err(|error| {
            let advice = "the server does not count calls: add `ServerBuilder::reflection`, or update rpcnet";
            connection::explain(error, advice)
        })?;
        let is_selected = |method: &str| match &self.name {
            Some(name) => {
                method.strip_prefix(name.as_str()).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
            }
            None => !method.starts_with("rpcnet."),
        };
        let mut methods = usage.methods;
        methods.retain(|usage| is_selected(&usage.method));
        if let (Some(name), true) = (self.name, methods.is_empty()) {
            return Err(format!("the server has no service or method `{name}`").into());
        }
        Ok(Calls { uptime_seconds: usage.uptime_seconds, methods })
    }
}

impl fmt::Display for Calls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.methods.iter().map(|usage| usage.method.len()).max().unwrap_or_default().max(6);
        write!(f, "calls since the server was started {} ago\n\n", age(self.uptime_seconds))?;
        write!(f, "{:width$}  {:>12}  {:9}  last call", "method", "calls", "schema")?;
        let called: BTreeSet<_> = self.methods.iter().filter(|row| row.calls > 0).map(|row| &row.method).collect();
        // "never" would invite the removal of a method that only callers of another version use.
        let rows = self.methods.iter().filter(|row| row.calls > 0 || !called.contains(&row.method));
        for MethodUsage { method, calls, schema, last_call_seconds_ago, .. } in rows {
            let last = last_call_seconds_ago.map_or_else(|| "never".to_owned(), |seconds| age(seconds) + " ago");
            let schema = if *calls == 0 && *schema == CallerSchema::Matches { "" } else { schema.as_str() };
            write!(f, "\n{:width$}  {calls:12}  {schema:9}  {last}", crate::output::cell(method))?;
        }
        Ok(())
    }
}

/// Formats a time in the largest unit that fits into it at least twice: 119 seconds are `119s`, and 120 seconds are
/// `2m`.
fn age(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7_200 => format!("{}m", seconds / 60),
        7_200..172_800 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_method_without_any_call_was_never_called() -> Result<(), serde_json::Error> {
        let row = |method, calls, schema, last: Option<u64>| serde_json::json!({"method": method, "calls": calls, "schema": schema, "last_call_seconds_ago": last});
        let matches = serde_json::to_value(CallerSchema::Matches)?;
        let unknown = serde_json::to_value(CallerSchema::Unknown)?;
        let rows =
            [row("A.used", 0, &matches, None), row("A.used", 1, &unknown, Some(3)), row("A.idle", 0, &matches, None)];
        let table =
            Calls { uptime_seconds: 9, methods: serde_json::from_value(rows.into_iter().collect())? }.to_string();
        let never: Vec<_> = table.lines().filter(|line| line.ends_with("never")).collect();
        assert!(never.len() == 1 && never[0].starts_with("A.idle"), "{table}");
        Ok(())
    }

    #[test]
    fn ages_use_the_largest_unit_that_fits_at_least_twice() {
        assert_eq!([0, 119, 120, 7_199, 7_200, 172_800].map(age), ["0s", "119s", "2m", "119m", "2h", "2d"]);
    }
}
