//! The steps of `cargo xtask verify`, cheapest first.

use anyhow::Result;

use crate::run::{cargo, run, step};
use crate::{assets, clients, e2e, edges, generate, golden, live, node, openapi, tidy};

/// Runs the checks that need only a Rust toolchain.
pub(crate) fn quick() -> Result<()> {
    step("format", || run(cargo().args(["fmt", "--all", "--check"])))?;
    step("tidy", tidy::check)?;
    step("edges", edges::check)?;
    step("lints", || {
        run(cargo().args(["clippy", "--quiet", "--locked", "--workspace", "--all-targets", "--", "-D", "warnings"]))
    })?;
    step("tests", || run(cargo().args(["test", "--locked", "--workspace", "--no-fail-fast"])))
}

/// Runs all checks, including the long-running ones if `soak` is set.
pub(crate) fn full(soak: bool) -> Result<()> {
    quick()?;
    step("docs", || {
        run(cargo()
            .args(["doc", "--quiet", "--locked", "--workspace", "--no-deps", "--document-private-items"])
            .env("RUSTDOCFLAGS", "-D warnings -A rustdoc::private_intra_doc_links"))
    })?;
    step("shell scripts", node::lint_scripts)?;
    step("generated files", || generate::types(true))?;
    step("golden scenarios", || golden::check(false))?;
    step("OpenAPI", openapi::check)?;
    step("clients", || clients::check(&[]))?;
    step("end-to-end tests, embedded", || e2e::run_suite(e2e::Mode::Embedded))?;
    step("end-to-end tests, external", || e2e::run_suite(e2e::Mode::External))?;
    step("guides, external", live::check_guides)?;
    step("end-to-end tests, real kubelet", || node::test(soak))?;
    if soak {
        step("small stacks", || {
            // Only optimized builds fit the stack sizes that these tests set.
            let test = |package: &str, target: &str| {
                run(cargo().args(["test", "--release", "--locked", "-p", package, "--test", target]))
            };
            test("allotment-machinery", "hostile")?;
            test("allotment-apiserver", "api")
        })?;
        step("soak", || {
            let tests = ["test", "--locked", "--workspace", "--no-fail-fast", "--", "--include-ignored"];
            let programs = assets::kubernetes()?;
            let kubectl = assets::install()?.kubectl.pop().map(|(_, path)| ("KUBECTL", path));
            run(cargo().args(tests).envs(kubectl).env("ALLOTMENT_SOAK", "1").env("ALLOTMENT_KUBERNETES", programs))
        })?;
        step("comparison with kube-apiserver", live::soak)?;
    }
    Ok(())
}

/// Formats the code and updates generated files.
pub(crate) fn fix() -> Result<()> {
    step("format", || run(cargo().args(["fmt", "--all"])))?;
    step("CRDs and API references", || run(cargo().args(["run", "-p", "allotment-api", "--example", "generate"])))?;
    step("CLI reference", || {
        run(cargo().args(["test", "-p", "allot", "--bin", "allot"]).env("ALLOTMENT_UPDATE_GENERATED", "1"))
    })
}
