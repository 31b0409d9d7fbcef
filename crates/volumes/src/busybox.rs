//! Reads and writes volumes with the commands of BusyBox, and verifies the result (docs/adr/volumes.md#verification).

mod frames;
#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt as _, stream};
use tokio::sync::oneshot;

use crate::archive::{Scanner, too_large};
use crate::contents::{Chunks, Contents, Mount, Room};
use crate::failure::{Failure, quote};
use crate::inventory::{Inventory, Listing};
use crate::pod::ROOT;
use frames::Frames;

/// The time for which an archive may send nothing.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// The chunks that are joined into one, if they have already arrived.
const MAX_JOINED_CHUNKS: usize = 8;
/// The exit codes of [`FILL`].
const NO_SPACE: i64 = 28;
const NO_FSYNC: i64 = 69;
const UNPACK_FAILED: i64 = 73;
const FLUSH_FAILED: i64 = 74;
const STORAGE_FIX: &str =
    "ask an administrator to check the disk and the free space of its storage pool, and try again";

/// Precedes each script, whose first argument is the directory of the mounts.
///
/// The scripts use `xargs`, because `find -exec … {} +` reports only the failure of its last batch.
const PRELUDE: &str = r#"
set -e -o pipefail
cd "$1"
: > activity/last
list() { busybox find volume -print0 | busybox xargs -0 busybox stat -c '%f %u %g %Y %s %h'; }
"#;
const KEEP_ALIVE: &str = "";
const MEASURE: &str = "list";
/// It ends only once the platform confirms the archive with a line. containerd drops the output that a slow reader has
/// not taken a few seconds after a command's end, and still reports success.
const READ: &str = r#"
busybox tar c -f - volume
read -r -t 3600 confirmation
"#;
/// Its second argument is the free space that it needs, in KiB. Creating `started` lets a container fill only once,
/// so a late command of an earlier leader empties nothing.
///
/// - `tar` only prints its failure to create a directory or a pipe, so `unpack` takes any output for a failure.
/// - Only the `fsync` of a file reports that its write has failed, because BusyBox ignores the result of `syncfs`.
///   Debian's BusyBox calls that command `sync FILE`, whereas the `sync` of the official image ignores its arguments.
/// - Concurrent calls of `fsync` share the commits of a journal. Each batch prints an empty line, so that a long flush
///   does not pass for a stalled command.
const FILL: &str = r#"
require_space() {
  free=`busybox stat -f -c '%f * %S / 1024' volume`
  [ $(($free)) -ge "$1" ] || exit 28
}
repair_links() { owner=$1; time=$2; shift 2; busybox chown -h "$owner" "$@"; busybox touch -c -h -d "$time" "$@"; }
unframe() {
  while read -r blocks && [ "$blocks" != 0 ]; do
    busybox dd bs=65536 count="$blocks" iflag=fullblock 2> /dev/null || return
  done
}
unpack() {
  errors=`busybox tar x -f "$1" --numeric-owner 2>&1` && [ -z "$errors" ] && return
  echo "$errors" >&2
  return 1
}
fail_unpacking() { require_space 1024; exit 73; }
case `busybox --list` in
  *fsync*) fsync=fsync ;;
  *) fsync=sync; if busybox sync scratch/missing 2> /dev/null; then exit 69; fi ;;
esac
busybox mkdir scratch/started
busybox find volume -mindepth 1 -maxdepth 1 -print0 | busybox xargs -0 -r busybox rm -rf
require_space "$2"
unframe | unpack - || fail_unpacking
read -r batch < scratch/batches
while [ "$batch" -gt 0 ]; do
  . "./scratch/links-$batch"
  unpack "scratch/directories-$batch" || fail_unpacking
  batch=$((batch - 1))
done
busybox find volume '(' -type f -o -type d ')' -print0 |
  busybox xargs -0 -n 64 -P 64 busybox sh -c 'busybox "$@" && echo' flush "$fsync" || exit 74
list
"#;

/// The next item in the output of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// It has written these bytes to its standard output.
    Data(Bytes),
    /// It has ended. `errors` is the start of its standard error.
    Exit { code: i64, errors: Vec<u8> },
}

/// The outputs of a command. A stream that ends without [`Output::Exit`] was cut.
pub type Outputs = BoxStream<'static, Result<Output, Failure>>;

/// The way into the container of a transfer Pod.
#[async_trait]
pub trait Exec: Send + Sync + 'static {
    /// Starts a command. Polling the result sends `input`, and returns its error. The input need not be closed.
    async fn run(&self, mount: &Mount, command: Vec<String>, input: Option<Chunks>) -> Result<Outputs, Failure>;
}

/// The [`Contents`] of real volumes.
pub struct Busybox<E>(pub E);

#[async_trait]
impl<E: Exec> Contents for Busybox<E> {
    async fn keep_alive(&self, mount: &Mount) -> Result<(), Failure> {
        read_listing(self.0.run(mount, command(KEEP_ALIVE, 0), None).await?).await.map(drop)
    }

    async fn measure(&self, mount: &Mount) -> Result<Inventory, Failure> {
        read_listing(self.0.run(mount, command(MEASURE, 0), None).await?).await
    }

