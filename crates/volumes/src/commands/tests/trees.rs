//! Creates seeded trees of files, and describes them with system calls instead of the programs under test.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _, lchown, symlink};
use std::path::{Path, PathBuf};

use allotment_testutil::rng::Rng;
use rustix::fs::{AtFlags, CWD, FileType, Mode, SeekFrom, Timespec, Timestamps, XattrFlags};

pub(super) const ACCESS_ACL: &str = "system.posix_acl_access";
pub(super) const DEFAULT_ACL: &str = "system.posix_acl_default";
const NAMES: [&[u8]; 8] =
    [b"a", b"a b", b"-c", b"new\nline", b"it's $(false)", "größe".as_bytes(), b"\xff\\*", &[b'n'; 150]];
/// The third is typical for OpenShift. The last two do not fit a header of `tar`.
const IDS: [u32; 4] = [0, 10, 1_000_680_000, u32::MAX - 1];
const TIMES: [i64; 4] = [-2, 0, 1_000_000_000, 10_000_000_000];
const HOLE_BYTES: u64 = 1 << 30;
/// `cap_net_raw=ep`.
const CAPABILITY: [u8; 20] = [1, 0, 0, 2, 0, 32, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];

/// Everything that a transfer must keep of one name.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Description {
    mode: u32,
    owner: (u32, u32),
    modified: (i64, i64),
    /// The first name of the same file.
    first_name: PathBuf,
    target: Option<PathBuf>,
    length: u64,
    /// The data at each offset that is in no hole.
    regions: BTreeMap<u64, Vec<u8>>,
    attributes: BTreeMap<Vec<u8>, Vec<u8>>,
}

/// Fills a directory with this many entries.
pub(super) fn create(root: &Path, seed: u64, entries: usize) {
    let mut rng = Rng::from_seed(seed);
    let mut directories = vec![root.to_owned()];
    let mut linkable: Vec<PathBuf> = Vec::new();
    // `tar` gives each name of a FIFO its own.
    let mut fifos = Vec::new();
    for number in 0..entries {
        let name = [rng.pick(&NAMES), number.to_string().as_bytes()].concat();
        let path = rng.pick(&directories).join(OsString::from_vec(name));
        match rng.choose(&["directory", "directory", "file", "file", "sparse", "symlink", "hard link", "fifo"]) {
            "directory" => fs::create_dir(&path).unwrap(),
            "sparse" => create_sparse(&path, &mut rng),
            "symlink" => symlink(rng.pick(&["/etc/passwd", "../up", &"t".repeat(200)]), &path).unwrap(),
            "hard link" if !linkable.is_empty() => fs::hard_link(rng.pick(&linkable), &path).unwrap(),
            "fifo" => rustix::fs::mknodat(CWD, &path, FileType::Fifo, Mode::RWXU, 0).unwrap(),
            _ => fs::write(&path, path.as_os_str().as_encoded_bytes().repeat(rng.choose(&[0, 1, 900]))).unwrap(),
        }

        match FileType::from_raw_mode(fs::symlink_metadata(&path).unwrap().mode()) {
            FileType::Directory => directories.push(path),
            FileType::Fifo => fifos.push(path),
            _ => linkable.push(path),
        }
    }

    for path in linkable.iter().chain(&fifos).chain(&directories) {
        set_attributes(path, &mut rng);
    }
}

/// Returns an ACL that lets one user write, and the file's group do nothing. Its mask shows in the mode as `rw`.
pub(super) fn acl(user: u32) -> Vec<u8> {
    let mut bytes = 2_u32.to_le_bytes().to_vec();
    for (tag, permissions, id) in [(1_u16, 7_u16, !0), (2, 6, user), (4, 0, !0), (16, 6, !0), (32, 0, !0)] {
        bytes.extend([&tag.to_le_bytes()[..], &permissions.to_le_bytes(), &id.to_le_bytes()].concat());
    }
    bytes
}

