//! Reads all keys of a store at one revision, in pages and in ascending order.

use bytes::Bytes;
use tokio::task::JoinSet;

use super::client::{CallError, Client};
use super::layout::Layout;
use super::proto::{RangeRequest, RangeResponse};

/// Keys per page of a load. Pages grow until they are large, because etcd counts all remaining keys for each of them.
const MIN_PAGE_KEYS: i64 = 100;
const MAX_PAGE_KEYS: i64 = 10_000;
const LARGE_PAGE_BYTES: usize = 4 << 20;
/// The number of keys from which a load reads the tenants in slices. Counting the rest would take quadratic time.
pub(super) const MIN_SLICED_KEYS: i64 = 5_000;
/// Keys per page for a transfer, whose memory a page of large objects must not exhaust. Pages grow only to stay below
/// [`MAX_TRANSFER_PAGES`].
const TRANSFER_PAGE_KEYS: i64 = 32;
const MAX_TRANSFER_PAGES: i64 = 2_000;

/// The pages of one load.
pub(super) struct Pages<'a> {
    client: &'a Client,
    layout: &'a Layout,
    /// The request for the next page, unless the last one has been returned.
    request: Option<RangeRequest>,
    /// The call for `request`, if it has started.
    prefetch: JoinSet<Result<RangeResponse, CallError>>,
    /// The end of the store's keys.
    end: Bytes,
    is_sliced: bool,
    is_transfer: bool,
}

impl<'a> Pages<'a> {
    pub(super) fn new(client: &'a Client, layout: &'a Layout, revision: i64, is_transfer: bool) -> Self {
        let (key, end) = layout.all();
        let limit = if is_transfer { TRANSFER_PAGE_KEYS } else { MIN_PAGE_KEYS };
        let request = RangeRequest { key, range_end: end.clone(), limit, revision, count_only: false };
        Pages { client, layout, request: Some(request), prefetch: JoinSet::new(), end, is_sliced: false, is_transfer }
    }

    /// Returns the next page, or `None` after the last one.
    pub(super) async fn next_page(&mut self) -> Result<Option<RangeResponse>, CallError> {
        let Some(request) = self.request.take() else { return Ok(None) };
        let page = match self.prefetch.join_next().await {
            Some(joined) => joined.map_err(|error| CallError::Interrupted(error.to_string()))??,
            None => self.client.call(request.clone()).await?,
        };
        self.request = self.request_after(request, &page);
        // etcd reads the following page while the caller stores this one. A transfer has memory for only one page.
        if !self.is_transfer
            && let Some(request) = self.request.clone()
        {
            let client = self.client.clone();
            self.prefetch.spawn(async move { client.call(request).await });
        }
        Ok(Some(page))
    }

    /// Returns the request that continues after `page`, which is the response to `request`.
    fn request_after(&mut self, mut request: RangeRequest, page: &RangeResponse) -> Option<RangeRequest> {
        request.key = match page.kvs.last() {
            Some(last) if page.more => [&last.key[..], &[0]].concat().into(),
            _ if request.range_end == self.end => return None,
            _ => request.range_end.clone(),
        };
        self.is_sliced |= page.count >= MIN_SLICED_KEYS;
        let slice_end = if self.is_sliced { self.layout.slice_end(&request.key) } else { None };
        request.range_end = slice_end.unwrap_or_else(|| self.end.clone());
        let is_large = page.kvs.iter().map(|kv| kv.value.len()).sum::<usize>() > LARGE_PAGE_BYTES;
        let limit = if is_large { request.limit / 2 } else { request.limit * 2 };
        request.limit = match self.is_transfer {
            true => request.limit.max(page.count / MAX_TRANSFER_PAGES),
            false => limit.clamp(MIN_PAGE_KEYS, MAX_PAGE_KEYS),
        };
        Some(request)
    }
}
