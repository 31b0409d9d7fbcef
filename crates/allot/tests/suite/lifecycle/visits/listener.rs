//! A client for the listener that answers for sleeping previews.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddrV4;

use allotment_fields::Fields as _;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::harness::{TIMEOUT, eventually};
use crate::lifecycle::admin;
use crate::lifecycle::host::config;
use crate::teams::Fixture;

pub(super) struct Listener {
    /// The address that the host's routes lead to. Nothing connects to it.
    pub(super) published: SocketAddrV4,
    /// The address at which the host's Pods reach their clusters. Nothing connects to it.
    pub(super) platform: SocketAddrV4,
    /// The address that gets the requests.
    pub(super) bound: SocketAddrV4,
}

#[derive(Clone, Copy)]
pub(super) enum Visitor {
    /// A GET that loads a page.
    Browser,
    /// A GET that accepts anything.
    Program,
    /// A POST with a body.
    Form,
}

#[derive(Debug)]
pub(super) struct Response {
    pub(super) status: u16,
    headers: BTreeMap<String, String>,
    body: String,
}

impl Listener {
    /// Waits until visits can wake the clusters of a host.
    pub(super) async fn of(fixture: &Fixture, host: &str) -> Self {
        let is_passed = |condition: &Value| condition["type"] == "Visits" && condition["status"] == "True";
        let admin = admin(fixture).await;
        let found = admin.wait_for(&config(host), |it| it.list("status.conditions").iter().any(is_passed)).await;
        let address = |field: &str| found.text(field).parse::<SocketAddrV4>().expect(field);
        let published = address("status.visitAddress");
        let bound = SocketAddrV4::new(*address("status.listenAddress").ip(), published.port());
        assert!(bound.ip().is_loopback(), "the platform listens on {bound}");
        Listener { published, platform: address("status.platformAddress"), bound }
    }

    /// Sends one request.
    pub(super) async fn visit(&self, name: &str, visitor: Visitor, target: &str) -> Response {
        let response = timeout(TIMEOUT, self.send(name, visitor, target)).await;
        response.expect("the listener responds in time").expect("the listener responds")
    }

    /// Repeats a request until it gets this status code, because the listener learns of a change a moment later.
    pub(super) async fn wait_for_status(&self, name: &str, visitor: Visitor, status: u16) -> Response {
        eventually(async || {
            let response = self.send(name, visitor, "/").await.map_err(|error| error.to_string())?;
            if response.status == status { Ok(response) } else { Err(format!("{response:?}")) }
        })
        .await
    }

    /// Waits until programs and browsers learn that a preview is unavailable.
    pub(super) async fn wait_until_unavailable(&self, name: &str) {
        for visitor in [Visitor::Program, Visitor::Browser] {
            eventually(async || {
                let response = self.visit(name, visitor, "/").await;
                let is_unavailable = response.status == 503 && response.body.to_lowercase().contains("unavailable");
                if is_unavailable { Ok(()) } else { Err(format!("{response:?}")) }
            })
            .await;
        }
    }

    async fn send(&self, name: &str, visitor: Visitor, target: &str) -> io::Result<Response> {
        let rest = format!("{target} HTTP/1.1\r\nHost: {name}\r\n");
        let request = match visitor {
            Visitor::Browser => format!("GET {rest}Accept: text/html\r\nSec-Fetch-Mode: navigate\r\n\r\n"),
            Visitor::Program => format!("GET {rest}Accept: */*\r\n\r\n"),
            Visitor::Form => format!("POST {rest}Accept: */*\r\nContent-Length: 6\r\n\r\nitem=1"),
        };
        let mut stream = TcpStream::connect(self.bound).await?;
        stream.write_all(request.as_bytes()).await?;
        Response::read(BufReader::new(stream)).await
    }
}

impl Response {
    /// Returns the value of a header, or an empty string. The name must be in lower case.
    pub(super) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    async fn read(mut stream: BufReader<TcpStream>) -> io::Result<Self> {
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        let status = line.split(' ').nth(1).and_then(|code| code.parse::<u16>().ok());
        let status = status.ok_or_else(|| io::Error::other(format!("{line:?} is no status line")))?;
        let mut response = Response { status, headers: BTreeMap::new(), body: String::new() };
        loop {
            line.clear();
            stream.read_line(&mut line).await?;
            let Some((name, value)) = line.split_once(':') else { break };
            response.headers.insert(name.to_lowercase(), value.trim().to_owned());
        }
        let length = response.header("content-length").parse::<u64>().unwrap_or(0);
        stream.take(length).read_to_string(&mut response.body).await?;
        Ok(response)
    }
}
