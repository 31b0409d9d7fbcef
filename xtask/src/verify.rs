//! Plans the runs of `cargo xtask verify` and `cargo xtask test`.

use std::process::Command;

use anyhow::{Result, ensure};
use clap::ValueEnum;

use crate::artifacts::Build;
use crate::node::add_ons;
use crate::requirements::{Machine, Requirement, print_forecast};
use crate::run::{cargo, concurrently, root, run, step};
use crate::runner::{self, Job, Memory, Plan, Shard, Weight};
use crate::rust_tests::{self, Marker, Mode, Sharing, Test};
use crate::{artifacts, checks, edges, envtest, faults, pins, release_run, soak, tidy};

/// The job that installs the add-on `laptop`.
const LAPTOP_PROGRAMS: &str = "laptop programs";

#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("long").multiple(true))]
pub(crate) struct Options {
    /// Run only the checks that need just Rust: format, tidy, edges, lints, unit and in-process tests
    #[arg(long, conflicts_with_all = ["soak", "release", "without"])]
    quick: bool,
    /// Skip the tests that need this, and do not install it. CI accepts these skips
    #[arg(long, value_name = "REQUIREMENT", value_delimiter = ',')]
    without: Vec<Requirement>,
    /// Run one of several equal parts of the tests, such as 2/4
    #[arg(long, value_name = "NUMBER/COUNT", conflicts_with_all = ["soak", "release"])]
    shard: Option<Shard>,
    /// Run the long tests instead, or the named parts of them. Jobs that have passed with the same inputs are left out
    #[arg(long, value_name = "PART", num_args = 0.., group = "long")]
    soak: Option<Vec<soak::Part>>,
    /// Like --soak, for the checks that depend on pins, packaging and outside programs
    #[arg(long, value_name = "PART", num_args = 0.., group = "long")]
    release: Option<Vec<release_run::Part>>,
    /// Run only the long jobs whose name contains this text; repeatable
    #[arg(long, value_name = "FILTER", requires = "long")]
    only: Vec<String>,
    /// Also run the long jobs that have passed, with new seeds
    #[arg(long, requires = "long")]
    again: bool,
}

/// Runs the checks that `options` select. Returns whether all of them passed.
pub(crate) fn verify(options: &Options) -> Result<bool> {
    if !options.quick {
        Build::Verify.select();
    }

    let mut machine = if options.quick { Machine::quick() } else { Machine::inspect(&options.without) };
    let is_long = options.soak.is_some() || options.release.is_some();
    let mut plan = if is_long { plan_long_run(options)? } else { plan_regular_run(options, &mut machine)? };

    plan.rejects_skips = !options.quick && std::env::var_os("CI").is_some_and(|value| value == "true");
    run_plan(plan, machine)
}

/// Runs the checks that take seconds, builds and installs everything, and plans the tests.
fn plan_regular_run(options: &Options, machine: &mut Machine) -> Result<Plan> {
    print_forecast(machine);
    step("format", || run(cargo().args(["fmt", "--all", "--check"])))?;
    step("tidy", tidy::check)?;
    step("edges", edges::check)?;
    step("pins", pins::check)?;

    let install = || install_regular_programs(machine);
    concurrently(|| step("test programs", install), || step("build", || artifacts::build().map(drop)))?;

    let mut plan = regular_plan(&Vec::from_iter(&build(&[])?), |_| true)?;
    rust_tests::shorten_external_mode(&mut plan);
    if let Some(shard) = options.shard {
        shard.narrow(&mut plan);
    }

    let needs_laptop = plan.jobs.iter().any(|job| add_ons::of_job(job) == add_ons::LAPTOP);
    if needs_laptop && machine.meets(Requirement::Kubelet) {
        install_laptop_beside_tests(&mut plan)?;
    }
    Ok(plan)
}

fn plan_long_run(options: &Options) -> Result<Plan> {
    let tests = build(&[])?;

    let mut jobs = Vec::new();
    for part in selected_parts(options.soak.as_deref()) {
        jobs.extend(soak::jobs(*part, &tests)?);
    }
    for part in selected_parts(options.release.as_deref()) {
        jobs.extend(release_run::jobs(*part, &tests)?);
    }
    if !options.only.is_empty() {
        jobs.retain(|job| options.only.iter().any(|text| job.name.contains(text)));
    }

    let memory = if options.again { Memory::Repeat } else { Memory::Resume };
    Ok(Plan { jobs, memory, ..Plan::default() })
}

/// A flag without values selects every part.
fn selected_parts<P: ValueEnum>(values: Option<&[P]>) -> &[P] {
    match values {
        None => &[],
        Some([]) => P::value_variants(),
        Some(parts) => parts,
    }
}

/// Runs the tests and checks of `verify` whose names contain one of `filters`. Returns whether all of them passed.
pub(crate) fn test(filters: &[String], quick: bool) -> Result<bool> {
    let is_selected = |name: &str| filters.iter().any(|filter| name.contains(filter));
    let tests = build(filters)?;
    let tests: Vec<&Test> = tests.iter().filter(|test| is_selected(&test.id())).collect();
    let mut plan = regular_plan(&tests, is_selected)?;
    rust_tests::shorten_external_mode(&mut plan);

    run_plan(plan, if quick { Machine::quick() } else { Machine::inspect(&[]) })
}

