//! Benchmarks that check performance bounds.
//!
//! Most bounds are ratios of two measurements from the same run, so that they also hold on a slow or busy machine. A
//! label of the form `a : b` names the two measurements. The exit status is 1 if a bound is violated.

mod alerts;
mod archive;
mod cluster;
mod codec;
mod crowd;
mod digest;
mod direct;
mod equal_sites;
mod fleet;
mod hidden_joins;
mod host;
mod link;
mod node;
mod office;
mod recovery;
mod room;
mod scale;
mod server;
mod site;
mod splice;
mod streams;
mod time;

use std::process::ExitCode;

use anyhow::{Result, bail};

/// The node's allocator, for the benchmarks that call its crates directly.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// The fraction by which a ratio may miss a [`Limit::Target`].
const TARGET_TOLERANCE: f64 = 0.2;

/// One measured ratio and its limit.
pub struct Bound {
    /// A description of the compared measurements.
    pub label: &'static str,
    /// The measured ratio, or an absolute value with [`Limit::Informational`].
    pub ratio: f64,
    /// The range in which the ratio must lie.
    pub limit: Limit,
    /// The underlying measurements, formatted for the report.
    pub figures: String,
}

/// The limit on a ratio.
#[derive(Clone, Copy)]
pub enum Limit {
    /// An inclusive upper bound.
    AtMost(f64),
    /// An inclusive lower bound.
    AtLeast(f64),
    /// A lower bound that profiling has not reached. A miss is reported, and fails the run beyond [`TARGET_TOLERANCE`].
    Target(f64),
    /// The same for an upper bound.
    UpperTarget(f64),
    /// No limit. The value depends on the machine and its load, and is only reported.
    Informational,
}

impl Bound {
    fn holds(&self) -> bool {
        match self.limit {
            Limit::AtMost(limit) => self.ratio <= limit,
            Limit::AtLeast(limit) => self.ratio >= limit,
            Limit::Target(target) => self.ratio >= target * (1.0 - TARGET_TOLERANCE),
            Limit::UpperTarget(target) => self.ratio <= target * (1.0 + TARGET_TOLERANCE),
            Limit::Informational => true,
        }
    }

    fn verdict(&self) -> &'static str {
        match self.limit {
            _ if !self.holds() => "FAILED",
            Limit::Target(target) if self.ratio < target => "missed",
            Limit::UpperTarget(target) if self.ratio > target => "missed",
            Limit::Informational => "info",
            _ => "ok",
        }
    }
}

fn summary(bounds: &[Bound]) -> String {
    let count = |verdict| bounds.iter().filter(|bound| bound.verdict() == verdict).count();
    format!("{} passed, {} missed, {} failed", count("ok"), count("missed"), count("FAILED"))
}

fn main() -> ExitCode {
    match measure() {
        Ok(bounds) => {
            for bound in &bounds {
                let (sign, limit) = match bound.limit {
                    Limit::AtMost(limit) | Limit::UpperTarget(limit) => ("<=", limit),
                    Limit::AtLeast(limit) | Limit::Target(limit) => (">=", limit),
                    Limit::Informational => {
                        println!("info   {:<58} {:>7.0} {:8} {}", bound.label, bound.ratio, "", bound.figures);
                        continue;
                    }
                };
                let verdict = bound.verdict();
                println!("{verdict:<6} {:<58} {:>7.3} {sign} {limit:<5} {}", bound.label, bound.ratio, bound.figures);
            }
            println!("{}", summary(&bounds));
            if bounds.iter().all(Bound::holds) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the benchmarks named on the command line. Without arguments, runs all except [`alerts`], [`archive`],
/// [`fleet`], [`office`], [`recovery`], [`scale`], and those of [`equal_sites`] and [`link`], which need root.
fn measure() -> Result<Vec<Bound>> {
    let names: Vec<String> = std::env::args().skip(1).collect();
    let mut known =
        vec!["codec", "room", "splice", "node", "hidden-joins", "cluster", "streams", "host", "crowd", "large-crowd"];
    known.extend(alerts::NAMES);
    known.extend(archive::NAMES);
    known.extend(direct::NAMES);
    known.extend(direct::SEARCH_NAMES);
    known.extend(direct::PRESENT_NAMES);
    known.extend(direct::UPLOAD_NAMES);
    known.extend(equal_sites::NAMES);
    known.extend(link::names());
    known.extend(scale::NAMES);
    known.extend(["fleet", "office", "recovery", fleet::status::NAME]);
    if let Some(unknown) = names.iter().find(|name| !known.contains(&name.as_str())) {
        bail!("unknown benchmark {unknown}: choose from {}, or pass no arguments", known.join(", "));
    }
    let wanted = |name: &str| names.is_empty() || names.iter().any(|wanted| wanted == name);
    let mut bounds = Vec::new();
    if wanted("codec") {
        bounds.push(codec::against_rxml());
    }
    if wanted("room") {
        bounds.extend(room::bounds());
    }
    if wanted("splice") {
        bounds.push(splice::against_memcpy());
    }
    if wanted("node") {
        bounds.extend(node::bounds()?);
    }
    if wanted("hidden-joins") {
        bounds.extend(hidden_joins::bounds()?);
    }
    if wanted("cluster") {
        bounds.extend(cluster::bounds()?);
    }
    if wanted("streams") {
        bounds.extend(streams::bounds()?);
    }
    if wanted("host") {
        bounds.extend(host::bounds()?);
    }
    for (name, size) in [("crowd", crowd::SMALL), ("large-crowd", crowd::LARGE)] {
        if wanted(name) {
            bounds.extend(crowd::bounds(size)?);
        }
    }
    bounds.extend(direct::bounds(&wanted)?);
    bounds.extend(alerts::bounds(&names)?);
    bounds.extend(archive::bounds(&names)?);
    bounds.extend(equal_sites::bounds(&names)?);
    bounds.extend(link::bounds(&names)?);
    bounds.extend(scale::bounds(&names)?);
    if names.iter().any(|name| name == "link" || name == fleet::status::NAME) {
        bounds.push(fleet::status::bound()?);
    }
    if names.iter().any(|name| name == "fleet") {
        bounds.extend(fleet::bounds()?);
    }
    if names.iter().any(|name| name == "office") {
        bounds.extend(office::bounds()?);
    }
    if names.iter().any(|name| name == "recovery") {
        bounds.extend(recovery::bounds()?);
    }
    Ok(bounds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_does_not_count_a_missed_target_as_passed() {
        for targets in [[1.0, 1.1, 2.0].map(Limit::Target), [1.0, 0.9, 0.5].map(Limit::UpperTarget)] {
            let limits = targets.into_iter().chain([Limit::Informational]);
            let bounds = limits.map(|limit| Bound { label: "", ratio: 1.0, limit, figures: String::new() });
            assert_eq!(summary(&bounds.collect::<Vec<_>>()), "1 passed, 1 missed, 1 failed");
        }
    }
}
