//! Plans the runs of `cargo xtask verify` and `cargo xtask test`.

use std::process::Command;

use anyhow::{Result, ensure};
use clap::ValueEnum as _;

use crate::run::{cargo, concurrently, root, run, step};
use crate::runner::{self, Plan};
use crate::rust_tests::{self, Mode, Programs, Test};
use crate::soak::{self, Part};
use crate::{artifacts, assets, checks, conformance, console, edges, envtest, faults, node, tidy};

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Run only the checks that need just Rust: format, tidy, edges, lints, unit and in-process tests
    #[arg(long, conflicts_with_all = ["soak", "release"])]
    pub(crate) quick: bool,
    /// Also run the soak tests, or run only the named parts of them
    #[arg(long, value_name = "PART", num_args = 0..)]
    soak: Option<Vec<Part>>,
    /// Also run rustdoc, install from the packages, and compare the public API with the last release
    #[arg(long)]
    release: bool,
}

/// Runs the checks that `options` select. Returns whether all of them passed.
pub(crate) fn verify(options: &Options) -> Result<bool> {
    let (has_regular_tests, parts) = match options.soak.as_deref() {
        None => (true, &[][..]),
        Some([]) => (true, Part::value_variants()),
        Some(parts) => (false, parts),
    };
    if has_regular_tests {
        step("format", || run(cargo().args(["fmt", "--all", "--check"])))?;
        step("tidy", tidy::check)?;
        step("edges", edges::check)?;
    }
    let (tests, programs) = prepare(options.quick, &[])?;
    if parts.contains(&Part::Slow) {
        step("Kubernetes 1.35 and Cluster API", assets::build_for_soak)?;
    }
    if parts.contains(&Part::Node) && node::check_machine().is_ok() {
        step("cert-manager, Cluster API and kube-router", assets::build_for_node_soak)?;
    }
    let mut plan = Plan::default();
    if has_regular_tests {
        let tests: Vec<&Test> = tests.iter().filter(|test| parts.is_empty() || test.soak_part().is_none()).collect();
        plan = regular_plan(&tests, programs.as_ref(), |_| true)?;
        rust_tests::shorten_external_mode(&mut plan);
    }
    if let Some(programs) = &programs {
        parts.iter().try_for_each(|part| soak::add(&mut plan, *part, &tests, programs))?;
        plan.rejects_skips = std::env::var_os("CI").is_some_and(|value| value == "true");
    }
    if options.release {
        plan.jobs.extend(checks::release()?);
    }
    runner::run(plan)
}

/// Runs the tests and checks of `verify` whose names contain one of `filters`. Returns whether all of them passed.
pub(crate) fn test(filters: &[String], quick: bool) -> Result<bool> {
    let is_selected = |name: &str| filters.iter().any(|filter| name.contains(filter));
    let (tests, programs) = prepare(quick, filters)?;
    let tests: Vec<&Test> = tests.iter().filter(|test| is_selected(&test.id())).collect();
    runner::run(regular_plan(&tests, programs.as_ref(), is_selected)?)
}

/// Runs the tests and guides of external mode. Returns whether all of them passed.
pub(crate) fn external() -> Result<bool> {
    let (tests, programs) = prepare(false, &[])?;
    let mut plan = regular_plan(&tests.iter().collect::<Vec<_>>(), programs.as_ref(), |_| true)?;
    plan.jobs.retain(|job| job.name.ends_with(rust_tests::EXTERNAL));
    plan.skipped.clear();
    runner::run(plan)
}

/// Formats the code and updates generated files, with the build of `verify`.
pub(crate) fn fix() -> Result<()> {
    step("format", || run(cargo().args(["fmt", "--all"])))?;
    let (tests, _) = prepare(true, &[])?;
    step("CRDs and API references", || run(Command::new(artifacts::program("generate")?).current_dir(root())))?;
    step("other generated files", || {
        // With this variable, a test of a generated file writes it.
        let tests: Vec<&Test> = tests.iter().filter(|test| test.id().ends_with("_is_current")).collect();
        let mut jobs = rust_tests::jobs(&tests, &[Mode::Embedded], &Programs::default());
        ensure!(!jobs.is_empty(), "no test writes a generated file");
        jobs.iter_mut().try_for_each(|job| run(job.command.env("ALLOTMENT_UPDATE_GENERATED", "1")))
    })
}

/// Builds and lists the tests. Unless `quick` is set, it also installs every program, because jobs that did so would race.
fn prepare(quick: bool, filters: &[String]) -> Result<(Vec<Test>, Option<Programs>)> {
    let mut programs = None;
    let install = || {
        programs = Some(Programs::install()?);
        envtest::SUITE.build()?;
        faults::SUITE.build()?;
        console::install()?;
        node::install()?;
        conformance::install_if_supported()
    };
    let install = || if quick { Ok(()) } else { step("test programs", install) };
    concurrently(install, || step("build", || artifacts::build_for(filters).map(drop)))?;
    let tests = rust_tests::list()?;
    soak::check_parts(&tests)?;
    Ok((tests, programs))
}

/// Plans `tests` and the selected checks. Without `programs`, it leaves out what needs more than Rust.
fn regular_plan(tests: &[&Test], programs: Option<&Programs>, is_selected: impl Fn(&str) -> bool) -> Result<Plan> {
    let mut plan = Plan { jobs: checks::quick(), ..Plan::default() };
    if programs.is_some() {
        plan.jobs.extend(checks::full()?);
    }
    plan.jobs.retain(|job| is_selected(&job.name));
    if programs.is_some() && is_selected(conformance::JOB) {
        conformance::add_job(&mut plan, &["--short"])?;
    }

    let (mut on_node, mut others) = (Vec::new(), Vec::new());
    for test in tests.iter().copied() {
        if let Some(part) = test.soak_part() {
            plan.skipped.push((test.id(), format!("it belongs to the soak run ({part})")));
        } else if programs.is_none() && test.ignored.is_some() {
            plan.skipped.push((test.id(), "it needs programs that --quick does not install".to_owned()));
        } else if test.needs_node() {
            on_node.push(test);
        } else {
            others.push(test);
        }
    }
    rust_tests::add_node_tests(&mut plan, &on_node, None)?;
    plan.jobs.extend(match programs {
        Some(programs) => rust_tests::jobs(&others, &[Mode::Embedded, Mode::External], programs),
        None => rust_tests::jobs(&others, &[Mode::Embedded], &Programs::default()),
    });
    Ok(plan)
}
