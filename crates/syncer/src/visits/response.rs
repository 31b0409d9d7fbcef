//! Renders the listener's responses. Anyone can get them, so they say nothing about a cluster but its progress.

use std::time::Duration;

use allotment_pki::sha256;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::{
    CACHE_CONTROL, CONNECTION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION, RETRY_AFTER, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderValue, Response, StatusCode};

use super::request::Client;

/// The path that the probe of a host requests, and the text by which it knows that the listener has answered.
pub(crate) const PROBE_PATH: &str = "/.well-known/allotment-probe";
pub(crate) const PROBE_ANSWER: &str = "This is the listener for visits.";

/// The seconds after which a page reloads, and after which another client should retry.
const RETRY_SECONDS: u16 = 2;
const TEXT: &str = "text/plain; charset=utf-8";
const HTML: &str = "text/html; charset=utf-8";
/// The page keeps the browser's own colors, which have enough contrast in both the light and the dark scheme.
const STYLE: &str = "body{font:1.125rem/1.5 system-ui,sans-serif;max-width:36rem;margin:15vh auto 0;padding:0 1rem}\
                     h1{font-size:1.75rem;line-height:1.2}";

/// The reason why a request gets no redirect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Notice {
    Waking,
    /// The Pods have been starting for this time.
    Starting(Duration),
    /// The request could not wait, or has waited for too long.
    NotReady,
    Failed,
    Unavailable,
    UnknownName,
}

impl Notice {
    /// Returns whether the notice ends without anyone's help.
    fn is_temporary(self) -> bool {
        matches!(self, Notice::Waking | Notice::Starting(_) | Notice::NotReady)
    }

    fn heading(self) -> &'static str {
        match self {
            Notice::Waking | Notice::Starting(_) => "This preview is starting",
            Notice::NotReady => "This preview is not ready yet",
            Notice::Failed => "The application did not start",
            Notice::Unavailable => "This preview is unavailable",
            Notice::UnknownName => "Nothing is published at this address",
        }
    }

    /// Returns the text below the heading. Backticks enclose commands.
    fn detail(self) -> String {
        match self {
            Notice::Waking => "Step 1 of 2: waking the preview.".to_owned(),
            Notice::Starting(elapsed) => {
                let seconds = elapsed.as_secs();
                let unit = if seconds == 1 { "second" } else { "seconds" };
                format!("Step 2 of 2: starting the application, {seconds} {unit} so far.")
            }
            Notice::NotReady => "Try again in a moment.".to_owned(),
            Notice::Failed => {
                "To find the cause, its owner can run `allot explain cluster` and `kubectl get pods -A`.".to_owned()
            }
            Notice::Unavailable => "Try again later, or ask its owner.".to_owned(),
            Notice::UnknownName => "Check the address.".to_owned(),
        }
    }
}

pub(super) fn render_notice(notice: Notice, client: Client) -> Response<String> {
    let status = if notice == Notice::UnknownName { StatusCode::NOT_FOUND } else { StatusCode::SERVICE_UNAVAILABLE };
    let mut response = match client {
        Client::Browser => respond(status, HTML, render_page(notice)),
        Client::Other => respond(status, TEXT, format!("{}. {}\n", notice.heading(), notice.detail())),
    };
    if client == Client::Browser {
        response.headers_mut().insert(CONTENT_SECURITY_POLICY, content_security_policy());
    }
    if notice.is_temporary() {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from(RETRY_SECONDS));
    }
    response
}

/// Renders a redirect after which the client repeats its method and body.
pub(super) fn render_redirect(location: &str) -> Response<String> {
    let mut response = respond(StatusCode::TEMPORARY_REDIRECT, TEXT, String::new());
    let location = HeaderValue::from_str(location).unwrap_or(HeaderValue::from_static("/"));
    response.headers_mut().insert(LOCATION, location);
    response
}

/// Renders the response for a path that programs request by themselves, or returns `None` for any other path.
///
/// These requests are no visits, so the routes stay at the listener even if the Pods run. A redirect would never end.
pub(super) fn render_automatic(path: &str) -> Option<Response<String>> {
    match path {
        "/robots.txt" => Some(respond(StatusCode::OK, TEXT, "User-agent: *\nDisallow: /\n".to_owned())),
        "/favicon.ico" => Some(respond(StatusCode::NOT_FOUND, TEXT, String::new())),
        _ => None,
    }
}

pub(super) fn render_probe_answer() -> Response<String> {
    respond(StatusCode::OK, TEXT, format!("{PROBE_ANSWER}\n"))
}

