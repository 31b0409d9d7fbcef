//! Continues the transfers of volumes that a release had begun, and reads the data that it had saved.
//!
//! The volume of each recorded cluster has one file, which repeats the cluster's name.

mod hosts;
mod recorder;
mod relay;

use kube::Client;

use self::hosts::Hosts;
use crate::checks::DATA;
use crate::conditions::{condition, request, snapshot, wait_for, wait_for_sleep_reason, wait_until_running};
use crate::fixture::Fixture;
use crate::kubelet::find_pod;

const ROWS_FILE: &str = "rows";
const ROWS_BYTES: usize = 256 << 10;

/// The running platform, and its hosts.
struct Transfers {
    /// Declared before `hosts`, so that the platform stops first.
    fixture: Fixture,
    admin: Client,
    hosts: Hosts,
}

/// Opens the recordings in the directory `release`. No command repeats an operation, so each must continue by itself.
pub(crate) async fn transfers_finish_with_their_data(release: &str) {
    // As in a real upgrade, the hosts are available when the platform starts. Otherwise a move would fail.
    let hosts = Hosts::start(Fixture::new(&format!("{release}/transfer-hosts")).start(DATA).await).await;
    let stalls = hosts.stall();
    let fixture = Fixture::new(&format!("{release}/transfers")).start(DATA).await;
    let transfers = Transfers { admin: fixture.client("admin").await, fixture, hosts };

    for stall in &stalls {
        stall.reached().await;
    }
    transfers.assert_pods_stay_stopped().await;
    drop(stalls);

    transfers.assert_move_finishes().await;
    transfers.assert_snapshots_finish().await;
    transfers.assert_copy_is_filled().await;
    transfers.assert_saved_data_arrives().await;
}

impl Transfers {
    async fn assert_pods_stay_stopped(&self) {
        for name in ["moving", "awake", "asleep"] {
            wait_for_sleep_reason(&self.admin, name, "HeldForTransfer").await;
        }

        // The Pod of `filling` has the image of its source, `base`.
        for image in ["moving", "awake", "asleep", "base"] {
            for host in [&self.hosts.old, &self.hosts.new] {
                assert_eq!(find_pod(&host.client, image).await, None, "{image} is on host {}", host.name);
            }
        }
    }

    async fn assert_move_finishes(&self) {
        wait_for(&self.admin, &request("moving"), |request| condition(request, "Moving").is_null()).await;
        let cluster = self.fixture.connect("moving").await;
        wait_until_running(&self.admin, "moving", &cluster).await;

        assert!(find_pod(&self.hosts.new.client, "moving").await.is_some());
        assert_eq!(find_pod(&self.hosts.old.client, "moving").await, None);
        self.assert_rows(&cluster, "moving").await;
    }

    /// Each of the two snapshots has the name of its source.
    async fn assert_snapshots_finish(&self) {
        for name in ["awake", "asleep"] {
            wait_for(&self.admin, &snapshot(name), |snapshot| condition(snapshot, "Ready")["status"] == "True").await;
        }

        // Each source returns to its state from before the snapshot.
        let awake = self.fixture.connect("awake").await;
        wait_until_running(&self.admin, "awake", &awake).await;
        self.assert_rows(&awake, "awake").await;
        wait_for_sleep_reason(&self.admin, "asleep", "SleepRequested").await;
        assert_eq!(find_pod(&self.hosts.old.client, "asleep").await, None);

        for name in ["awake", "asleep"] {
            self.assert_copy_has_rows(name, name).await;
        }
    }

    async fn assert_copy_is_filled(&self) {
        wait_for(&self.admin, &request("filling"), |request| condition(request, "VolumesFilled").is_null()).await;
        let cluster = self.fixture.connect("filling").await;
        wait_until_running(&self.admin, "filling", &cluster).await;
        self.assert_rows(&cluster, "base").await;
    }

    /// Copies the finished snapshot and its file. Their source no longer exists.
    async fn assert_saved_data_arrives(&self) {
        self.assert_copy_has_rows("seeded", "base").await;

        self.fixture.assert_runs("create snapshot imported --from-file seeded.snapshot --timeout 1m");
        self.assert_copy_has_rows("imported", "base").await;
    }

    async fn assert_copy_has_rows(&self, snapshot: &str, source: &str) {
        let name = format!("from-{snapshot}");
        self.fixture.assert_runs(&format!("create cluster {name} --from {snapshot} --timeout 1m"));
        self.assert_rows(&self.fixture.connect(&name).await, source).await;
    }

    async fn assert_rows(&self, cluster: &Client, source: &str) {
        let rows = self.hosts.volume_of(cluster).await.read(ROWS_FILE).unwrap_or_default();
        assert!(rows == render_rows(source), "expected the rows of {source}, but got {} other bytes", rows.len());
    }
}

fn render_rows(cluster: &str) -> String {
    let row = format!("{cluster}\n");
    row.repeat(ROWS_BYTES / row.len())
}
