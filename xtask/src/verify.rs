//! The steps of `cargo xtask verify`.

use std::path::Path;

use anyhow::Result;

use crate::npm::{OIDC, Package};
use crate::run::{all, cargo, concurrently, low_priority_cargo, run, step};
use crate::{
    artifacts, assets, clients, console, e2e, edges, envtest, faults, generate, golden, live, node, openapi, release,
    tidy,
};

/// Runs the checks that need only a Rust toolchain.
pub(crate) fn quick() -> Result<()> {
    check_sources()?;
    clippy()?;
    build()?;
    all([rust_tests(None), doc_tests()])
}

/// Runs all checks, including the long-running ones if `soak` is set.
///
/// Tests often wait for timers and other processes. The lints and the packages compile meanwhile, at low priority. After
/// the build, a failed step does not stop the others.
pub(crate) fn full(soak: bool) -> Result<()> {
    check_sources()?;
    step("shell scripts", node::lint_scripts)?;
    step("generated files", || generate::types(true))?;
    let programs = || {
        step("Kubernetes programs", || assets::kubernetes().map(drop))?;
        step("envtest suite", || envtest::SUITE.build().map(drop))?;
        step("browser and npm packages", || console::install().and(Package::install(OIDC).map(drop)))?;
        if soak { step("Kubernetes 1.35 and Cluster API", assets::build_for_soak) } else { Ok(()) }
    };
    concurrently(programs, build)?;
    // These steps hold Cargo's lock for minutes. Of the tests, only the doc tests need it, so they run first.
    let compile = || all([lints(), release::package::check(soak)]);
    all([doc_tests(), concurrently(compile, || all([tests_without_kubernetes(), tests_with_kubernetes(soak)]))])?;
    if soak { soak_tests() } else { Ok(()) }
}

/// Formats the code and updates generated files.
pub(crate) fn fix() -> Result<()> {
    step("format", || run(cargo().args(["fmt", "--all"])))?;
    step("CRDs and API references", || run(cargo().args(["run", "-p", "allotment-api", "--example", "generate"])))?;
    step("CLI reference", || {
        run(cargo().args(["test", "-p", "allot", "--bin", "allot"]).env("ALLOTMENT_UPDATE_GENERATED", "1"))
    })
}

fn check_sources() -> Result<()> {
    step("format", || run(cargo().args(["fmt", "--all", "--check"])))?;
    step("tidy", tidy::check)?;
    step("edges", edges::check)
}

fn clippy() -> Result<()> {
    let arguments = ["clippy", "--quiet", "--locked", "--workspace", "--all-targets", "--", "-D", "warnings"];
    step("lints", || run(low_priority_cargo().args(arguments)))
}

fn lints() -> Result<()> {
    clippy()?;
    step("Go lints", || all([envtest::SUITE.lint(), faults::SUITE.lint()]))?;
    step("JavaScript lints", || all([console::lint(), Package::install(OIDC)?.lint()]))?;
    // This also checks that the libraries compile without the features that only tests enable.
    step("docs", || {
        run(low_priority_cargo()
            .args(["doc", "--quiet", "--locked", "--workspace", "--no-deps", "--document-private-items"])
            .env("RUSTDOCFLAGS", "-D warnings -A rustdoc::private_intra_doc_links"))
    })
}

fn build() -> Result<()> {
    step("build", || artifacts::build().map(drop))
}

/// Runs the tests that are not ignored. Those of the store's etcd backend are skipped without `programs`.
fn rust_tests(programs: Option<&Path>) -> Result<()> {
    step("tests", || {
        artifacts::run_tests(&artifacts::tests()?, |command| {
            command.envs(programs.map(|dir| ("ALLOTMENT_KUBERNETES", dir)));
        })
    })
}

fn doc_tests() -> Result<()> {
    step("doc tests", || run(cargo().args(["test", "--locked", "--workspace", "--doc"])))
}

fn tests_without_kubernetes() -> Result<()> {
    let tests = rust_tests(Some(&assets::kubernetes()?));
    all([tests, step("golden scenarios", || golden::check(false)), step("OpenAPI", openapi::check)])
}

fn tests_with_kubernetes(soak: bool) -> Result<()> {
    all([
        step("clients", || clients::check(&[])),
        step("CEL comparison", || live::run_live(["cel"])),
        step("console", || console::test(false)),
        step("envtest", || envtest::check(false)),
        step("faults", || faults::check(soak)),
        step("end-to-end tests, embedded", || e2e::run_suite(e2e::Mode::Embedded)),
        step("end-to-end tests, external", || e2e::run_suite(e2e::Mode::External)),
        step("guides, external", live::check_guides),
        step("end-to-end tests, real kubelet", || node::test(soak)),
    ])
}

fn soak_tests() -> Result<()> {
    step("small stacks", || {
        // Only optimized builds fit the stack sizes that these tests set.
        let test = |package: &str, target: &str| {
            run(cargo().args(["test", "--release", "--locked", "-p", package, "--test", target]))
        };
        test("allotment-machinery", "hostile")?;
        test("allotment-cel", "cel")?;
        test("allotment-apiserver", "api")
    })?;
    step("soak", || {
        let tests = ["test", "--locked", "--workspace", "--no-fail-fast", "--", "--include-ignored"];
        let programs = assets::kubernetes()?;
        let assets = assets::install()?;
        let kubectl = assets.kubectl.last().map(|(_, path)| ("KUBECTL", path));
        let mut command = cargo();
        command.envs(assets.helm_variables());
        command.env("PROMTOOL", assets::node::promtool()?).env("PATH", Package::install(OIDC)?.path);
        run(command.args(tests).envs(kubectl).env("ALLOTMENT_SOAK", "1").env("ALLOTMENT_KUBERNETES", programs))
    })?;
    step("comparison with kube-apiserver", live::soak)
}
