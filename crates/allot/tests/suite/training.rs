//! The workload of the profile-guided build, which otherwise runs only for a release.

use std::path::Path;

use allotment_testkit::training;

use crate::harness::{TestEnv, embedded_only};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): sends thousands of requests"]
async fn server_accepts_every_request_and_exits_normally() {
    embedded_only!("the workload starts `allot up`");
    let env = TestEnv::new();
    let allot = Path::new(env!("CARGO_BIN_EXE_allot"));
    training::run(allot, env.path(), 2).await.expect("the workload runs");
}
