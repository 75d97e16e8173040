//! Draws charts of the comparison.

mod bars;

use std::path::Path;

use anyhow::{Context, Result};

use self::bars::{Bar, Group, Panel};
use super::links::Waits;
use super::measure::{Measured, Outcome};
use super::overload::Goodput;
use super::plan::{Cell, Section};
use super::report::{large, records, size};
use super::stats::{Merit, Spread, calls_per_second, calls_per_server_cpu_second, spread};
use crate::cli::Work;

/// Writes an overview, a chart for typed messages and opaque bytes, and one for streams and large messages.
pub(super) fn write(folder: &Path, outcomes: &[Outcome]) -> Result<()> {
    std::fs::create_dir_all(folder).with_context(|| format!("making {}", folder.display()))?;
    let large = [streams(outcomes), large_messages(outcomes)].into_iter().flatten().collect();
    let unary: Vec<_> = typed(outcomes).chain(grid(outcomes)).collect();
    for (name, panels) in [("overview.svg", overview(outcomes)), ("unary.svg", unary), ("streams.svg", large)] {
        let path = folder.join(name);
        // Keeps the existing charts of parts that were not measured.
        if !panels.is_empty() {
            bars::draw(&path, &panels).with_context(|| format!("drawing {}", path.display()))?;
        }
    }
    Ok(())
}

/// Writes the chart of the emulated links.
pub(super) fn write_links(folder: &Path, rows: &[Waits]) -> Result<()> {
    std::fs::create_dir_all(folder).with_context(|| format!("making {}", folder.display()))?;
    let panel = |row: &Waits| {
        let bars =
            row.by_system.iter().map(|(label, value)| Bar { label: (*label).to_owned(), value: *value }).collect();
        let groups = vec![Group { label: format!("{}, in ms; lower is better", row.task), bars }];
        Panel { title: row.link.to_string(), groups }
    };
    let path = folder.join("links.svg");
    bars::draw(&path, &Vec::from_iter(rows.iter().map(panel))).with_context(|| format!("drawing {}", path.display()))
}

/// Writes the chart of the overloads, with a group for each load. All panels have the same scale.
pub(super) fn write_overload(folder: &Path, results: &[Goodput]) -> Result<()> {
    std::fs::create_dir_all(folder).with_context(|| format!("making {}", folder.display()))?;
    let bar = |result: &Goodput| Bar { label: result.contender.to_owned(), value: Spread::of(&[result.share]) };
    let group = |results: &[Goodput]| Group {
        label: format!("at load {}", results[0].load),
        bars: results.iter().map(bar).collect(),
    };
    let panel = |results: &[Goodput]| Panel {
        title: format!("{}: successful / capacity", results[0].title),
        groups: results.chunk_by(|a, b| a.load == b.load).map(group).collect(),
    };
    let panels = Vec::from_iter(results.chunk_by(|a, b| a.title == b.title).map(panel));
    let top = results.iter().map(|result| result.share).fold(1.0, f64::max);
    let path = folder.join("overload.svg");
    bars::draw_up_to(&path, &panels, top).with_context(|| format!("drawing {}", path.display()))
}

/// Returns the ordinary service and the tokens beside rpcnet's best case, if all of them were measured.
fn overview(outcomes: &[Outcome]) -> Vec<Panel> {
    let panel = |title: &str, label: &str, is_wanted: &dyn Fn(&Cell) -> bool| {
        let outcome = outcomes.iter().find(|outcome| is_wanted(&outcome.contenders[0].cell))?;
        let groups = vec![group_by(label.to_owned(), outcome, calls_per_server_cpu_second, |_| 1e-3)];
        Some(Panel { title: title.to_owned(), groups })
    };
    let is = |name| move |cell: &Cell| cell.scenario.is_some_and(|scenario| scenario.name == name);
    let is_best_case = |cell: &Cell| (cell.work, cell.payload_bytes, cell.in_flight) == (Work::Echo, 64, 64);
    let calls = "thousand calls per CPU second";
    let items = "thousand items per CPU second";
    let panels = [
        panel("100 clients, handler queries Redis", calls, &is("redis-paced")),
        panel("Best case: echo, 64 calls in flight", calls, &is_best_case),
        panel("Tokens, 200 clients with a stream each", items, &is("tokens-200x1")),
        panel("Tokens, 100 streams per connection", items, &is("tokens-8x100")),
    ];
    panels.into_iter().collect::<Option<_>>().unwrap_or_default()
}

/// Returns a panel for each typed message.
fn typed(outcomes: &[Outcome]) -> impl Iterator<Item = Panel> {
    of_section(outcomes, Section::Records).map(|outcome| {
        let cell = &outcome.contenders[0].cell;
        let unit = if cell.work == Work::Ticks { "items" } else { "calls" };
        let groups = vec![group(String::new(), outcome, |_| 1e-3)];
        Panel { title: format!("{}, thousand {unit}/s", records(cell)), groups }
    })
}

/// Returns a panel for each payload size, with a group for each number of calls in flight.
fn grid(outcomes: &[Outcome]) -> Vec<Panel> {
    let mut panels: Vec<Panel> = Vec::new();
    for outcome in of_section(outcomes, Section::Grid) {
        let cell = &outcome.contenders[0].cell;
        let group = group(format!("{} in flight", cell.in_flight), outcome, |_| 1e-3);
        let title = format!("Echo of {}, thousand calls/s", size(cell.payload_bytes));
        match panels.last_mut() {
            Some(panel) if panel.title == title => panel.groups.push(group),
            _ => panels.push(Panel { title, groups: vec![group] }),
        }
    }
    panels
}

fn streams(outcomes: &[Outcome]) -> Option<Panel> {
    let outcome = of_section(outcomes, Section::Stream).next()?;
    let payload = size(outcome.contenders[0].cell.payload_bytes);
    let group = group("server to client".to_owned(), outcome, |_| 1e-3);
    Some(Panel { title: format!("One stream of {payload} items, thousand items/s"), groups: vec![group] })
}

fn large_messages(outcomes: &[Outcome]) -> Option<Panel> {
    let first = &of_section(outcomes, Section::Large).next()?.contenders[0].cell;
    let title = format!("{} messages, {} in flight, MB/s", size(first.payload_bytes), first.in_flight);
    let megabytes = |measured: &Measured| measured.cell.payload_bytes_per_call() / 1e6;
    let group = |outcome: &Outcome| group(large(outcome.contenders[0].cell.work).to_owned(), outcome, megabytes);
    Some(Panel { title, groups: of_section(outcomes, Section::Large).map(group).collect() })
}

fn of_section(outcomes: &[Outcome], section: Section) -> impl Iterator<Item = &Outcome> {
    outcomes.iter().filter(move |outcome| outcome.section == section)
}

/// Returns a group with one bar for each framework of a comparison. `unit` returns the factor that converts calls per
/// second to the unit of the chart.
fn group(label: String, outcome: &Outcome, unit: impl Fn(&Measured) -> f64) -> Group {
    group_by(label, outcome, calls_per_second, unit)
}

fn group_by(label: String, outcome: &Outcome, merit: Merit, unit: impl Fn(&Measured) -> f64) -> Group {
    let is_framework = |measured: &&Measured| measured.cell.system.is_framework();
    let bar = |measured: &Measured| {
        let (unit, Spread { median, min, max }) = (unit(measured), spread(measured, merit));
        Bar { label: measured.cell.name(), value: Spread { median: median * unit, min: min * unit, max: max * unit } }
    };
    Group { label, bars: outcome.contenders.iter().filter(is_framework).map(bar).collect() }
}