/// Runs the tests and guides of external mode on kube-apiserver. Returns whether all of them passed.
pub(crate) fn external() -> Result<bool> {
    let mut plan = regular_plan(&build(&[])?.iter().collect::<Vec<_>>(), |_| true)?;
    plan.jobs.retain(|job| job.name.ends_with(rust_tests::EXTERNAL));
    plan.skipped.clear();
    run_plan(plan, Machine::inspect(&[]))
}

/// Formats the code and updates generated files, with the build of `verify`.
pub(crate) fn fix() -> Result<()> {
    step("format", || run(cargo().args(["fmt", "--all"])))?;
    step("pins", pins::update_page)?;
    let tests = build(&[])?;
    step("CRDs and API references", || run(Command::new(artifacts::program("generate")?).current_dir(root())))?;
    step("other generated files", || {
        // With this variable, a test of a generated file writes it.
        let tests: Vec<&Test> = tests.iter().filter(|test| test.id().ends_with("_is_current")).collect();
        let mut jobs = rust_tests::jobs(&tests, &[Mode::Embedded]);
        ensure!(!jobs.is_empty(), "no test writes a generated file");
        jobs.iter_mut().try_for_each(|job| run(job.command.env("ALLOTMENT_UPDATE_GENERATED", "1")))
    })
}

/// Installs the programs of a regular run. Beside the Rust build, their downloads and links leave no core idle.
fn install_regular_programs(machine: &mut Machine) -> Result<()> {
    for requirement in Requirement::regular() {
        machine.install(&[requirement]);
    }
    if machine.meets(Requirement::Kubelet) {
        add_ons::install(add_ons::USED_BY_LAPTOP.as_ref())?;
    }
    Ok(())
}

/// Adds a job that installs the add-on `laptop`. The build keeps every core busy, but the tests leave time for it.
fn install_laptop_beside_tests(plan: &mut Plan) -> Result<()> {
    for job in &mut plan.jobs {
        // The lints would take half of that time, and so delay the tests that need the add-on.
        if job.weight == Weight::Background || add_ons::of_job(job) == add_ons::LAPTOP {
            job.after = Some(LAPTOP_PROGRAMS);
        }
    }
    let install = checks::task(LAPTOP_PROGRAMS, Weight::Background, &["check", "laptop-programs"])?;
    plan.jobs.push(install.needs(&[Requirement::Kubelet]));
    Ok(())
}

/// Builds and lists the tests.
fn build(filters: &[String]) -> Result<Vec<Test>> {
    let tests = rust_tests::list(artifacts::build_for(filters)?)?;
    tests.iter().try_for_each(check_marker)?;
    Ok(tests)
}

/// Fails if a test names a part that would never run it.
fn check_marker(test: &Test) -> Result<()> {
    let Some(Marker { run, part }) = test.part() else { return Ok(()) };
    let id = test.id();

    let known: &[&str] = if run == "soak" { &soak::TEST_PARTS } else { &release_run::TEST_PARTS };
    ensure!(known.contains(&part), "{id} must name one of the {run} parts {known:?}");
    ensure!(test.needs_node() == (part == "node"), "{id}: the soak part `node` is for the node's tests");
    ensure!(test.is_simulation() == (part == "simulation"), "{id}: the soak part `simulation` is for sim/suite");
    Ok(())
}

/// Plans `tests` and the selected checks.
fn regular_plan(tests: &[&Test], is_selected: impl Fn(&str) -> bool) -> Result<Plan> {
    let mut plan = Plan { jobs: checks::regular()?, ..Plan::default() };
    plan.jobs.retain(|job| is_selected(&job.name));
    let (mut on_node, mut others) = (Vec::new(), Vec::new());
    for test in tests.iter().copied() {
        if let Some(Marker { run, part }) = test.part() {
            plan.skipped.push((test.id(), format!("it belongs to the {run} run: `cargo xtask verify --{run} {part}`")));
        } else if test.needs_node() {
            on_node.push(test);
        } else {
            others.push(test);
        }
    }
    plan.jobs.extend(rust_tests::node_jobs(&on_node, Sharing::All, None)?);
    plan.jobs.extend(rust_tests::jobs(&others, &[Mode::Embedded, Mode::External]));
    Ok(plan)
}

/// Installs the programs of the jobs, which would otherwise race for them, and runs the jobs.
fn run_plan(mut plan: Plan, mut machine: Machine) -> Result<bool> {
    machine.prepare(&mut plan)?;
    for job in plan.jobs.iter().filter(|job| job.after != Some(LAPTOP_PROGRAMS)) {
        add_ons::install(add_ons::of_job(job))?;
    }
    for suite in [envtest::SUITE, faults::SUITE] {
        // The task of a Go suite has the suite's name.
        let runs_suite = |job: &Job| job.command.get_args().next().is_some_and(|task| task == suite.0);
        if plan.jobs.iter().any(runs_suite) {
            suite.build()?;
        }
    }
    runner::run(plan)
}
