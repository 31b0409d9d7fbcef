//! Pulls from mock registries on loopback ports. The end-to-end suite covers a real registry with a password.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::json;

use super::*;

const FILE: &str = "release-manifests/a.yaml";

/// Serves the status line, with optional headers, and the body that `respond` returns for a request's head.
fn serve(respond: impl Fn(&str) -> (String, Vec<u8>) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(&stream);
            let (status, body) = if reader.fill_buf().unwrap().starts_with(b"G") {
                let lines = reader.lines().map_while(Result::ok).take_while(|line| !line.is_empty());
                respond(&lines.map(|line| line + "\n").collect::<String>())
            } else {
                ("400 Bad Request".to_owned(), Vec::new())
            };
            let head = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n", body.len());
            let _ = stream.write_all(&[head.as_bytes(), &body].concat());
        }
    });
    address
}

/// Returns a manifest and its only layer.
fn image() -> (Vec<u8>, Vec<u8>) {
    let (mut archive, mut header) = (tar::Builder::new(Vec::new()), tar::Header::new_gnu());
    header.set_size(2);
    archive.append_data(&mut header, FILE, &b"{}"[..]).unwrap();
    let layer = archive.into_inner().unwrap();
    let manifest = json!({"layers": [{"digest": Digest::sha256(&layer).to_string(), "size": layer.len()}]});
    (manifest.to_string().into_bytes(), layer)
}

fn ok(body: impl Into<Vec<u8>>) -> (String, Vec<u8>) {
    ("200 OK".to_owned(), body.into())
}

fn failure(status: u16, retry_after: u32) -> (String, Vec<u8>) {
    (format!("{status} Error\r\nRetry-After: {retry_after}"), Vec::new())
}

fn pull(reference: &str, password: Option<&str>) -> Result<(String, Files), String> {
    let basic_auth = password.map(|password| allotment_http::basic_auth("a", password));
    let credentials = Credentials { basic_auth, origin: "origin".to_owned() };
    pull_as(&Reference::parse(reference).unwrap(), &credentials, false).map_err(|error| format!("{error:#}"))
}

/// Starts a registry whose tokens expire after one request, and whose blobs are on another server.
fn token_registry(field: &'static str, required: &'static str) -> String {
    let storage = serve(|head| ok(if head.contains("authorization") { Vec::new() } else { image().1 }));
    let valid = Arc::new(AtomicU32::new(0));
    let issued = valid.clone();
    let tokens = serve(move |head| {
        if head.starts_with("GET /token?scope=repository%3Ateam%2Fa%3Apull&service=test ") && head.contains(required) {
            return ok(json!({field: issued.load(Ordering::SeqCst).to_string()}).to_string());
        }
        ("401 Unauthorized".to_owned(), Vec::new())
    });
    serve(move |head| {
        if !head.contains(&format!("authorization: Bearer {}\n", valid.load(Ordering::SeqCst))) {
            let challenge = format!(r#"Bearer realm="http://{tokens}/token",service="test""#);
            return (format!("401 Unauthorized\r\nWWW-Authenticate: {challenge}"), Vec::new());
        }
        valid.fetch_add(1, Ordering::SeqCst);
        if head.starts_with("GET /v2/team/a/manifests/1 ") {
            return ok(image().0);
        }
        (format!("307 Temporary Redirect\r\nLocation: http://{storage}/blob?signature"), Vec::new())
    })
}

#[test]
fn renews_tokens_and_hides_them_from_the_storage_server() {
    for (field, required, password) in [("token", "", None), ("access_token", "Basic YTpi\n", Some("b"))] {
        let registry = token_registry(field, required);
        let (reference, files) = pull(&format!("{registry}/team/a:1"), password).unwrap();
        assert_eq!(reference, format!("{registry}/team/a@{}", Digest::sha256(&image().0)));
        assert_eq!(files[FILE], b"{}");
    }
}

#[test]
fn a_rejected_password_suggests_a_login() {
    let error = pull(&format!("{}/team/a:1", token_registry("token", "Basic YTpi\n")), Some("wrong")).unwrap_err();
    assert!(error.contains("denied access (origin); run `docker login"), "{error}");
}

#[test]
fn sends_the_password_only_if_the_registry_asks() {
    for status in ["401 Unauthorized\r\nWWW-Authenticate: Basic realm=\"test\"", "200 OK"] {
        let registry = serve(move |head| match head.split(' ').nth(1).unwrap() {
            "/v2/" => (status.to_owned(), Vec::new()),
            _ if head.contains("Basic YTpi\n") != status.starts_with("401") => ("500 Error".to_owned(), Vec::new()),
            "/v2/a/manifests/1" => ok(image().0),
            _ => ok(image().1),
        });
        pull(&format!("{registry}/a:1"), Some("b")).unwrap();
    }
}

#[test]
fn rejects_bad_manifest_responses() {
    let other = Digest::sha256(b"other").to_string();
    let unknown = json!({"errors": [{"code": "MANIFEST_UNKNOWN", "message": "manifest unknown"}]}).to_string();
    for (version, response, expected) in [
        (format!("@{other}"), ok(image().0), other.as_str()),
        (":1".to_owned(), (format!("200 OK\r\nDocker-Content-Digest: {other}"), image().0), &other),
        (":1".to_owned(), ok(vec![b' '; 5 << 20]), "exceeds the limit of 4 MiB"),
        (":1".to_owned(), ("404 Not Found".to_owned(), unknown.into()), "responded with \"manifest unknown\""),
        (":1".to_owned(), failure(503, 0), "is unavailable: it responded with HTTP status 503"),
        (":1".to_owned(), failure(429, 3600), "is enforcing a rate limit"),
        (":1".to_owned(), failure(403, 0), "denied access (origin); run `docker login"),
    ] {
        let error = pull(&format!("{}/a{version}", serve(move |_| response.clone())), None).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn retries_each_request_after_a_rate_limit_or_an_outage() {
    let requests = AtomicU32::new(0);
    let registry = serve(move |head| match requests.fetch_add(1, Ordering::SeqCst) % 3 {
        0 => failure(429, 0),
        1 => failure(502, 0),
        _ => ok(if head.contains("/blobs/") { image().1 } else { image().0 }),
    });
    assert_eq!(pull(&format!("{registry}/a:1"), None).unwrap().1[FILE], b"{}");
}

#[test]
fn an_outage_of_the_token_service_is_no_denial() {
    let challenge = format!(r#"Bearer realm="http://{}/token""#, serve(|_| failure(503, 0)));
    let registry = serve(move |_| (format!("401 Unauthorized\r\nWWW-Authenticate: {challenge}"), Vec::new()));
    let error = pull(&format!("{registry}/a:1"), None).unwrap_err();
    assert!(error.starts_with(&format!("the token service of {registry} is unavailable")), "{error}");
}
