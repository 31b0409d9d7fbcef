//! Runs the fault test in `tests/faults`: three replicas on three etcd members, checked with Porcupine.

use std::path::absolute;
use std::process::Command;

use anyhow::Result;

use crate::go_suite::GoSuite;
use crate::run::run;
use crate::{assets, server};

pub(crate) const SUITE: GoSuite = GoSuite("faults");

/// Injects each fault once, or many times in random order if `soak` is set.
pub(crate) fn check(soak: bool) -> Result<()> {
    let mut suite = Command::new(SUITE.build()?);
    suite.args(["-test.v", "-test.timeout=1h"]).env("ALLOTMENT_SOAK", if soak { "1" } else { "" });
    suite.env("ALLOT", absolute(server::build()?)?).env("ALLOTMENT_KUBERNETES", absolute(assets::kubernetes()?)?);
    run(&mut suite)
}
