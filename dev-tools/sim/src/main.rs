//! Runs the simulation outside the test harness, so that a release build can check thousands of seeds.

use std::panic::catch_unwind;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use allotment_sim::{
    Bug, Case, LifecycleBug, Outcome, Script, Sweep, SyncerBug, simulate, simulate_catalog, simulate_chain,
    simulate_lifecycle, simulate_placement, simulate_virtual,
};
use clap::{Args, Parser, ValueEnum};

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Runs the deterministic simulation of the platform
#[derive(Parser)]
enum Command {
    /// Print the trace and the violations of one seed
    Trace {
        scenario: Scenario,
        seed: u64,
        /// A bug to inject, such as LostUpdate
        bug: Option<String>,
    },
    /// Run a range of seeds, and print the violations of those that fail
    Check {
        scenario: Scenario,
        first: u64,
        last: u64,
        /// The distance between two seeds
        #[arg(long, default_value = "1")]
        step: std::num::NonZeroUsize,
        /// Do not search for the shortest script of the first failing seed of the life cycle
        #[arg(long)]
        no_shorten: bool,
    },
    /// Run one seed after another until a limit, and stop at the first that fails
    Search {
        scenario: Scenario,
        #[arg(long, default_value = "1")]
        first: u64,
        /// The number of seeds to leave out at the start, because other searches check them
        #[arg(long, default_value = "0")]
        skip: u64,
        #[command(flatten)]
        limit: Limit,
    },
    /// Print the trace and the violations of a short script of the life cycle
    Case {
        /// Such as MoveBack
        name: String,
        /// A bug to inject, such as QuotaIgnored
        bug: Option<String>,
    },
    /// Repeat an operation, with a crash after each of its writes
    Sweep {
        /// Such as Move
        name: String,
        /// The distance between two crashes, in writes
        #[arg(long, default_value = "1")]
        step: std::num::NonZeroUsize,
    },
}

