//! A preview on the local host of an ordinary user, behind a Traefik with its default reload delay.
//!
//! `tests/node/preview` has the application, its chart and the settings of Traefik.

mod preview;

use std::io::{Write as _, stderr};
use std::process::{Command, Stdio};

use preview::{HELM_UPGRADE, Preview};

use super::user::{Laptop, ORDINARY_USER};
use crate::harness::Process;

/// Each of the two clients sends this many GETs, and as many POSTs.
const REQUESTS: usize = 25;
/// The size of a POST from the Go client.
const BODY_SIZE: usize = 100_000;
const CURL: &str = "curl --silent --show-error --max-time 180";
const VISIT: &str = "curl --silent --show-error --max-time 180 --location --fail-with-body";
const AS_BROWSER: &str =
    "curl --silent --show-error --max-time 30 --include --header 'Accept: text/html' --user-agent Mozilla/5.0";
/// The port at which Chromium lists its tabs.
const DEBUGGING_PORT: u16 = 9222;

#[test]
#[ignore = "soak(node): needs a sandbox with NODE_ADD_ONS=laptop,preview"]
fn preview_runs_only_while_someone_looks() {
    let Some(laptop) = Laptop::new(ORDINARY_USER, "laptop,preview") else { return };
    step("the host and the golden snapshot");
    let preview = Preview::prepare(laptop);
    first_visit_starts_only_the_new_version(&preview);
    concurrent_requests_arrive_once(&preview);
    preview.add_routes();
    password_guards_the_sleeping_preview(&preview);
    rewritten_path_arrives(&preview);
    page_reloads_into_the_application(&preview);
    migration_wakes_the_preview(&preview);
    helm_waits_for_a_visit(&preview);
    page_reports_a_failure_and_a_requested_sleep(&preview);
}

fn first_visit_starts_only_the_new_version(preview: &Preview) {
    step("a sleeping copy, an upgrade and the first visit");
    preview.run("allot create cluster pr-12 --from golden --asleep --wake-on-visit --lifetime 7d");
    preview.wait_until_asleep();
    preview.run(&format!("{HELM_UPGRADE} --set version=pr-12"));
    preview.wait_for_route(&preview.url(""), "");
    preview.assert_asleep();

    assert_eq!(preview.run(&format!("{VISIT} {}/first", preview.url(""))), title("pr-12"));
    // The source's Pod wrote the first two lines.
    assert_eq!(preview.journal(), ["start golden", "PUT /content 6", "start pr-12", "GET /first 0"]);
}

fn concurrent_requests_arrive_once(preview: &Preview) {
    step("100 concurrent first requests");
    let known = preview.journal().len();
    preview.fall_asleep();
    preview.run(&format!("head --bytes {BODY_SIZE} /dev/zero > $HOME/body"));
    let url = format!("{}/burst", preview.url(""));
    let mut commands = vec![format!("preview visit {url} {REQUESTS}")];
    let mut expected = vec!["start pr-12".to_owned()];
    for number in 0..REQUESTS {
        commands.push(format!("{VISIT} '{url}?curl={number}'"));
        commands.push(format!("{VISIT} '{url}?curl={number}' --data-binary @$HOME/body"));
        for client in ["curl", "go"] {
            expected.push(format!("GET /burst?{client}={number} 0"));
            expected.push(format!("POST /burst?{client}={number} {BODY_SIZE}"));
        }
    }
    std::thread::scope(|scope| {
        for command in &commands {
            scope.spawn(move || preview.run(command));
        }
    });

    let mut recorded = preview.journal().split_off(known);
    recorded.sort();
    expected.sort();
    assert_eq!(recorded, expected, "one Pod must start, and get each request once");
}

fn password_guards_the_sleeping_preview(preview: &Preview) {
    step("a route with a password");
    let url = preview.url("private.");
    preview.wait_for_route(&url, "--user reviewer:secret");
    for flags in ["", "--user reviewer:wrong", "--header 'Accept: text/html'"] {
        let status = preview.run(&format!("{CURL} {flags} --output /dev/null --write-out '%{{http_code}}' {url}"));
        assert_eq!(status, "401", "with the flags {flags:?}");
    }
    preview.assert_asleep();
    assert_eq!(preview.run(&format!("{VISIT} --user reviewer:secret {url}")), title("pr-12"));
}

