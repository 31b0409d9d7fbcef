//! Tests of the client against servers and proxies on loopback ports.

use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use allotment_pki::tls::{ServerVerifier, client_builder};
use allotment_pki::{CertificateAuthority, KeySource as _, Leaf, LeafUsage, RandomKeys};
use http::HeaderMap;
use http::header::AUTHORIZATION;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{PrivateKeyDer, UnixTime};
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use crate::{BlockingClient, Client, Error, Proxy, basic_auth};

/// Handles each connection on its own thread. Returns the host and port.
fn listen(handle: impl Fn(TcpStream) + Clone + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let handle = handle.clone();
            thread::spawn(move || handle(stream));
        }
    });
    address
}

fn read_head(stream: impl Read) -> String {
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>().join("\n")
}

/// Redirects `/to/LOCATION` and `/loop`, and echoes the head of any other request.
fn respond(mut stream: impl Read + Write) {
    let head = read_head(&mut stream);
    let path = head.split(' ').nth(1).unwrap_or_default();
    let status = match path.strip_prefix("/to/").or((path == "/loop").then_some(path)) {
        Some(location) => format!("307 Temporary Redirect\r\nLocation: {location}"),
        None => "200 OK".to_owned(),
    };
    let _ = write!(stream, "HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n{head}", head.len());
}

/// Starts a server with a new CA. Returns its address and a client that trusts it.
fn tls_server() -> (String, Client) {
    let now = UnixTime::now().as_secs().cast_signed();
    let authority = CertificateAuthority::new("ca", RandomKeys.generate().unwrap(), now, 3600).unwrap();
    let (usage, names) = (LeafUsage::Peer, vec!["127.0.0.1".into()]);
    let leaf = Leaf { common_name: "server".to_owned(), organization: None, usage, names, lifetime_secs: 3600 };
    let pair = authority.issue(&leaf, RandomKeys.generate().unwrap(), now).unwrap();
    let key = PrivateKeyDer::from_pem_slice(pair.key_pem().as_bytes()).unwrap();
    let builder = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = Arc::new(builder.with_single_cert(vec![pair.certificate().der().to_vec().into()], key).unwrap());
    let address = listen(move |tcp| respond(StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), tcp)));
    let verifier = ServerVerifier::from_pem(authority.certificate().to_pem().as_bytes()).unwrap();
    (address, Client::direct(Arc::new(client_builder(Arc::new(verifier)).with_no_client_auth())))
}

fn with_proxy(mut client: Client, url: String) -> Client {
    client.select_proxy = Box::new(move |_| Ok(Proxy::parse(&url)));
    client
}

fn get(client: Client, url: &str, headers: HeaderMap) -> Result<String, Error> {
    let client = BlockingClient::new(client, Some(Duration::from_secs(120))).unwrap();
    let bytes = client.get(url, headers)?.into_body().into_bytes(1024)?;
    Ok(String::from_utf8(bytes).unwrap())
}

#[test]
fn credentials_stay_with_their_origin() {
    let (first, second) = (listen(respond), listen(respond));
    let headers = HeaderMap::from_iter([(AUTHORIZATION, basic_auth("a@", "b"))]);
    for (user_info, headers) in [("", headers), ("a%40:b@", HeaderMap::new())] {
        let head = |path: &str| get(Client::insecure(), &format!("http://{user_info}{first}{path}"), headers.clone());
        let same = head("/to//end").unwrap();
        assert!(same.contains("authorization: Basic YUA6Yg==") && same.contains(&format!("host: {first}")), "{same}");
        for path in [format!("/to/http://{second}/end"), format!("/to/http://{second}/to/http://{first}/end")] {
            let other = head(&path).unwrap();
            assert!(other.starts_with("GET /end ") && !other.contains("authorization"), "{other}");
        }
    }
}

