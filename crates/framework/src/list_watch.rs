//! Lists a collection and then watches it, with the events and errors of kube's `watcher`.
//!
//! kube's watcher is generic, so it is compiled again for every kind, together with a second decoder for that kind. This
//! one works on JSON text, and only its [`Decode`] function knows the kind.

use std::any::Any;
use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use allotment_machinery::json::scan::{field, items, seek};
use allotment_machinery::json::{self, Value};
use futures::stream::{self, BoxStream};
use futures::{AsyncBufReadExt, StreamExt};
use http::header::{ACCEPT_ENCODING, HeaderValue};
use kube::api::{ListParams, WatchParams};
use kube::core::{ListMeta, Request, Status};
use kube::runtime::watcher::{Config, Error, Event};
use kube::{Api, Client, Resource};
use serde::Deserialize;
use serde::de::{DeserializeOwned, Error as _, IgnoredAny};

use super::ObjectKey;
use super::decode::{Scanned, decode, without_managed_fields};

/// Time without an event after which a connection counts as dead. The server ends each watch after 290 seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(295);

/// A function that decodes one object of the watched kind.
pub(crate) type Decode = fn(&str) -> serde_json::Result<AnyObject>;

/// A cache that a watch fills, and that also stores the responses to its own writes.
pub trait Consumer: Send + Sync {
    /// Returns whether the cache already has this version of an object.
    fn has(&self, key: &ObjectKey, version: u64) -> bool;

    /// Receives the resource version of a list just before its `InitDone`, which cannot carry it.
    fn set_list_version(&self, version: u64);

    /// Learns that the server does not serve the kind, or forbids its list. The watch keeps retrying.
    fn note_refused_list(&self) {}
}

/// A decoded object with its type erased.
pub(crate) struct AnyObject {
    resource_version: Option<String>,
    object: Box<dyn Any + Send>,
}

impl AnyObject {
    pub(crate) fn new<K: Resource + Send + 'static>(object: K) -> Self {
        AnyObject { resource_version: object.meta().resource_version.clone(), object: Box::new(object) }
    }
}

/// Returns the events of the objects that `config` selects. Use this instead of kube's `watcher`.
///
/// The stream never ends. After an error, the next poll retries at once, so the caller must back off.
pub fn watch_events<K>(api: Api<K>, config: Config) -> BoxStream<'static, Result<Event<K>, Error>>
where
    K: Resource + DeserializeOwned + Send + 'static,
{
    ListWatch::of_kind(api, config).events().map(|event| event.map(downcast)).boxed()
}

/// Returns the events of the collection at the URL path `path`, like [`watch_events`], for a kind without a Rust type.
pub fn watch_json(client: Client, path: &str, config: Config) -> BoxStream<'static, Result<Event<Value>, Error>> {
    let decode: Decode = |text| {
        let object = json::parse(text.as_bytes()).map_err(serde_json::Error::custom)?;
        let version = object.at(&["metadata", "resourceVersion"]).and_then(Value::as_str);
        Ok(AnyObject { resource_version: version.map(str::to_owned), object: Box::new(object) })
    };
    let source =
        Source { client, collection: Request::new(path), config, metadata_only: false, decode, consumers: Vec::new() };
    ListWatch { source, state: State::Unlisted }.events().map(|event| event.map(downcast)).boxed()
}

/// Returns the state of one object at the start and after each change. `None` means that it does not exist.
pub fn watch_object<K>(api: Api<K>, name: &str) -> BoxStream<'static, Result<Option<K>, Error>>
where
    K: Resource + DeserializeOwned + Send + 'static,
{
    let mut listed = None;
    let states =
        watch_events(api, Config::default().fields(&format!("metadata.name={name}"))).filter_map(move |event| {
            std::future::ready(match event {
                Ok(Event::Init) => {
                    listed = None;
                    None
                }
                Ok(Event::InitApply(object)) => {
                    listed = Some(object);
                    None
                }
                Ok(Event::InitDone) => Some(Ok(listed.take())),
                Ok(Event::Apply(object)) => Some(Ok(Some(object))),
                Ok(Event::Delete(_)) => Some(Ok(None)),
                Err(error) => Some(Err(error)),
            })
        });
    states.boxed()
}

/// Restores the type of an event's object, which must be a `K`.
pub(crate) fn downcast<K: 'static>(event: Event<AnyObject>) -> Event<K> {
    let typed = |erased: AnyObject| *erased.object.downcast().expect("a watch decodes objects of one type");
    match event {
        Event::Init => Event::Init,
        Event::InitApply(object) => Event::InitApply(typed(object)),
        Event::InitDone => Event::InitDone,
        Event::Apply(object) => Event::Apply(typed(object)),
        Event::Delete(object) => Event::Delete(typed(object)),
    }
}

/// The watch of one collection.
pub(crate) struct ListWatch {
    source: Source,
    state: State,
}