fn respond(status: StatusCode, content_type: &'static str, body: String) -> Response<String> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    // The application answers the same URL later, so neither a cache nor an open connection may bypass it.
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

/// Returns a policy that allows only the page's own style.
fn content_security_policy() -> HeaderValue {
    let hash = STANDARD.encode(sha256(STYLE.as_bytes()));
    let policy = format!("default-src 'none'; style-src 'sha256-{hash}'; base-uri 'none'; form-action 'none'");
    HeaderValue::from_str(&policy).unwrap_or(HeaderValue::from_static("default-src 'none'"))
}

fn render_page(notice: Notice) -> String {
    let heading = notice.heading();
    let detail = render_commands(&notice.detail());
    let mut refresh = String::new();
    // An empty reference is the page's own URL, so the page needs no text from the request.
    let mut next_step = r#"<a href="">Try again</a>"#;
    if notice.is_temporary() {
        refresh = format!(r#"<meta http-equiv="refresh" content="{RETRY_SECONDS}">"#);
        next_step = "This page reloads by itself, and shows the application once it is ready.";
    }
    format!(
        r#"<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<meta name="robots" content="noindex">
{refresh}
<title>{heading}</title>
<style>{STYLE}</style>
</head>
<body>
<main>
<h1>{heading}</h1>
<p>{detail}</p>
<p>{next_step}</p>
</main>
</body>
</html>
"#
    )
}

/// Replaces each pair of backticks with a `code` element.
fn render_commands(text: &str) -> String {
    let mut html = text.to_owned();
    while html.contains('`') {
        html = html.replacen('`', "<code>", 1).replacen('`', "</code>", 1);
    }
    html
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_is_not_reused(response: &Response<String>) {
        assert_eq!(response.headers()[CACHE_CONTROL], "no-store");
        assert_eq!(response.headers()[CONNECTION], "close");
    }

    #[test]
    fn only_temporary_notices_reload_and_ask_for_a_retry() {
        // The notice, its status, whether it is temporary, and a part of its text.
        let cases: [(Notice, u16, bool, &str); 7] = [
            (Notice::Waking, 503, true, "Step 1 of 2"),
            (Notice::Starting(Duration::from_millis(1900)), 503, true, "1 second so far"),
            (Notice::Starting(Duration::from_secs(12)), 503, true, "12 seconds so far"),
            (Notice::NotReady, 503, true, "not ready yet"),
            (Notice::Failed, 503, false, "did not start"),
            (Notice::Unavailable, 503, false, "preview is unavailable"),
            (Notice::UnknownName, 404, false, "Nothing is published"),
        ];
        for (notice, status, is_temporary, text) in cases {
            let page = render_notice(notice, Client::Browser);
            let plain = render_notice(notice, Client::Other);
            for response in [&page, &plain] {
                assert_eq!(response.status().as_u16(), status, "{notice:?}");
                assert_eq!(response.headers().contains_key(RETRY_AFTER), is_temporary, "{notice:?}");
                assert!(response.body().contains(text), "{}", response.body());
                assert_is_not_reused(response);
            }
            assert_eq!(page.headers()[CONTENT_TYPE], HTML);
            assert_eq!(page.body().contains(r#"http-equiv="refresh""#), is_temporary, "{notice:?}");
            assert_eq!(page.body().contains(r#"<a href="">"#), !is_temporary, "{notice:?}");
            assert_eq!(plain.headers()[CONTENT_TYPE], TEXT);
            assert!(!plain.body().contains('<'), "{}", plain.body());
        }
    }

    #[test]
    fn page_of_a_failure_names_the_commands_and_allows_only_its_own_style() {
        let page = render_notice(Notice::Failed, Client::Browser);
        assert!(page.body().contains("<code>allot explain cluster</code> and <code>kubectl get pods -A</code>"));
        let (_, rest) = page.body().split_once("<style>").unwrap();
        let (style, _) = rest.split_once("</style>").unwrap();
        let hash = STANDARD.encode(sha256(style.as_bytes()));
        let policy = page.headers()[CONTENT_SECURITY_POLICY].to_str().unwrap();
        assert!(policy.starts_with(&format!("default-src 'none'; style-src 'sha256-{hash}';")), "{policy}");
    }

    #[test]
    fn redirect_keeps_the_method_and_is_not_reused() {
        let response = render_redirect("/a?b");
        assert_eq!(response.status(), StatusCode::TEMPORARY_REDIRECT);
        assert_eq!(response.headers()[LOCATION], "/a?b");
        assert_is_not_reused(&response);
    }

    #[test]
    fn robots_and_icons_get_a_final_response() {
        let robots = render_automatic("/robots.txt").unwrap();
        assert_eq!(robots.body(), "User-agent: *\nDisallow: /\n");
        assert_is_not_reused(&robots);
        assert_eq!(render_automatic("/favicon.ico").unwrap().status(), StatusCode::NOT_FOUND);
        assert!(render_automatic("/docs/robots.txt").is_none());
    }
}
