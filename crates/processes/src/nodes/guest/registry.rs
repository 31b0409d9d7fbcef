//! The part of the gateway that serves the add-on `registry` at 127.0.0.1 of the host and of each machine.
//!
//! containerd pulls from `localhost` without TLS, so a machine needs no setting and no restart.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::net::SocketAddrV4;
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use allotment_controllers::nodes::Listening;
use allotment_core::nodes::registry;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpSocket, TcpStream, UnixStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::gateway::{Sockets, accept, listen};
use crate::nodes::gateway::{REGISTRY_LISTENING, REGISTRY_PORT};
use crate::nodes::layout;
use crate::nodes::machine::MachineDir;

const WATCH_INTERVAL: Duration = Duration::from_millis(250);
/// How long a client waits for a registry that is restarting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The platform's data directory, from the gateway's working directory.
const DATA_DIR: &str = "../../..";

/// The listeners for one port. Dropping a task closes its listener and its connections.
struct Listeners {
    address: SocketAddrV4,
    on_host: Option<JoinSet<()>>,
    /// The keys are network namespaces, such as `net:[4026532000]`. A machine gets a new one at each start.
    on_machines: BTreeMap<PathBuf, JoinSet<()>>,
}

/// Listens on the port that the server has published, and records the result. A port that is taken is tried again.
pub(super) async fn follow_port() {
    let mut listeners: Option<Listeners> = None;
    loop {
        let address = published_port(Path::new(".")).map(registry::address);
        if listeners.as_ref().map(|listeners| listeners.address) != address {
            listeners = address.map(Listeners::new);
        }
        let mut results = Listening::new();
        if let Some(listeners) = &mut listeners {
            let host_failure = listeners.ensure_on_host().err().map(|error| error.kind().to_string());
            let machine_failure = listeners.ensure_on_machines().await;
            results.insert(listeners.address, host_failure.or(machine_failure));
        }
        // A full disk must not stop the pulls.
        let _ = layout::save(Path::new(REGISTRY_LISTENING), &results);
        sleep(WATCH_INTERVAL).await;
    }
}

/// Returns whether the registry of any cluster of the platform has a port of the host.
pub(super) fn has_port(port: u16) -> bool {
    let others = layout::clusters(Path::new(DATA_DIR)).unwrap_or_default();
    others.into_iter().chain([PathBuf::from(".")]).any(|cluster| {
        // The port is published before it opens, and its result stays until it has closed.
        let results = layout::load::<Listening>(&cluster.join(REGISTRY_LISTENING)).ok().flatten().unwrap_or_default();
        published_port(&cluster) == Some(port) || results.contains_key(&registry::address(port))
    })
}

fn published_port(cluster: &Path) -> Option<u16> {
    layout::load::<Option<u16>>(&cluster.join(REGISTRY_PORT)).ok().flatten().flatten()
}

impl Listeners {
    fn new(address: SocketAddrV4) -> Self {
        Listeners { address, on_host: None, on_machines: BTreeMap::new() }
    }

    fn ensure_on_host(&mut self) -> io::Result<()> {
        if self.on_host.is_none() {
            self.on_host = Some(serve(TcpSocket::new_v4()?, self.address)?);
        }
        Ok(())
    }

    /// Listens in each running machine. Returns a cause if a program in one has the port.
    async fn ensure_on_machines(&mut self) -> Option<String> {
        let own_namespace = fs::read_link("/proc/self/ns/net").ok();
        // A listener keeps its namespace alive, so those of stopped machines are dropped.
        let mut previous = std::mem::take(&mut self.on_machines);
        let mut failure = None;
        for machine in machines() {
            let Some(path) = machine.network_namespace() else { continue };
            let Ok(namespace) = fs::read_link(&path) else { continue };
            // A machine that has only just started has not left the host's namespace.
            if own_namespace.as_ref() == Some(&namespace) {
                continue;
            }
            let task = match previous.remove(&namespace) {
                Some(task) => Ok(task),
                None => serve_in(&path, self.address).await,
            };
            match task {
                Ok(task) => drop(self.on_machines.insert(namespace, task)),
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                    failure = Some(format!("{} on node {}", error.kind(), machine.name()));
                }
                // The machine is starting or stopping.
                Err(_) => {}
            }
        }
        failure
    }
}

fn machines() -> Vec<MachineDir> {
    MachineDir::all(Path::new(".")).unwrap_or_default()
}

async fn serve_in(namespace: &str, address: SocketAddrV4) -> io::Result<JoinSet<()>> {
    let sockets = Sockets::open(namespace).map_err(io::Error::other)?;
    serve(sockets.create().await?, address)
}

fn serve(socket: TcpSocket, address: SocketAddrV4) -> io::Result<JoinSet<()>> {
    let mut task = JoinSet::new();
    task.spawn(accept(listen(socket, address)?, forward));
    Ok(task)
}

async fn forward(mut client: TcpStream) -> io::Result<()> {
    let mut server = connect().await?;
    copy_bidirectional(&mut client, &mut server).await.map(drop)
}

/// Connects to the machine that runs the registry. The others have no socket, or one that refuses the connection.
async fn connect() -> io::Result<UnixStream> {
    let deadline = Instant::now() + CONNECT_TIMEOUT;
    while Instant::now() < deadline {
        for machine in machines() {
            if let Ok(stream) = connect_to(&machine).await {
                return Ok(stream);
            }
        }
        sleep(WATCH_INTERVAL).await;
    }
    Err(io::ErrorKind::ConnectionRefused.into())
}

async fn connect_to(machine: &MachineDir) -> io::Result<UnixStream> {
    let directory = File::open(machine.root().join(registry::DIRECTORY.trim_start_matches('/')))?;
    // The address of a socket has at most 107 bytes, which a node's name can exceed.
    UnixStream::connect(format!("/proc/self/fd/{}/{}", directory.as_raw_fd(), registry::SOCKET)).await
}