struct Source {
    client: Client,
    collection: Request,
    /// Only the selectors and the page size apply.
    config: Config,
    metadata_only: bool,
    decode: Decode,
    consumers: Vec<Box<dyn Consumer>>,
}

enum State {
    Unlisted,
    /// The objects of a page that have not been delivered yet, and what follows them.
    Listing(VecDeque<AnyObject>, AfterPage),
    /// Events after `resource_version` come next. `lines` is `None` until the watch is open.
    Watching {
        resource_version: String,
        lines: Option<BoxStream<'static, io::Result<String>>>,
    },
}

enum AfterPage {
    List { continue_token: Option<String> },
    Watch { resource_version: String },
}

/// A list or a bookmark, without its contents.
#[derive(Deserialize)]
struct Listed {
    #[serde(default)]
    metadata: ListMeta,
}

/// One line of a watch response.
enum Line {
    Applied(AnyObject),
    /// An added or modified object that need not be decoded.
    Known {
        resource_version: u64,
    },
    Deleted(AnyObject),
    Bookmark(Listed),
    Failure(Box<Status>),
}

impl ListWatch {
    pub(crate) fn of_kind<K: Resource + DeserializeOwned + Send + 'static>(api: Api<K>, config: Config) -> Self {
        let collection = Request::new(api.resource_url());
        let metadata_only = K::metadata_api();
        let decode: Decode = |json| decode::<K>(json).map(AnyObject::new);
        let source =
            Source { client: api.into_client(), collection, config, metadata_only, decode, consumers: Vec::new() };
        ListWatch { source, state: State::Unlisted }
    }

    /// Sets the caches that get the events. The watch omits an event if all of them have its object, which saves
    /// decoding it. It also drops the managed fields, as caches do.
    pub(crate) fn with_consumers(mut self, consumers: Vec<Box<dyn Consumer>>) -> Self {
        self.source.consumers = consumers;
        self
    }

    pub(crate) fn events(self) -> BoxStream<'static, Result<Event<AnyObject>, Error>> {
        let next = async |mut watch: Self| loop {
            if let Some(event) = watch.step().await.transpose() {
                return Some((event, watch));
            }
        };
        stream::unfold(self, next).boxed()
    }

    /// Advances the state. Returns `None` if the step produced no event.
    async fn step(&mut self) -> Result<Option<Event<AnyObject>>, Error> {
        let ListWatch { source, state } = self;
        match state {
            State::Unlisted => {
                *state = State::Listing(VecDeque::new(), AfterPage::List { continue_token: None });
                Ok(Some(Event::Init))
            }
            State::Listing(objects, _) if !objects.is_empty() => Ok(objects.pop_front().map(Event::InitApply)),
            State::Listing(_, AfterPage::List { continue_token }) => {
                let continue_token = continue_token.take();
                // A list that fails starts again from its first page.
                *state = State::Unlisted;
                *state = source.list(continue_token).await?;
                Ok(None)
            }
            State::Listing(_, AfterPage::Watch { resource_version }) => {
                let version = resource_version.parse().unwrap_or(0);
                source.consumers.iter().for_each(|consumer| consumer.set_list_version(version));
                *state = State::Watching { resource_version: std::mem::take(resource_version), lines: None };
                Ok(Some(Event::InitDone))
            }
            State::Watching { resource_version, lines: lines @ None } => {
                *lines = Some(source.watch(resource_version).await.map_err(Error::WatchStartFailed)?);
                Ok(None)
            }
            State::Watching { lines: Some(lines), .. } => {
                match tokio::time::timeout(IDLE_TIMEOUT, lines.next()).await {
                    Ok(Some(Ok(line))) => self.apply_line(&line),
                    Ok(Some(Err(error))) if !is_disconnect(&error) => {
                        self.reconnect();
                        Err(Error::WatchFailed(kube::Error::ReadEvents(error)))
                    }
                    Ok(_) | Err(_) => {
                        self.reconnect();
                        Ok(None)
                    }
                }
            }
        }
    }

    fn apply_line(&mut self, line: &str) -> Result<Option<Event<AnyObject>>, Error> {
        let (version, event) = match self.source.parse_line(line) {
            Ok(Line::Known { resource_version }) => (Some(resource_version.to_string()), None),
            Ok(Line::Applied(object)) => (object.resource_version.clone(), Some(Event::Apply(object))),
            Ok(Line::Deleted(object)) => (object.resource_version.clone(), Some(Event::Delete(object))),
            Ok(Line::Bookmark(bookmark)) => (bookmark.metadata.resource_version, None),
            Ok(Line::Failure(status)) => {
                if status.code == 410 {
                    self.state = State::Unlisted;
                }
                return Err(Error::WatchError(status));
            }
            // The connection ended within the line. The next watch repeats the event.
            Err(error) if error.is_eof() => return Ok(None),
            Err(error) => return Err(Error::WatchFailed(kube::Error::SerdeError(error))),
        };
        let Some(version) = version.filter(|version| !version.is_empty()) else {
            self.state = State::Unlisted;
            return Err(Error::NoResourceVersion);
        };
        if let State::Watching { resource_version, .. } = &mut self.state {
            *resource_version = version;
        }
        Ok(event)
    }

    fn reconnect(&mut self) {
        if let State::Watching { lines, .. } = &mut self.state {
            *lines = None;
        }
    }
}

