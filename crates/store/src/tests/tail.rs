//! The copy and the description of an invalid last frame.

use std::sync::Arc;

use super::directory::private_temp_dir;
use crate::conformance::{body, create_tenant, key};
use crate::{DamagedTail, Disk, DiskFaults, Embedded, Expect, Files as _, Options, Store as _, Write, check_with_tail};

const LOG: &str = "log-00000000000000000001";
const SEAL_LEN: usize = 24;

/// Creates a tenant and an object, and returns the offset of the object's frame.
async fn fill(store: Embedded, log_len: impl Fn() -> usize, reopen: impl AsyncFn() -> Embedded) -> usize {
    create_tenant(&store, "t").await;
    store.close().await;
    let offset = log_len() - SEAL_LEN;
    let store = reopen().await;
    let write = Write::Put { key: key("t", "a", "last"), expect: Expect::Absent, body: body("value") };
    store.commit(write).await.unwrap();
    store.close().await;
    offset
}

#[tokio::test]
async fn tells_a_damaged_write_from_an_incomplete_one_and_keeps_both() {
    let dir = private_temp_dir();
    let (path, open) = (dir.path().join(LOG), async || Embedded::open(dir.path(), Options::default()).await.unwrap());
    let offset = fill(open().await, || std::fs::read(&path).unwrap().len(), &open).await;
    let mut intact = std::fs::read(&path).unwrap();
    intact.truncate(intact.len() - SEAL_LEN);
    let inspect = async |log: &[u8]| -> DamagedTail {
        std::fs::write(&path, [log, &[0; 1000]].concat()).unwrap();
        check_with_tail(dir.path(), None).await.unwrap().1.expect("a damaged tail")
    };
    let flip = |at: usize| {
        let mut log = intact.clone();
        log[at] ^= 0x04;
        log
    };
    for at in offset..intact.len() {
        assert!(inspect(&flip(at)).await.has_full_length, "byte {at}");
    }
    let (damaged, incomplete) = (flip(intact.len() - 4), intact[..intact.len() - 20].to_vec());
    for (log, expected) in [
        (damaged, "an acknowledged write may be lost (configmaps a/last in storage tenant t)"),
        (incomplete, "ends with an incomplete write"),
    ] {
        let tail = inspect(&log).await;
        assert!(tail.to_string().contains(expected) && tail.copy.starts_with("damaged-"), "{tail}");
        open().await.close().await;
        assert_eq!(std::fs::read(dir.path().join(&tail.copy)).unwrap(), log[offset..]);
        std::fs::remove_file(dir.path().join(&tail.copy)).unwrap();
        inspect(&log).await;
    }
    let repair = crate::repair(dir.path(), true).await.unwrap();
    assert_eq!(std::fs::read(&repair.aside[0]).unwrap(), intact[offset..intact.len() - 20]);
}

#[tokio::test]
async fn discards_only_an_incomplete_write_without_a_copy() {
    let disk = Disk::default();
    let open = async || Embedded::open_on(Arc::new(disk.clone()), Options::default()).await.unwrap();
    fill(open().await, || disk.bytes(LOG).unwrap().len(), &open).await;
    let intact = disk.bytes(LOG).unwrap();
    let mut damaged = intact[..intact.len() - SEAL_LEN].to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    for (log, opens) in [(&damaged[..], false), (&damaged[..damaged.len() - 20], true)] {
        let full = disk.after_exit();
        full.set_bytes(LOG, log.to_vec());
        full.set_faults(DiskFaults { fail_creates: true, ..DiskFaults::default() });
        assert_eq!(Embedded::open_on(Arc::new(full.clone()), Options::default()).await.is_ok(), opens);
        assert_eq!(full.len(LOG).await.unwrap() < log.len() as u64, opens);
    }
}
