//! Tests against a mock of the host's API server on loopback, through the platform's own client.

use allotment_framework::client::{ClientConfig, Kubeconfig};
use http::{HeaderMap, Method};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::server;

use super::*;

async fn start() -> (HostPod, TcpListener) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let text = format!(
        "{{current-context: a, contexts: [{{name: a, context: {{cluster: a}}}}], \
         clusters: [{{name: a, cluster: {{server: 'http://{}'}}}}]}}",
        listener.local_addr().unwrap()
    );
    let kubeconfig = Kubeconfig::parse(text.as_bytes()).unwrap();
    let client = ClientConfig::new(&kubeconfig.context(None).unwrap()).unwrap().client().unwrap();
    (HostPod { client, namespace: "allot-v-1".to_owned(), name: "web-x".to_owned() }, listener)
}

/// Relays an upgrade to a host that sends `reply`. Also returns the request that the host received.
async fn relay(reply: &str) -> (Result<Response<RelayBody>, PodError>, String) {
    let (pod, listener) = start().await;
    let headers = [("connection", "Upgrade"), ("upgrade", "SPDY/3.1")];
    let headers = HeaderMap::from_iter(headers.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())));
    let request = RelayRequest { subresource: "exec", method: Method::POST, query: "command=ls".to_owned(), headers };
    let host = async {
        let (mut stream, mut head) = (listener.accept().await.unwrap().0, String::new());
        while !head.ends_with("\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap().into());
        }
        stream.write_all(format!("HTTP/1.1 {reply}").as_bytes()).await.unwrap();
        head
    };
    tokio::join!(pod.relay(request), host)
}

#[tokio::test]
async fn relays_an_upgrade() {
    let (response, head) =
        relay("101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n\r\nhello").await;
    assert!(head.starts_with("POST /api/v1/namespaces/allot-v-1/pods/web-x/exec?command=ls HTTP/1.1\r\n"), "{head}");
    assert!(head.contains("connection: Upgrade\r\nupgrade: SPDY/3.1\r\n"), "{head}");
    let response = response.unwrap();
    assert_eq!(response.extensions().get::<HostNames>(), Some(&HostNames::new("allot-v-1", "web-x")));
    let upgraded = hyper::upgrade::on(response).await.unwrap();
    let mut received = String::new();
    hyper_util::rt::TokioIo::new(upgraded).read_to_string(&mut received).await.unwrap();
    assert_eq!(received, "hello");
}

#[tokio::test]
async fn reports_only_errors_about_the_pod() {
    let fail = async |code: u16, body: &str| relay(&format!("{code} Failed\r\n\r\n{body}")).await.0.err().unwrap();
    let status = |message: &str| format!(r#"{{"kind": "Status", "message": "{message}"}}"#);
    let (pod, _listener) = start().await;
    assert_eq!(fail(400, &status("web-x is waiting")).await, pod.rejected(400, "web-x is waiting"));
    assert_eq!(fail(500, "container not found\n").await, pod.rejected(500, "container not found"));
    assert_eq!(fail(404, &status("private")).await, PodError::NotRunning);
    for (code, body) in [(403, status("private")), (500, status("private")), (502, "private".to_owned())] {
        let error = fail(code, &body).await;
        assert!(matches!(&error, PodError::Unavailable(cause) if !cause.contains("private")), "{error:?}");
    }
}

/// Connects to port 8080 and writes `ping`. Returns what the stream yields if the host then sends `messages`.
async fn exchange(messages: &[&[u8]]) -> std::io::Result<String> {
    let (pod, listener) = start().await;
    let host = async {
        let accept = |request: &server::Request, mut response: server::Response| {
            assert_eq!(request.uri(), "/api/v1/namespaces/allot-v-1/pods/web-x/portforward?ports=8080");
            response.headers_mut().insert("sec-websocket-protocol", "v4.channel.k8s.io".parse().unwrap());
            Ok(response)
        };
        let mut socket = tokio_tungstenite::accept_hdr_async(listener.accept().await.unwrap().0, accept).await.unwrap();
        assert_eq!(socket.next().await.unwrap().unwrap(), Message::binary(&b"\0ping"[..]));
        for message in [&[&b"\x00\x90\x1f"[..], b"\x01\x90\x1f"], messages].concat() {
            socket.feed(Message::binary(message.to_vec())).await.unwrap();
        }
        socket.close(None).await.unwrap();
        while let Some(Ok(_)) = socket.next().await {}
    };
    let client = async {
        let (mut stream, mut received) = (pod.connect(8080).await.unwrap(), String::new());
        stream.write_all(b"ping").await?;
        stream.flush().await?;
        stream.read_to_string(&mut received).await.map(|_| received)
    };
    tokio::join!(client, host).0
}

#[tokio::test]
async fn connects_to_a_port() {
    assert_eq!(exchange(&[b"\0po", b"", b"\0", b"\0ng"]).await.unwrap(), "pong");
    let error = exchange(&[b"\x01error forwarding port 8080 to pod 1f2e"]).await.unwrap_err();
    assert_eq!(error.to_string(), "the Pod refused or reset the connection to localhost:8080");
}
