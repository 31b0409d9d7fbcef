//! Acquires the data directory and the listen address, leaving neither modified if the other is unavailable.

use std::net::{Ipv4Addr, SocketAddr};

use allotment_store::{Embedded, OpenError, Options};
use allotment_system::data_dir::DataDir;
use allotment_system::exit::{Code, Failure};
use allotment_system::net::{Listener, bind};

use crate::store_errors::store_failure;

/// The default address of a new platform.
pub(crate) const DEFAULT_ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 7443);

/// The reaction to another process on the previous port, if port 0 is requested.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PortConflict {
    PickAnother,
    /// Fails, because the other process may be a previous leader that is shutting down.
    Fail,
}

/// Binds the address and opens the store.
///
/// The store comes last, so that a bind error neither creates a directory nor raises its format.
pub(crate) async fn claim(
    dir: &DataDir,
    requested: Option<SocketAddr>,
    on_conflict: PortConflict,
) -> Result<(Listener, Embedded), Failure> {
    dir.check_unmarked()?;
    dir.check_no_plain_copies()?;
    if dir.is_new() {
        let listener = bind(choose_address(requested, None)).await?;
        dir.create()?;
        let store = open(dir).await?;
        return Ok((listener, store));
    }

    match rebind(requested, dir.address()?, on_conflict).await {
        Ok(listener) => Ok((listener, open(dir).await?)),
        Err(failure) => {
            // If a server of this directory has the address, another port would not help.
            check_unlocked(dir).await?;
            Err(failure)
        }
    }
}

async fn check_unlocked(dir: &DataDir) -> Result<(), Failure> {
    match allotment_store::check_with(&dir.store(), dir.keyring().cloned()).await {
        Err(error @ OpenError::Locked { .. }) => Err(store_failure(error)),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Binds the requested or the previous address.
pub(crate) async fn rebind(
    requested: Option<SocketAddr>,
    previous: Option<SocketAddr>,
    on_conflict: PortConflict,
) -> Result<Listener, Failure> {
    let fallback = requested.filter(|address| address.port() == 0 && on_conflict == PortConflict::PickAnother);
    match (bind(choose_address(requested, previous)).await, fallback) {
        (Err(failure), Some(any_port)) if failure.code == Code::AddressInUse => bind(any_port).await,
        (result, _) => result,
    }
}

/// Chooses the listen address. Reuses the previous one if none is requested, or if port 0 is requested on the same IP.
fn choose_address(requested: Option<SocketAddr>, previous: Option<SocketAddr>) -> SocketAddr {
    match (requested, previous) {
        (Some(requested), Some(previous)) if requested.port() == 0 && requested.ip() == previous.ip() => previous,
        (Some(requested), _) => requested,
        (None, Some(previous)) => previous,
        (None, None) => DEFAULT_ADDRESS,
    }
}

async fn open(dir: &DataDir) -> Result<Embedded, Failure> {
    let opened = Embedded::open_with(&dir.store(), Options::default(), dir.keyring().cloned()).await;
    let store = opened.map_err(store_failure)?;
    dir.encrypt_keys()?;
    Ok(store)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reuses_previous_address_by_default() {
        let parse = |text: &str| text.parse::<SocketAddr>().unwrap();
        let check = |requested: Option<&str>, previous: Option<&str>, expect: &str| {
            assert_eq!(
                choose_address(requested.map(parse), previous.map(parse)),
                parse(expect),
                "{requested:?} after {previous:?}"
            );
        };
        check(None, None, "127.0.0.1:7443");
        check(None, Some("127.0.0.1:40001"), "127.0.0.1:40001");
        check(Some("127.0.0.1:0"), None, "127.0.0.1:0");
        check(Some("127.0.0.1:0"), Some("127.0.0.1:40001"), "127.0.0.1:40001");
        check(Some("127.0.0.1:9"), Some("127.0.0.1:40001"), "127.0.0.1:9");
        check(Some("[::1]:0"), Some("127.0.0.1:40001"), "[::1]:0");
    }
}