    async fn read(&self, mount: &Mount) -> Result<Chunks, Failure> {
        let (confirm, confirmed) = oneshot::channel();
        let input = stream::once(confirmed).map(|_| Ok(Bytes::from_static(b"\n")));
        let outputs = self.0.run(mount, command(READ, 0), Some(input.boxed())).await?;
        let reader = Reader { outputs, scanner: Scanner::checking(), confirm: Some(confirm) };
        Ok(stream::try_unfold(reader, Reader::next).boxed())
    }

    async fn fill(&self, mount: &Mount, archive: Chunks, room: Room) -> Result<Inventory, Failure> {
        if room.needed > room.limit {
            return Err(too_large(room.limit));
        }
        let sent = Arc::new(OnceLock::new());
        let input = Input {
            archive: archive.ready_chunks(MAX_JOINED_CHUNKS).boxed(),
            scanner: Scanner::unpacking(room.limit),
            frames: Frames::default(),
            sent: sent.clone(),
        };
        let input = stream::try_unfold(input, Input::next).boxed();
        let arrived = read_listing(self.0.run(mount, command(FILL, room.needed / 1024), Some(input)).await?).await?;
        // A container runtime can lose the end of the listing.
        if sent.get().is_some_and(|sent| arrived.entries < sent.entries) {
            return Err(Failure::transient("the new volume lists fewer files than it has got"));
        }
        // BusyBox ignores a failure to set an owner, a mode or a time.
        if sent.get() != Some(&arrived) {
            return Err(Failure::permanent(
                "the new volume does not keep the files as they are; use a StorageClass on which root can set owners, \
                 modes and times",
            ));
        }
        Ok(arrived)
    }
}

/// The standard output of [`READ`].
struct Reader {
    outputs: Outputs,
    scanner: Scanner,
    /// Lets the command end.
    confirm: Option<oneshot::Sender<()>>,
}

impl Reader {
    async fn next(mut self) -> Result<Option<(Bytes, Self)>, Failure> {
        let data = tokio::time::timeout(STALL_TIMEOUT, next_data(&mut self.outputs)).await.map_err(|_| stalled())?;
        let Some(data) = data? else {
            self.scanner.finish(&mut Vec::new())?;
            return Ok(None);
        };
        self.scanner.push(&data, &mut Vec::new())?;
        if self.scanner.has_ended()
            && let Some(confirm) = self.confirm.take()
        {
            _ = confirm.send(());
        }
        Ok(Some((data, self)))
    }
}

/// The standard input of [`FILL`].
struct Input {
    archive: BoxStream<'static, Vec<Result<Bytes, Failure>>>,
    scanner: Scanner,
    frames: Frames,
    /// Set at the end of a valid archive.
    sent: Arc<OnceLock<Inventory>>,
}

impl Input {
    async fn next(mut self) -> Result<Option<(Bytes, Self)>, Failure> {
        if self.sent.get().is_some() {
            return Ok(None);
        }
        let chunks = self.archive.next().await;
        let mut checked = Vec::new();
        let Some(chunks) = chunks else {
            let inventory = self.scanner.finish(&mut checked)?;
            self.sent.get_or_init(|| inventory);
            let last = self.frames.encode_last(&checked);
            return Ok(Some((last.into(), self)));
        };
        for chunk in chunks {
            self.scanner.push(&chunk?, &mut checked)?;
        }
        let framed = self.frames.encode(&checked);
        Ok(Some((framed.into(), self)))
    }
}

fn stalled() -> Failure {
    Failure::transient(format!("its archive has sent nothing for {STALL_TIMEOUT:?}"))
}

fn command(script: &str, kibibytes: u64) -> Vec<String> {
    let script = format!("{PRELUDE}{script}");
    ["busybox", "sh", "-c", &script, "transfer", ROOT, &kibibytes.to_string()].map(str::to_owned).into()
}

async fn read_listing(mut outputs: Outputs) -> Result<Inventory, Failure> {
    let mut listing = Listing::default();
    while let Some(data) = next_data(&mut outputs).await? {
        listing.push(&data)?;
    }
    Ok(listing.finish())
}

/// Returns the next part of a command's output, or `None` once it has succeeded.
async fn next_data(outputs: &mut Outputs) -> Result<Option<Bytes>, Failure> {
    match outputs.next().await.transpose()? {
        Some(Output::Data(data)) => Ok(Some(data)),
        Some(Output::Exit { code: 0, .. }) => Ok(None),
        Some(Output::Exit { code, errors }) => Err(explain_exit(code, &errors)),
        None => Err(Failure::transient("the connection to the transfer Pod was cut")),
    }
}

fn explain_exit(code: i64, errors: &[u8]) -> Failure {
    let errors = quote(errors);
    match code {
        NO_SPACE => {
            Failure::permanent("the disk of the new volume has too little free space; free some, and try again")
        }
        NO_FSYNC => Failure::permanent(
            "the host's BusyBox image cannot confirm writes; an administrator can set its spec.busyboxImage to one \
             with the command fsync",
        ),
        // An input that has ended early has the same effect.
        UNPACK_FAILED => {
            Failure::transient(format!("the files could not be written to the new volume: {errors}; {STORAGE_FIX}"))
        }
        FLUSH_FAILED => {
            Failure::permanent(format!("the storage of the new volume has failed to write: {errors}; {STORAGE_FIX}"))
        }
        _ => Failure::transient(format!("the transfer Pod's command ended with code {code}: {errors}")),
    }
}
