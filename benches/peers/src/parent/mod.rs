//! The parent process, which plans and runs the measurements and prints the results.

mod bench;
mod children;
mod idle;
mod json;
mod link;
mod links;
mod locks;
mod measure;
mod network;
mod overload;
mod plan;
mod plot;
mod quota;
mod redis;
mod report;
mod scenarios;
mod serial;
mod stats;
mod transfers;

use anyhow::{Context, Result, ensure};

use crate::cli::{Options, Part};
use bench::Bench;
use plan::{Plan, Section};
pub(crate) use stats::median;

/// Runs the comparison or the scaling measurements, and prints the results.
pub(crate) fn run(options: &Options) -> Result<()> {
    ensure!(!cfg!(debug_assertions), "build with --release: results of a debug build are meaningless");
    if options.codecs {
        return crate::codecs::run();
    }
    let started = std::time::Instant::now();
    let plan = Plan::of(options);
    if options.serial {
        return serial::run(options, plan.arrangement, &Bench::new(options, &plan)?);
    }
    if let Some(routes) = &options.overload {
        return overload::run(options, routes, plan.arrangement, Bench::new(options, &plan)?);
    }
    if options.links {
        return links::run(options, plan.arrangement, Bench::new(options, &plan)?);
    }
    report::opening(options, &plan);

    let bench = Bench::new(options, &plan)?;
    let outcomes = measure::run(&plan, &bench)?;
    let weighs = !options.growth && options.baseline.is_none() && options.parts.contains(&Part::Idle);
    let idle = if weighs { idle::run(options, &bench)? } else { Vec::new() };
    bench.clear();

    for section in Section::ALL {
        report::section(section, &outcomes);
    }
    report::idle(&idle);
    println!("Took {:.0} s.", started.elapsed().as_secs_f64());
    if let Some(folder) = &options.plot {
        plot::write(folder, &outcomes)?;
    }
    if let Some(path) = &options.json {
        let file = std::fs::File::create(path).with_context(|| format!("creating {}", path.display()))?;
        serde_json::to_writer_pretty(file, &json::rows(&outcomes, &idle))
            .with_context(|| format!("writing {}", path.display()))?;
    }
    Ok(())
}
