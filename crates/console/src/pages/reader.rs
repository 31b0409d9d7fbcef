//! Runs the commands' view models on the watch cache.

use std::sync::{Arc, Mutex};

use allotment_client::calls::listing::{ListError, NotServed};
use allotment_client::calls::reader::{Object, Reader};
use allotment_client::connection::PlatformClient;
use allotment_core::catalog::CachedShoot;
use allotment_machinery::sync::IgnorePoison as _;
use maud::{Markup, html};

use super::shoots::ShootSummary;
use crate::cache::{Cached, Objects};
use crate::context::Context;
use crate::problem::Problem;
use crate::ui::{self, Tone};

/// A [`Reader`] for one rendering. It collects the caveats that a command prints to stderr.
pub(super) struct CacheReader<'a> {
    cx: &'a Context,
    notes: Mutex<Vec<String>>,
}

impl<'a> CacheReader<'a> {
    pub(super) fn new(cx: &'a Context) -> Self {
        CacheReader { cx, notes: Mutex::default() }
    }

    /// Renders the caveats so far, if there are any.
    pub(super) fn caveats(&self) -> Markup {
        let notes = self.notes.lock().ignore_poison();
        let list = html! { ul.caveats { @for note in notes.iter() { li { (ui::sentence(note)) } } } };
        html! { @if !notes.is_empty() { (ui::notice(Tone::Warning, "This page may be incomplete", list)) } }
    }

    async fn objects<T: Cached>(&self, namespace: Option<&str>) -> Result<Objects<T>, ListError> {
        let objects = match namespace {
            Some(namespace) => self.cx.list_in::<T>(namespace).await,
            None => self.cx.list_all::<T>().await,
        };
        match objects {
            Ok(objects) => Ok(objects),
            Err(Problem::Forbidden(message)) => Err(ListError::Forbidden(message)),
            Err(Problem::NotServed(message)) => Err(ListError::Failed(NotServed(message).into())),
            Err(problem) => Err(ListError::Failed(problem.into())),
        }
    }
}

impl Reader for CacheReader<'_> {
    fn platform(&self) -> &PlatformClient {
        &self.cx.platform
    }

    async fn list<K: Object>(&self, namespace: Option<&str>, _page_size: u32) -> Result<Vec<K>, ListError> {
        Ok(self.objects::<K>(namespace).await?.iter().cloned().collect())
    }

    async fn shoot_usage(&self, namespace: Option<&str>) -> Result<Vec<Arc<CachedShoot>>, ListError> {
        Ok(self.objects::<ShootSummary>(namespace).await?.iter().map(|shoot| shoot.usage.clone()).collect())
    }

    /// Asks the API server about an object that is not cached, so that the error is the one that a command gets.
    async fn get<K: Object>(&self, namespace: Option<&str>, name: &str) -> kube::Result<K> {
        let cached = self.objects::<K>(namespace).await.ok();
        match cached.and_then(|objects| objects.get(namespace.unwrap_or_default(), name)) {
            Some(object) => Ok(K::clone(&object)),
            None => self.cx.platform.get(namespace, name).await,
        }
    }

    fn note(&self, text: &str) {
        self.notes.lock().ignore_poison().push(text.to_owned());
    }
}

impl From<ListError> for Problem {
    fn from(error: ListError) -> Self {
        match error {
            ListError::Forbidden(message) => Problem::Forbidden(message),
            ListError::Failed(error) if error.is::<NotServed>() => Problem::NotServed(error.to_string()),
            ListError::Failed(error) => error.downcast::<Problem>().unwrap_or_else(Problem::from),
        }
    }
}
