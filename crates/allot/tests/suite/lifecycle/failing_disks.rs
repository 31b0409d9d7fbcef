//! Transfers onto a disk that takes writes into the kernel's cache, and then loses them.

use allotment_testkit::simulated_node::Storage;

use super::host::Host;
use super::{run_database, wait_for_phase};
use crate::harness::kube_apiserver_in_soak;
use crate::teams::Fixture;

const CLAIM: &str = "data-db-0";
const FAILURE: &str = "claim default/data-db-0: the storage of the new volume has failed to write";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the transfer image"]
async fn no_transfer_succeeds_onto_a_disk_that_loses_writes() {
    kube_apiserver_in_soak!();
    if !Storage::can_fail_writes() {
        return allotment_skip::skip("the machine lacks loop devices or mkfs.ext4");
    }
    let fixture = Fixture::new().await;
    let old = Host::with_volumes(&fixture, "old").await;
    let jane = fixture.member("jane", "--team shop");
    let dev = jane.cluster("dev --pods").await;
    run_database(&dev).await;
    let rows = "x".repeat(4 << 20);
    old.volume(&dev, CLAIM).await.write("rows", &rows);

    old.storage().set_failing_writes(true);
    jane.is_denied("create snapshot torn --cluster dev --with-volumes", FAILURE);
    old.storage().set_failing_writes(false);
    jane.can("create snapshot golden --cluster dev --with-volumes", "from 1 claim");

    let new = Host::with_volumes(&fixture, "new").await;
    new.storage().set_failing_writes(true);
    jane.sees("move cluster dev", "it can move to:").await;
    jane.cannot("move cluster dev --to new", "ask an administrator to check the disk");
    wait_for_phase(&dev, "db-0", "Running").await;
    assert!(old.volume(&dev, CLAIM).await.read("rows") == Some(rows));

    old.storage().set_failing_writes(true);
    jane.cannot("create cluster copy --from golden", FAILURE);
}
