//! Runs the commands with a real BusyBox, in directories that stand for the mounts of containers.

use std::path::PathBuf;
use std::process::Stdio;

use futures::TryStreamExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;
use crate::transfer::Place;

const TEST_NODE_BUSYBOX: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/assets/node/debian/bin/busybox");
/// The Pod whose runtime drops the unread output of a command that has ended.
const HASTY: &str = "hasty";
const NO_LIMIT: Room = Room { limit: u64::MAX, needed: 0 };
const ODD_FILES: &str = r#"
mkdir -p volume/empty volume/lost+found 'volume/a b/-c' && cd volume
long=`printf %0150d 7`; mkdir "$long"; echo long > "$long/$long"; ln "$long/$long" hard; ln -s "../$long" 'a b/up'
echo text > "new
line"; ln -s /etc/passwd "it's \$(false)"; mkfifo fifo; truncate -s 300000 sparse; echo x > program
for number in `seq 250`; do echo "many/$number"; done | xargs mkdir -p
chmod 700 program; find . -exec touch -c -h -d @1000000000 {} +
"#;
/// Follows [`ODD_FILES`]. BusyBox's `tar` sets owners and modes only for root, which a transfer Pod is.
const FOREIGN_OWNERS: &str = "chown -hR 70:71 .; chmod 4750 program; chmod 2710 .";
const DESCRIBE: &str = "cd volume; find . -exec stat -c '%N %f %u %g %Y %h' {} + | sort; \
                        find . -type f -exec md5sum {} + | sort";

/// Runs each command in the directory that has the name of its Pod.
struct Local {
    busybox: PathBuf,
    root: tempfile::TempDir,
}

impl Local {
    fn create() -> Busybox<Local> {
        let busybox = std::env::var_os("ALLOTMENT_BUSYBOX").map_or(TEST_NODE_BUSYBOX.into(), PathBuf::from);
        Busybox(Local { busybox, root: tempfile::tempdir().unwrap() })
    }