impl Source {
    async fn list(&self, continue_token: Option<String>) -> Result<State, Error> {
        let page = self.page(continue_token).await;
        if matches!(&page, Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404)) {
            self.consumers.iter().for_each(|consumer| consumer.note_refused_list());
        }
        let (objects, metadata) = page.map_err(Error::InitialListFailed)?;
        let present = |text: Option<String>| text.filter(|text| !text.is_empty());
        let next = match (present(metadata.continue_), present(metadata.resource_version)) {
            (continue_token @ Some(_), _) => AfterPage::List { continue_token },
            (None, Some(resource_version)) => AfterPage::Watch { resource_version },
            (None, None) => return Err(Error::NoResourceVersion),
        };
        Ok(State::Listing(objects, next))
    }

    async fn page(&self, continue_token: Option<String>) -> Result<(VecDeque<AnyObject>, ListMeta), kube::Error> {
        let Config { label_selector, field_selector, page_size: limit, .. } = self.config.clone();
        let params = ListParams { label_selector, field_selector, limit, continue_token, ..ListParams::default() };
        let request =
            if self.metadata_only { self.collection.list_metadata(&params) } else { self.collection.list(&params) };
        let mut request = request.map_err(kube::Error::BuildRequest)?;
        // kube's tracing layer names the request's span after this extension.
        request.extensions_mut().insert("list");
        let text = self.client.request_text(request).await?;
        let Listed { metadata } = decode(&text).map_err(kube::Error::SerdeError)?;
        let listed = field(&text, "items").into_iter().flat_map(items);
        let objects: Result<_, _> = listed.map(|object| self.decode_object(object)).collect();
        Ok((objects.map_err(kube::Error::SerdeError)?, metadata))
    }

    async fn watch(&self, resource_version: &str) -> Result<BoxStream<'static, io::Result<String>>, kube::Error> {
        let Config { label_selector, field_selector, .. } = self.config.clone();
        let params = WatchParams { label_selector, field_selector, ..WatchParams::default() };
        let request = if self.metadata_only {
            self.collection.watch_metadata(&params, resource_version)
        } else {
            self.collection.watch(&params, resource_version)
        };
        let mut request = request.map_err(kube::Error::BuildRequest)?;
        request.extensions_mut().insert("watch");
        // Kubernetes 1.37 compresses each event separately, which kube's decompression cannot read.
        request.headers_mut().insert(ACCEPT_ENCODING, HeaderValue::from_static("identity"));
        Ok(self.client.request_stream(request).await?.lines().boxed())
    }

    fn decode_object(&self, object: &str) -> serde_json::Result<AnyObject> {
        if self.consumers.is_empty() { (self.decode)(object) } else { (self.decode)(&without_managed_fields(object)) }
    }

    fn parse_applied(&self, object: &str) -> serde_json::Result<Line> {
        if self.consumers.is_empty() {
            return (self.decode)(object).map(Line::Applied);
        }
        let scanned = Scanned::of(object);
        if let Some((key, resource_version)) = scanned.identify()
            && self.consumers.iter().all(|consumer| consumer.has(&key, resource_version))
        {
            return Ok(Line::Known { resource_version });
        }
        (self.decode)(&scanned.without_managed_fields()).map(Line::Applied)
    }

    fn parse_line(&self, line: &str) -> serde_json::Result<Line> {
        // API servers put the object last, which saves the search for its end. Any other text fails to decode.
        let last_value = seek(line, "object").and_then(|rest| rest.strip_suffix('}'));
        self.parse_event(line, last_value).or_else(|_| self.parse_event(line, field(line, "object")))
    }

    fn parse_event(&self, line: &str, object: Option<&str>) -> serde_json::Result<Line> {
        match (field(line, "type"), object) {
            (Some(r#""ADDED""# | r#""MODIFIED""#), Some(object)) => self.parse_applied(object),
            (Some(r#""DELETED""#), Some(object)) => self.decode_object(object).map(Line::Deleted),
            (Some(r#""BOOKMARK""#), Some(object)) => decode(object).map(Line::Bookmark),
            (Some(r#""ERROR""#), Some(object)) => decode(object).map(Line::Failure),
            _ => decode::<IgnoredAny>(line).and(Err(serde_json::Error::custom("the line is not a watch event"))),
        }
    }
}

/// Returns whether the server or a proxy closed the connection, which is routine for a long watch.
fn is_disconnect(error: &io::Error) -> bool {
    let mut causes = std::iter::successors(Some(error as &dyn std::error::Error), |cause| cause.source());
    causes.any(|cause| cause.downcast_ref::<io::Error>().is_some_and(|io| io.kind() == io::ErrorKind::UnexpectedEof))
}

#[cfg(test)]
mod tests;