#[test]
fn limits_redirects_and_bodies() {
    let server = listen(respond);
    let error = |path: &str| get(Client::insecure(), &format!("http://{server}{path}"), HeaderMap::new()).unwrap_err();
    assert!(matches!(error("/loop"), Error::TooManyRedirects));
    assert!(matches!(error(&format!("/to/ftp://{server}/")), Error::Url));
    assert!(matches!(error(&"/long".repeat(300)), Error::TooLarge(1024)));
}

#[test]
fn verifies_the_server_and_rejects_a_downgrade() {
    let ((server, client), (other, other_client), plain) = (tls_server(), tls_server(), listen(respond));
    let error = get(tls_server().1, &format!("https://{server}/?secret"), HeaderMap::new()).unwrap_err().to_string();
    assert!(error.contains("certificate") && !error.contains("secret"), "{error}");
    let result = get(client, &format!("https://{server}/to/http://{plain}/"), HeaderMap::new());
    assert!(matches!(result, Err(Error::Downgrade)), "{result:?}");
    get(other_client.allow_downgrade(), &format!("https://{other}/to/http://{plain}/"), HeaderMap::new()).unwrap();
}

#[test]
fn a_proxy_forwards_plain_requests() {
    let (server, proxy) = (listen(drop), listen(respond));
    let client = with_proxy(Client::insecure(), format!("a:b@{proxy}"));
    let head = get(client, &format!("http://{server}/x?y"), HeaderMap::new()).unwrap();
    assert!(head.starts_with(&format!("GET http://{server}/x?y ")), "{head}");
    assert!(head.contains("proxy-authorization: Basic YTpi"), "{head}");
}

#[test]
fn a_proxy_tunnels_tls() {
    let ((server, client), (sender, heads)) = (tls_server(), mpsc::channel());
    let target = server.clone();
    let proxy = listen(move |mut client| {
        sender.send(read_head(&client)).unwrap();
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
        let server = TcpStream::connect(&target).unwrap();
        thread::scope(|scope| {
            scope.spawn(|| io::copy(&mut &client, &mut &server));
            let _ = io::copy(&mut &server, &mut &client);
        });
    });
    let url = format!("https://{server}/x");
    let head = get(with_proxy(client, format!("http://a:b@{proxy}")), &url, HeaderMap::new()).unwrap();
    assert!(head.starts_with("GET /x ") && !head.contains("authorization"), "{head}");
    let connect = heads.recv().unwrap();
    assert!(connect.starts_with(&format!("CONNECT {server} ")) && connect.contains("Basic YTpi"), "{connect}");

    let closed = listen(drop);
    let error = get(with_proxy(Client::insecure(), format!("a:b@{closed}")), &url, HeaderMap::new()).unwrap_err();
    assert!(error.to_string().starts_with(&format!("the proxy {closed} failed: ")), "{error}");
}

#[test]
fn a_truncated_body_keeps_failing() {
    let server = listen(|mut stream| {
        read_head(&stream);
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\npart").unwrap();
    });
    let client = BlockingClient::new(Client::insecure(), None).unwrap();
    let mut body = client.get(&format!("http://{server}"), HeaderMap::new()).unwrap().into_body();
    body.read_to_end(&mut Vec::new()).unwrap_err();
    body.read_to_end(&mut Vec::new()).unwrap_err();
}

#[test]
fn a_stalled_server_times_out() {
    let timeout = Duration::from_millis(100);
    for response in ["", "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\npart"] {
        let server = listen(move |mut stream| {
            read_head(&stream);
            let _ = stream.write_all(response.as_bytes());
            let _ = io::copy(&mut stream, &mut io::sink());
        });
        let mut impatient = Client::insecure();
        impatient.read_timeout = timeout;
        for (client, total) in [(impatient, None), (Client::insecure(), Some(timeout))] {
            let client = BlockingClient::new(client, total).unwrap();
            let response = client.get(&format!("http://{server}"), HeaderMap::new());
            let result = response.and_then(|response| response.into_body().into_bytes(9));
            assert!(matches!(result, Err(Error::Timeout(_))), "{result:?}");
        }
    }
}
