//! Conformance tests for large bodies. Compression in a backend must be invisible to callers.

use super::{body, create, create_tenant, delete, key, list_query, next, put, scope};
use crate::body::MIN_COMPRESS_BYTES;
use crate::{Entry, Expect, ListQuery, Revision, Store, WatchScope, Write};

/// Size of the largest object that the API server accepts.
const MAX_OBJECT_BYTES: usize = 3 << 19;

/// Returns an incompressible string that is determined by `seed`.
pub fn noise(len: usize, seed: u64) -> String {
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let mut state = seed;
    let letter = |_| {
        // Knuth's MMIX generator. Only its upper bits are random enough.
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        char::from(LETTERS[(state >> 58) as usize])
    };
    (0..len).map(letter).collect()
}

/// Returns the expected stored JSON of [`body`] at `revision`.
pub(super) fn stored(data: &str, revision: Revision) -> String {
    format!(
        r#"{{"metadata":{{"annotations":{{"resourceVersion":"1","z":"1"}},"resourceVersion":"{revision}","uid":"u"}},"data":"{data}"}}"#
    )
}

/// Returns payloads of varying compressibility, with sizes around and above the compression threshold.
fn large_payloads() -> Vec<String> {
    let threshold = MIN_COMPRESS_BYTES - body("").bytes.len();
    let lengths = [threshold - 1, threshold, threshold + 1, 100_000, MAX_OBJECT_BYTES];
    let kinds = |len: usize| {
        let half = noise(len / 2, 2);
        ["x".repeat(len), noise(len, 1), format!("{half}{half}")]
    };
    lengths.into_iter().flat_map(kinds).collect()
}

/// Asserts that every accessor of `entry` returns the data that was written.
#[track_caller]
fn assert_stored(entry: &Entry, data: &str) {
    let context = format!("{} bytes, {:.20}…", data.len(), data);
    let expected = stored(data, entry.revision);
    assert!(**entry.body() == *expected.as_bytes(), "{context}: body differs");
    assert_eq!(entry.body_len(), expected.len(), "{context}");
    let later = Revision(entry.revision.0 * 1000);
    assert!(*entry.body_at(later) == *stored(data, later).as_bytes(), "{context}: body at a later revision differs");
    assert!(entry.body()[entry.splice()..].starts_with(b"\"resourceVersion\""), "{context}");
    assert!(entry.has_uid("u") && !entry.has_uid("v"), "{context}");
}

/// Checks that bodies of all sizes round-trip through every response and event.
pub(super) async fn large_bodies(store: &dyn Store) {
    create_tenant(store, "t").await;
    create_tenant(store, "ballast").await;
    for index in 0..8 {
        // Large live objects raise the history's byte limit, which prevents compaction during this test.
        create(store, key("ballast", "a", &index.to_string()), &noise(MAX_OBJECT_BYTES, index)).await;
    }
    for (index, data) in large_payloads().into_iter().enumerate() {
        let key = key("t", "a", &index.to_string());
        let from = store.revision().await.expect("read succeeds");
        let mut watch = store.watch(WatchScope::All, from).await.expect("watches");
        let created = store.commit(put(key.clone(), Expect::Absent, &data)).await.expect("creates");
        assert_stored(&created.entry.expect("put returns the entry"), &data);
        assert_stored(&store.get(&key).await.expect("read succeeds").expect("exists"), &data);
        let small = store.commit(put(key.clone(), Expect::Revision(created.revision), "small")).await.expect("updates");
        let restored = store.commit(put(key.clone(), Expect::Revision(small.revision), &data)).await.expect("updates");
        let deleted = delete(store, key.clone(), restored.revision).await;
        assert_stored(&deleted.entry.expect("delete returns the final state"), &data);
        let past = ListQuery { at: Some(restored.revision), ..list_query(scope("t", None)) };
        assert_stored(&store.list(past).await.expect("lists").entries[0], &data);
        for (now, before) in [(&*data, None), ("small", Some(&*data)), (&*data, Some("small")), (&*data, Some(&*data))]
        {
            let event = next(&mut watch).await.expect("watch is open");
            assert_stored(&event.entry, now);
            assert_eq!(event.previous.is_some(), before.is_some());
            event.previous.iter().zip(before).for_each(|(previous, before)| assert_stored(previous, before));
        }
        let created = create(store, key.clone(), "small").await;
        let last = Write::Delete { key, expect: created, last: Some(body(&data)) };
        assert_stored(&store.commit(last).await.expect("deletes").entry.expect("the last state"), &data);
    }
}
