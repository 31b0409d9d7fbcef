//! The console's HTTP server.
//!
//! | Request | Token | Response |
//! |---|---|---|
//! | `GET /assets/NAME` | No | A file that is compiled into the binary |
//! | `GET /api/views/PATH` | Yes | Server-sent events, each with the complete view at `/PATH` |
//! | `POST /api/actions/NAME` | Yes | The result of an action |
//! | `GET /PATH` | No | The page frame, which contains no data |

use std::convert::Infallible;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, LocalBoxStream, StreamExt as _};
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, Request, StatusCode};
use http_body::Frame;
use http_body_util::{BodyExt as _, Either, Full, Limited, StreamBody};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinSet, spawn_local};
use tokio::time::{sleep, timeout};

use crate::context::Reads;
use crate::guard::SECURITY_HEADERS;
use crate::location::Location;
use crate::problem::Problem;
use crate::state::Console;
use crate::{actions, layout, routes};

/// The shortest interval between two renderings of a view, which combines bursts of changes.
const MIN_RENDER_INTERVAL: Duration = Duration::from_millis(200);
/// The longest one, after which ages and uncached objects are refreshed.
const MAX_RENDER_INTERVAL: Duration = Duration::from_secs(5);
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// The delay after a failed accept, which usually means that file descriptors are exhausted.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// A browser opens at most six.
const MAX_CONNECTIONS: usize = 256;
/// An action's arguments are a few short strings.
const MAX_BODY_BYTES: usize = 64 * 1024;

const TEXT: &str = "text/plain; charset=utf-8";
const ASSETS: [(&str, &str, &str); 4] = [
    ("/assets/console.css", "text/css; charset=utf-8", include_str!("assets/console.css")),
    ("/assets/views.css", "text/css; charset=utf-8", include_str!("assets/views.css")),
    ("/assets/console.js", "text/javascript; charset=utf-8", include_str!("assets/console.js")),
    ("/assets/icon.svg", "image/svg+xml", include_str!("assets/icon.svg")),
];

type Events = LocalBoxStream<'static, Result<Frame<Bytes>, Infallible>>;

type Response = http::Response<Either<Full<Bytes>, StreamBody<Events>>>;

/// Serves connections until `stop` completes. It must run in a `LocalSet`.
pub(crate) async fn serve(listener: TcpListener, console: Rc<Console>, stop: impl Future<Output = ()>) {
    let mut stop = pin!(stop);
    let mut connections = JoinSet::new();
    let mut sweep = tokio::time::interval(SWEEP_INTERVAL);
    loop {
        tokio::select! {
            biased;
            () = &mut stop => return,
            Some(_) = connections.join_next() => {}
            _ = sweep.tick() => console.cache.stop_idle_watches(),
            accepted = listener.accept(), if connections.len() < MAX_CONNECTIONS => match accepted {
                Ok((socket, _)) => _ = connections.spawn_local(serve_connection(socket, console.clone())),
                Err(_) => sleep(ACCEPT_RETRY_INTERVAL).await,
            },
        }
    }
}

async fn serve_connection(socket: TcpStream, console: Rc<Console>) {
    let _ = socket.set_nodelay(true);
    let service = service_fn(move |request| {
        let console = console.clone();
        async move { Ok::<_, Infallible>(handle(console, request).await) }
    });
    // The timer enables the timeout for request headers. An error means that the browser has left.
    let _ = http1::Builder::new().timer(TokioTimer::new()).serve_connection(TokioIo::new(socket), service).await;
}

async fn handle(console: Rc<Console>, request: Request<Incoming>) -> Response {
    let (head, body) = request.into_parts();
    if let Err(reason) = console.guard.check_origin(&head.method, &head.headers) {
        return full(StatusCode::FORBIDDEN, TEXT, reason);
    }
    let (path, is_get) = (head.uri.path(), head.method == Method::GET);
    if is_get && !path.starts_with("/api/") {
        return match ASSETS.iter().find(|(name, ..)| *name == path) {
            Some(&(_, content_type, text)) => full(StatusCode::OK, content_type, text),
            None => full(StatusCode::OK, "text/html; charset=utf-8", layout::frame().into_string()),
        };
    }
    if !console.guard.has_token(&head.headers) {
        return full(StatusCode::UNAUTHORIZED, TEXT, "the token is wrong; open the URL that `allot console` printed");
    }
    match (path.strip_prefix("/api/views/"), path.strip_prefix("/api/actions/")) {
        (Some(view), _) if is_get => {
            let events = watch(console, Location::parse(view, head.uri.query().unwrap_or_default()));
            respond(StatusCode::OK, "text/event-stream", Either::Right(StreamBody::new(events)))
        }
        (_, Some(action)) if head.method == Method::POST => {
            let (status, reply) = match perform(console, action.to_owned(), body).await {
                Ok(reply) => (StatusCode::OK, reply),
                Err(problem) => (problem.status(), actions::Reply::from(problem)),
            };
            full(status, "application/json", json!(reply).to_string())
        }
        _ => full(StatusCode::NOT_FOUND, TEXT, "not found"),
    }
}

/// Renders a view, and again whenever it may have changed. An unchanged view is sent as a comment.
fn watch(console: Rc<Console>, location: Location) -> Events {
    let next = move |previous: Option<(Reads, String)>| {
        let (console, location) = (console.clone(), location.clone());
        async move {
            if let Some((reads, _)) = &previous {
                sleep(MIN_RENDER_INTERVAL).await;
                let _ = timeout(MAX_RENDER_INTERVAL, reads.changed()).await;
            }
            let cx = console.context(location.clone());
            let view = routes::render(&cx).await;
            let reads = cx.into_reads();
            let event = format!("data: {}\n\n", json!(layout::update(&console, &location, view, &reads)));
            let is_new = previous.is_none_or(|(_, last)| last != event);
            let bytes = Bytes::from(if is_new { event.clone() } else { ":\n\n".to_owned() });
            Some((Ok(Frame::data(bytes)), Some((reads, event))))
        }
    };
    stream::unfold(None, next).boxed_local()
}

async fn perform(console: Rc<Console>, action: String, body: Incoming) -> Result<actions::Reply, Problem> {
    let invalid = |cause: &dyn std::fmt::Display| Problem::Invalid(format!("cannot read the arguments: {cause}"));
    let body = Limited::new(body, MAX_BODY_BYTES).collect().await.map_err(|error| invalid(&error))?;
    let form: actions::Form = serde_json::from_slice(&body.to_bytes()).map_err(|error| invalid(&error))?;
    // An action with several writes finishes even if the browser leaves.
    let task = spawn_local(async move { Box::pin(actions::perform(&console, &action, &form)).await });
    task.await.map_err(|error| Problem::Failed(error.to_string()))?
}

fn full(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response {
    respond(status, content_type, Either::Left(Full::new(body.into())))
}

fn respond(status: StatusCode, content_type: &'static str, body: Either<Full<Bytes>, StreamBody<Events>>) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    for (name, value) in SECURITY_HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
