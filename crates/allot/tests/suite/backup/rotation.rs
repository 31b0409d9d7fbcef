//! `allot backup --keep` deletes only what a newer, intact backup of the same platform has replaced.

use std::fs;
use std::path::PathBuf;

use super::check;
use crate::harness::{Server, TestEnv, embedded_only};

#[tokio::test(flavor = "multi_thread")]
async fn only_intact_backups_of_the_same_platform_count() {
    embedded_only!("the files are the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let dir = env.path().join("backups");
    fs::create_dir(&dir).expect("a directory");
    check(&env, "backup backups --keep 3", 0, "Wrote");

    let first = fs::read_dir(&dir).expect("a directory").next().expect("a file").expect("an entry").path();
    let (_, suffix) = first.to_str().expect("UTF-8").rsplit_once('-').expect("the platform's part");
    let content = fs::read(&first).expect("a backup");
    let add = |year: u32, suffix: &str, content: &[u8]| -> PathBuf {
        let path = dir.join(format!("platform-{year}0101T000000.000Z-{suffix}"));
        fs::write(&path, content).expect("a write");
        path
    };
    let of_other_platform = add(2000, "0123456789ab.backup", &content);
    let oldest = add(2001, suffix, &content);
    let intact = add(2002, suffix, &content);
    let truncated = add(2003, suffix, &content[..content.len() / 2]);
    let future = add(2999, suffix, &content);

    check(&env, "backup backups --keep 3", 0, "is damaged or unreadable");
    assert!(!oldest.exists());
    for kept in [of_other_platform, intact, truncated, first, future] {
        assert!(kept.exists(), "{}", kept.display());
    }
}