/// The end of a search.
#[derive(Clone, Copy, Args)]
#[group(required = true, multiple = false)]
struct Limit {
    /// The time after which no further seed starts
    #[arg(long)]
    seconds: Option<u64>,
    /// The number of seeds to check
    #[arg(long)]
    seeds: Option<u64>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Scenario {
    Requests,
    Catalog,
    Placement,
    Chain,
    Virtual,
    Lifecycle,
    Volumes,
    Visits,
}

fn main() -> ExitCode {
    let result = match Command::parse() {
        Command::Trace { scenario, seed, bug } => trace(scenario, seed, bug.as_deref()),
        Command::Check { scenario, first, last, step, no_shorten } => {
            check(scenario, (first..=last).step_by(step.get()).collect(), !no_shorten)
        }
        Command::Search { scenario, first, skip, limit } => search(scenario, first + skip, limit),
        Command::Case { name, bug } => case(&name, bug.as_deref()),
        Command::Sweep { name, step } => sweep(&name, step.get()),
    };
    result.map_or_else(
        |message| {
            eprintln!("{message}");
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}

fn trace(scenario: Scenario, seed: u64, bug: Option<&str>) -> Result<(), String> {
    print(&scenario.run(seed, bug)?)
}

fn case(name: &str, bug: Option<&str>) -> Result<(), String> {
    let case = find(&Case::ALL, name)?;
    print(&simulate_lifecycle(&case.script(), find_bug(&LifecycleBug::ALL, bug)?))
}

fn sweep(name: &str, distance: usize) -> Result<(), String> {
    let crashes = find(&Sweep::ALL, name)?.check(distance)?;
    println!("the invariants hold for {crashes} crashes");
    Ok(())
}

fn print(outcome: &Outcome) -> Result<(), String> {
    outcome.trace.lines.iter().for_each(|line| println!("{line}"));
    verdict(outcome)
}

/// Prints the shortest script that still fails.
fn print_shortest(script: Script) {
    let run = |script: &Script| verdict(&simulate_lifecycle(script, None));
    let shortest = script.shorten(|script| run(script).is_err());
    eprintln!("the shortest failing script that was found is {shortest}\n{}", run(&shortest).err().unwrap_or_default());
}

/// Runs a seed, and prints its violations.
fn passes(scenario: Scenario, seed: u64) -> bool {
    let result = catch_unwind(|| verdict(&scenario.run(seed, None)?));
    let result = result.unwrap_or_else(|_| Err("the simulation panicked".to_owned()));
    result.inspect_err(|message| eprintln!("seed {seed}: {message}")).is_ok()
}

fn search(scenario: Scenario, first: u64, limit: Limit) -> Result<(), String> {
    let started = Instant::now();
    let mut seed = first;
    loop {
        if !passes(scenario, seed) {
            return Err(format!(
                "seed {seed} failed; reproduce it with the command `trace`, or shorten it with `check`"
            ));
        }

        let is_out_of_time = limit.seconds.is_some_and(|seconds| started.elapsed() >= Duration::from_secs(seconds));
        let has_enough_seeds = limit.seeds.is_some_and(|seeds| seed + 1 >= first + seeds);
        if is_out_of_time || has_enough_seeds {
            println!("the invariants hold for the seeds {first} to {seed}");
            return Ok(());
        }
        seed += 1;
    }
}

fn check(scenario: Scenario, seeds: Vec<u64>, shortens: bool) -> Result<(), String> {
    let failed: Vec<u64> = seeds.iter().copied().filter(|seed| !passes(scenario, *seed)).collect();
    if seeds.is_empty() {
        return Err("the range has no seeds; the first must not exceed the last".to_owned());
    }
    if let Some(first) = failed.first() {
        match scenario.script(*first) {
            Some(script) if shortens => print_shortest(script),
            _ => failed.iter().filter_map(|seed| scenario.script(*seed)).for_each(|script| eprintln!("{script}")),
        }
        return Err(format!("seeds {failed:?} failed; reproduce one with the command `trace`"));
    }
    println!("the invariants hold for {} seeds", seeds.len());
    Ok(())
}

fn verdict(outcome: &Outcome) -> Result<(), String> {
    if outcome.violations.is_empty() { Ok(()) } else { Err(outcome.violations.join("\n")) }
}

impl Scenario {
    fn run(self, seed: u64, bug: Option<&str>) -> Result<Outcome, String> {
        let platform_bug = || find_bug(&Bug::ALL, bug);
        Ok(match self {
            Scenario::Requests => simulate(seed, platform_bug()?),
            Scenario::Catalog => simulate_catalog(seed, platform_bug()?),
            Scenario::Placement => simulate_placement(seed, platform_bug()?),
            Scenario::Chain => simulate_chain(seed, platform_bug()?),
            Scenario::Virtual => simulate_virtual(seed, find_bug(&SyncerBug::ALL, bug)?),
            Scenario::Lifecycle => simulate_lifecycle(&Script::of_seed(seed), find_bug(&LifecycleBug::ALL, bug)?),
            Scenario::Volumes => simulate_lifecycle(&Script::with_volumes(seed), find_bug(&LifecycleBug::ALL, bug)?),
            Scenario::Visits => simulate_lifecycle(&Script::with_visits(seed), find_bug(&LifecycleBug::ALL, bug)?),
        })
    }

    fn script(self, seed: u64) -> Option<Script> {
        match self {
            Scenario::Lifecycle => Some(Script::of_seed(seed)),
            Scenario::Volumes => Some(Script::with_volumes(seed)),
            Scenario::Visits => Some(Script::with_visits(seed)),
            _ => None,
        }
    }
}

fn find_bug<B: Copy + std::fmt::Debug>(bugs: &[B], name: Option<&str>) -> Result<Option<B>, String> {
    name.map(|name| find(bugs, name)).transpose()
}

fn find<T: Copy + std::fmt::Debug>(all: &[T], name: &str) -> Result<T, String> {
    let found = all.iter().find(|it| format!("{it:?}") == name);
    found.copied().ok_or_else(|| format!("unknown name {name}; use one of {all:?}"))
}
