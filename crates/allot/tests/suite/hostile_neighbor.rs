//! One user takes all that it can get, while a neighbor and the administrator use the same server.

use allotment_testkit::neighbor::{Load, SERVER_LIMITS, Scenario, Size};
use allotment_testkit::simulated_node::SimulatedNode;

use crate::create_cluster::check_command;
use crate::harness::{Server, TestEnv, allot, client_from, embedded_only, is_external, kube_apiserver_in_soak};

#[tokio::test(flavor = "multi_thread")]
async fn server_serves_everyone_else() {
    embedded_only!("the long form runs in both modes");
    check(1, Size::Short, true).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): takes minutes"]
async fn server_serves_everyone_else_for_many_seeds() {
    for seed in 2..6 {
        check(seed, Size::Long, seed % 2 == 0).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_copies_stay_within_their_owners_share() {
    kube_apiserver_in_soak!();
    check_with_host(Load::Copies, Size::Short).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): takes minutes"]
async fn jobs_that_would_fill_the_memory_stop_nobody_else() {
    check_with_host(Load::Jobs, Size::Long).await;
}

/// Applies one load, kills the server, and restarts it with the same limits.
async fn check_with_host(load: Load, size: Size) {
    let env = TestEnv::new();
    let server = Server::start_limited(&env, &SERVER_LIMITS).await;
    let scenario = Scenario::set_up(&env.kubeconfig()).await.expect("both users get their clusters");
    let run =
        |line| check_command(allot(&env).env("KUBECONFIG", env.kubeconfig()).current_dir(env.path()), line, 0, "");
    let host = run("create cluster host --static --write-kubeconfig -");
    std::fs::write(env.path().join("host"), &host).expect("a file");
    let _node = SimulatedNode::start(client_from(&host).await).await;
    run("create host lab --host-kubeconfig host");
    scenario.run(&[load], 1, size).await.unwrap_or_else(|error| panic!("{load:?}: {error:#}\n{}", server.log()));
    server.kill();
    let _server = Server::start_limited(&env, &SERVER_LIMITS).await;
    scenario.wait_until_served().await.expect("all clusters return");
    scenario.run(&[], 1, size).await.expect("the neighbor is served");
}

/// Applies all loads at once, kills the server, and restarts it with the same limits. With `in_turn`, it first applies
/// each load alone, which leaves the user's storage full.
async fn check(seed: u64, size: Size, in_turn: bool) {
    // Under `cargo test`, the loads share this limit with other tests.
    allotment_system::net::raise_open_file_limit();
    let env = TestEnv::new();
    let server = Server::start_limited(&env, &SERVER_LIMITS).await;
    let scenario = Scenario::set_up(&env.kubeconfig()).await.expect("both users get their clusters");
    let run = async |server: &Server, loads: &[Load]| match scenario.run(loads, seed, size).await {
        Ok(report) => report,
        Err(error) => panic!("under {loads:?} with seed {seed}: {error:#}\n{}", server.log()),
    };
    let loads: Vec<Load> = Load::ALL.into_iter().filter(|it| !(is_external() && it.needs_embedded_mode())).collect();
    for load in loads.iter().filter(|_| in_turn) {
        let statuses = &run(&server, &[*load]).await.statuses[load];
        let was_limited = statuses.contains_key(&403) || statuses.contains_key(&429);
        assert!(was_limited || !load.is_counted(), "{load:?} reached no limit: {statuses:?}");
        let is_expected = |status: &u16| [200, 201, 403, 409, 422, 429].contains(status);
        assert!(statuses.keys().all(is_expected), "{load:?} got an unexpected response: {statuses:?}");
    }
    run(&server, &loads).await;

    server.kill();
    let server = Server::start_limited(&env, &SERVER_LIMITS).await;
    scenario.wait_until_served().await.expect("all clusters return");
    run(&server, &[]).await;
    scenario.remove_hostile_user().await.expect("the administrator can delete everything");
}
