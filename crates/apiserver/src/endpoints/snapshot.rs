//! The objects that a list, or the start of a watch, has yet to send.
//!
//! A slow client would keep objects in memory that have long been deleted. A snapshot therefore keeps them only if they
//! fit its holder's share. Otherwise it depends on the store, and fails if an object has left the history too.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use allotment_store::Entry;

use crate::server::Context;
use crate::shares::Permit;
use crate::status::ApiError;

/// The memory that a response needs for each of its objects, apart from the JSON.
const ENTRY_BYTES: u64 = 128;

/// A sequence of stored objects.
#[derive(Default)]
pub(super) struct Snapshot {
    entries: VecDeque<Reference>,
    permit: Option<Permit>,
}

enum Reference {
    Kept(Arc<Entry>),
    /// The entry and the length of its JSON.
    Stored(Weak<Entry>, usize),
}

/// Returns the memory that a response needs to keep `entries`.
pub(super) fn size(entries: &[Arc<Entry>]) -> u64 {
    entries.iter().map(|entry| entry.body_len() as u64 + ENTRY_BYTES).sum()
}

impl Snapshot {
    /// Creates the snapshot of a request.
    ///
    /// # Errors
    /// 429 if the holder has no room even for the references.
    pub(super) fn new(cx: &Context, entries: Vec<Arc<Entry>>) -> Result<Self, ApiError> {
        let share = &cx.share;
        let pinned = share.take_pinned().or_else(|| share.try_pin(size(&entries)));
        if pinned.is_some() || share.holder().is_none() || entries.is_empty() {
            return Ok(Snapshot { entries: entries.into_iter().map(Reference::Kept).collect(), permit: pinned });
        }
        let permit = share.take_state(ENTRY_BYTES * entries.len() as u64)?;
        let entries = entries.iter().map(|entry| Reference::Stored(Arc::downgrade(entry), entry.body_len()));
        Ok(Snapshot { entries: entries.collect(), permit })
    }

    /// Returns the length of the next object's JSON, or `None` at the end.
    pub(super) fn next_len(&self) -> Option<usize> {
        self.entries.front().map(|reference| match reference {
            Reference::Kept(entry) => entry.body_len(),
            Reference::Stored(_, len) => *len,
        })
    }

    /// Removes the next object.
    ///
    /// # Errors
    /// 410 if the object is no longer in memory.
    pub(super) fn pop(&mut self) -> Result<Option<Arc<Entry>>, ApiError> {
        let Some(reference) = self.entries.pop_front() else { return Ok(None) };
        if self.entries.is_empty() {
            (self.entries, self.permit) = Default::default();
        }
        match reference {
            Reference::Kept(entry) => Ok(Some(entry)),
            Reference::Stored(entry, _) => entry.upgrade().map(Some).ok_or_else(|| {
                ApiError::expired("the objects changed before the client had read them; list again, in pages")
            }),
        }
    }
}