pub(super) fn set_attribute(path: &Path, name: &str, value: &[u8]) {
    rustix::fs::lsetxattr(path, name, value, XattrFlags::empty()).unwrap();
}

/// Describes each name below a directory, and the directory itself.
pub(super) fn describe(root: &Path) -> BTreeMap<PathBuf, Description> {
    let mut tree = BTreeMap::new();
    let mut first_names = BTreeMap::new();
    let mut pending = vec![root.to_owned()];
    while let Some(path) = pending.pop() {
        let name = path.strip_prefix(root).unwrap().to_owned();
        let metadata = fs::symlink_metadata(&path).unwrap();
        if metadata.is_dir() {
            let mut children: Vec<PathBuf> = fs::read_dir(&path).unwrap().map(|it| it.unwrap().path()).collect();
            children.sort();
            pending.extend(children);
        }

        let description = Description {
            mode: metadata.mode(),
            owner: (metadata.uid(), metadata.gid()),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            first_name: first_names.entry(metadata.ino()).or_insert(name.clone()).clone(),
            target: fs::read_link(&path).ok(),
            length: if metadata.is_file() { metadata.len() } else { 0 },
            regions: if metadata.is_file() { read_regions(&path) } else { BTreeMap::new() },
            attributes: read_attributes(&path),
        };
        tree.insert(name, description);
    }
    tree
}

fn create_sparse(path: &Path, rng: &mut Rng) {
    let file = File::create(path).unwrap();
    // The map of 60 regions takes two blocks.
    for region in 0..rng.choose(&[0, 1, 60]) {
        file.write_all_at(b"data", region * HOLE_BYTES + 70_000).unwrap();
    }
    let length = file.metadata().unwrap().len();
    file.set_len(length + rng.choose(&[0, HOLE_BYTES])).unwrap();
}

fn set_attributes(path: &Path, rng: &mut Rng) {
    lchown(path, Some(rng.choose(&IDS)), Some(rng.choose(&IDS))).unwrap();

    let metadata = fs::symlink_metadata(path).unwrap();
    if !metadata.is_symlink() {
        fs::set_permissions(path, Permissions::from_mode(rng.choose(&[0, 0o400, 0o644, 0o1777, 0o6750]))).unwrap();
    }
    if metadata.is_file() || metadata.is_dir() {
        let own = if metadata.is_dir() { (DEFAULT_ACL, acl(7)) } else { ("security.capability", CAPABILITY.into()) };
        let user = ("user.a=b%", b"\0\n1 path=/\n".to_vec());
        for (name, value) in [(ACCESS_ACL, acl(rng.choose(&IDS))), user, ("user.empty", Vec::new()), own] {
            if rng.choose(&[true, false, false]) {
                set_attribute(path, name, &value);
            }
        }
    }

    let time = Timespec { tv_sec: rng.choose(&TIMES), tv_nsec: rng.choose(&[0, 123_456_789]) };
    let times = Timestamps { last_access: time, last_modification: time };
    rustix::fs::utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW).unwrap();
}

fn read_regions(path: &Path) -> BTreeMap<u64, Vec<u8>> {
    let file = File::open(path).unwrap();
    let mut regions = BTreeMap::new();
    let mut end = 0;
    while let Ok(start) = rustix::fs::seek(&file, SeekFrom::Data(end)) {
        end = rustix::fs::seek(&file, SeekFrom::Hole(start)).unwrap();
        assert!(end - start < HOLE_BYTES, "{} has lost a hole", path.display());

        let mut data = vec![0; (end - start) as usize];
        file.read_exact_at(&mut data, start).unwrap();
        regions.insert(start, data);
    }
    regions
}

fn read_attributes(path: &Path) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut names = [0; 1024];
    let length = rustix::fs::llistxattr(path, &mut names).unwrap();

    let mut attributes = BTreeMap::new();
    for name in names[..length].split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
        let mut value = [0; 1024];
        let length = rustix::fs::lgetxattr(path, name, &mut value).unwrap();
        attributes.insert(name.to_vec(), value[..length].to_vec());
    }
    attributes
}