    /// Creates the directories of a container, and runs a script there.
    async fn shell(&self, pod: &str, script: &str) -> String {
        let script = format!("set -e; mkdir -p {pod}; cd {pod}; mkdir -p volume scratch activity; {script}");
        let mut shell = tokio::process::Command::new(&self.busybox);
        let output = shell.args(["sh", "-c", &script]).current_dir(self.root.path()).output().await.unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}

#[async_trait]
impl Exec for Local {
    async fn run(&self, mount: &Mount, command: Vec<String>, input: Option<Chunks>) -> Result<Outputs, Failure> {
        let root = self.root.path().join(&mount.pod);
        let arguments = command[1..].iter().map(|it| if it == ROOT { root.to_str().unwrap() } else { it.as_str() });
        let mut process = tokio::process::Command::new(&self.busybox);
        process.args(arguments).env("PATH", self.busybox.parent().unwrap());
        let mut child = process
            .kill_on_drop(true)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        // The input stays open, as with version 4 of the protocol.
        let mut stdin = child.stdin.take().unwrap();
        let mut input = input.unwrap_or_else(|| stream::empty().boxed());
        let sending = async move {
            while let Some(chunk) = input.try_next().await? {
                _ = stdin.write_all(&chunk).await;
            }
            std::future::pending().await
        };
        let process = Process { child, drops_unread_output: mount.pod == HASTY };
        Ok(stream::select(stream::once(sending), stream::unfold(process, Process::next)).boxed())
    }
}

struct Process {
    child: tokio::process::Child,
    drops_unread_output: bool,
}

impl Process {
    async fn next(mut self) -> Option<(Result<Output, Failure>, Self)> {
        let mut data = vec![0; if self.drops_unread_output { 512 } else { 64 << 10 }];
        let is_dropped = self.drops_unread_output && self.child.try_wait().unwrap().is_some();
        let length = if is_dropped { 0 } else { self.child.stdout.as_mut()?.read(&mut data).await.unwrap() };
        if length > 0 {
            data.truncate(length);
            return Some((Ok(Output::Data(data.into())), self));
        }
        let mut errors = Vec::new();
        self.child.stderr.take()?.read_to_end(&mut errors).await.unwrap();
        let code = self.child.wait().await.unwrap().code().unwrap().into();
        Some((Ok(Output::Exit { code, errors }), self))
    }
}

fn mount(pod: &str) -> Mount {
    let place = Place { host: String::new(), namespace: String::new() };
    Mount { place, pod: pod.to_owned(), container: String::new(), claim: String::new() }
}

#[tokio::test]
#[ignore = "needs BusyBox"]
async fn files_arrive_unchanged_in_an_emptied_volume() {
    check_arrival(ODD_FILES).await;
}

#[tokio::test]
#[ignore = "needs root and BusyBox"]
async fn files_keep_their_owners_and_special_modes() {
    check_arrival(&format!("{ODD_FILES}{FOREIGN_OWNERS}")).await;
}

/// Copies the files that a script creates, and compares both volumes.
async fn check_arrival(script: &str) {
    let contents = Local::create();
    contents.0.shell("source", script).await;
    contents.0.shell("target", "mkdir volume/.old; echo old > volume/.old/file").await;
    let archive = contents.read(&mount("source")).await.unwrap();
    let arrived = contents.fill(&mount("target"), archive, NO_LIMIT).await.unwrap();
    assert_eq!(Ok(arrived), contents.measure(&mount("source")).await);
    assert_eq!(arrived.bytes, 300_012);
    let expected = contents.0.shell("source", DESCRIBE).await;
    assert_eq!(contents.0.shell("target", DESCRIBE).await, expected);

    let again = contents.read(&mount("source")).await.unwrap();
    assert!(contents.fill(&mount("target"), again, NO_LIMIT).await.is_err(), "a container filled twice");
    assert_eq!(contents.0.shell("target", DESCRIBE).await, expected);
}

#[tokio::test]
#[ignore = "needs BusyBox"]
async fn lack_of_space_and_a_cut_archive_are_failures() {
    let contents = Local::create();
    for pod in ["source", "full", "cut"] {
        contents.0.shell(pod, "echo text > volume/file").await;
    }
    let archive = contents.read(&mount("source")).await.unwrap();
    let full = contents.fill(&mount("full"), archive, Room { limit: u64::MAX, needed: 1 << 60 }).await;
    assert!(full.unwrap_err().message.contains("too little free space"));

    let archive = contents.read(&mount("source")).await.unwrap();
    let archive = archive.try_collect::<Vec<Bytes>>().await.unwrap().concat();
    let start = Bytes::copy_from_slice(&archive[..archive.len() - 1024]);
    let cut = contents.fill(&mount("cut"), stream::iter([Ok(start)]).boxed(), NO_LIMIT).await;
    assert!(cut.unwrap_err().message.contains("ends too early"));
}

#[tokio::test]
#[ignore = "needs BusyBox"]
async fn directory_that_tar_cannot_create_is_a_failure_with_its_cause() {
    let contents = Local::create();
    let name = "d".repeat(200);
    contents.0.shell("source", &format!("mkdir -p volume/{name}/{name}")).await;
    contents.0.shell("target", "").await;
    let archive = contents.read(&mount("source")).await.unwrap();
    let mut archive = archive.try_collect::<Vec<Bytes>>().await.unwrap().concat();

    // No file system takes both names as one.
    let separator = archive.windows(3).position(|bytes| bytes == b"d/d").unwrap() + 1;
    archive[separator] = b'd';
    let filled = contents.fill(&mount("target"), stream::iter([Ok(archive.into())]).boxed(), NO_LIMIT).await;
    let message = filled.unwrap_err().message;
    assert!(message.contains("can't make dir volume/ddd") && message.ends_with(STORAGE_FIX), "{message}");
}

#[tokio::test]
#[ignore = "needs BusyBox"]
async fn unknown_free_space_does_not_pass_for_a_full_disk() {
    let contents = Local::create();
    contents.0.shell("source", "").await;
    contents.0.shell("target", "rmdir volume; ln -s missing volume").await;
    let archive = contents.read(&mount("source")).await.unwrap();
    let filled = contents.fill(&mount("target"), archive, Room { limit: u64::MAX, needed: 1 << 20 }).await;
    let message = filled.unwrap_err().message;
    assert!(message.contains("can't read file system information"), "{message}");
}

#[tokio::test]
#[ignore = "needs BusyBox"]
async fn slow_reader_gets_the_end_of_an_archive() {
    let contents = Local::create();
    contents.0.shell(HASTY, "echo text > volume/file").await;
    let mut archive = contents.read(&mount(HASTY)).await.unwrap();
    let mut length = 0;
    while let Some(chunk) = archive.try_next().await.unwrap() {
        length += chunk.len();
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(length, 5 * 512);
}