fn rewritten_path_arrives(preview: &Preview) {
    step("an HTTPRoute that rewrites paths");
    let known = preview.journal().len();
    preview.fall_asleep();
    let url = preview.url("api.");
    preview.wait_for_route(&url, "");
    assert_eq!(preview.run(&format!("{VISIT} --data order '{url}/api/orders?page=2'")), title("pr-12"));
    assert_eq!(preview.journal().split_off(known), ["start pr-12", "POST /v2/orders?page=2 5"]);
}

fn page_reloads_into_the_application(preview: &Preview) {
    step("the waiting page in Chromium");
    preview.fall_asleep();
    let mut chromium = Command::new(std::env::var_os("ALLOTMENT_CHROMIUM").unwrap_or_else(|| "chromium".into()));
    // Chromium's own sandbox refuses to run as root.
    chromium.args(["--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", "--disable-background-networking"]);
    chromium.arg(format!("--remote-debugging-port={DEBUGGING_PORT}"));
    chromium.arg(format!("--user-data-dir={}", preview.dir.join("chromium").display()));
    chromium.arg(preview.url("")).stdout(Stdio::null());
    chromium.stderr(std::fs::File::create("/var/log/chromium.log").expect("a file"));
    let _browser = Process(chromium.spawn().expect("Chromium starts"));

    // Nothing else visits the preview, and nothing but the page makes the tab load again.
    preview.wait_for(&format!("{CURL} http://127.0.0.1:{DEBUGGING_PORT}/json/list"), "pr-12 has orders");
}

fn migration_wakes_the_preview(preview: &Preview) {
    step("a chart with a pre-upgrade migration");
    preview.fall_asleep();
    preview.run(&format!("{HELM_UPGRADE} --set version=migrated,migrate=true --timeout 3m"));
    preview.wait_for(&format!("{VISIT} {}", preview.url("")), &title("migrated"));
    let mut journal = preview.journal_after_rollout();
    journal.retain(|line| line.ends_with(" migrated"));
    assert_eq!(journal, ["migrate migrated", "start migrated"]);
}

/// The Pods of a sleeping preview are not ready, and Helm's requests are no visits.
fn helm_waits_for_a_visit(preview: &Preview) {
    step("helm --wait");
    preview.fall_asleep();
    preview.fails(&format!("{HELM_UPGRADE} --set version=unvisited --wait --timeout 10s"), &["deadline exceeded"]);
    preview.assert_asleep();

    std::thread::scope(|scope| {
        scope.spawn(|| preview.run(&format!("{HELM_UPGRADE} --set version=visited --wait --timeout 3m")));
        preview.wait_for("kubectl get pods -o jsonpath={..args}", "\"visited\"");
        assert_eq!(preview.run(&format!("{VISIT} {}", preview.url(""))), title("visited"));
    });
    let journal = preview.journal();
    assert!(!journal.iter().any(|line| line == "start unvisited"), "{journal:?}");
}

fn page_reports_a_failure_and_a_requested_sleep(preview: &Preview) {
    step("an application that does not start");
    preview.fall_asleep();
    preview.run(&format!("{HELM_UPGRADE} --set version=broken"));
    preview.wait_for("kubectl get pods -o jsonpath={..args}", "\"broken\"");
    let browse = format!("{AS_BROWSER} {}", preview.url(""));
    let page = preview.run(&browse);
    assert!(page.starts_with("HTTP/1.1 503") && page.contains("text/html"), "{page}");
    preview.wait_for(&browse, "did not start");

    step("a requested sleep");
    preview.run("allot sleep cluster pr-12");
    preview.wait_for(&browse, "unavailable");
    preview.fails(&format!("{VISIT} {}", preview.url("")), &["503", "unavailable"]);
    assert_eq!(preview.host_pods(), "");
}

/// Returns the response of a version that has the snapshot's data.
fn title(version: &str) -> String {
    format!("<title>{version} has orders</title>")
}

/// Reports progress. The test harness would hold back the output of `eprintln!` until the test ends.
fn step(name: &str) {
    let _ = writeln!(stderr(), "    visits: {name}");
}
