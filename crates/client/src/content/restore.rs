//! Writes stored content to the disk of this machine.
//!
//! Nothing is written outside of the target or through a symbolic link. Existing files are only
//! replaced with `--force`, unless they are the same already. Entries whose names would lead
//! elsewhere, or that no disk accepts, are left out and reported. An unfinished file has a
//! temporary name, and a later command continues it. Permissions and times are restored if the
//! content has them.

use super::{
    list::{self, unreadable},
    prefetch::{PREFETCH_BLOCKS, Prefetcher},
};
use crate::{exit::Exit, failure::Failure, job::content::Content, text};
use api::NodeApi;
use bytes::Bytes;
use objects::{
    Attributes, CHUNK_BYTES, CaseClashes, Cid, Codec, Entry, FileWalker, Node, UnixTime,
    attributes, file_name, file_with_attributes,
};
use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read, Seek, SeekFrom, Write},
    os::unix::fs::{OpenOptionsExt, PermissionsExt, symlink},
    path::{Component, Path, PathBuf},
};

/// The largest file.
const FILE_BYTES: u64 = 1 << 50;
/// The deepest directory.
const DEPTH: usize = 1_000;
/// The maximum number of remarks that are printed.
const REMARKS: usize = 10;
/// The prefix of the names of unfinished files.
const PART: &str = ".polity-part-";

/// Counts of what was written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RestoreStats {
    pub files: u64,
    pub bytes: u64,
    /// Files that existed already with the same content.
    pub unchanged: u64,
    /// Symbolic links that lead outside of the target.
    pub left_out: u64,
    /// Entries with invalid names, and entries that cannot be read as files, directories or links.
    pub refused: u64,
}

/// Receives the progress of a restore, to show it to a person. `()` shows nothing.
pub trait Observer {
    /// This many more bytes have been written.
    fn written(&self, bytes: u64);
    /// Something that the person should know.
    fn message(&self, text: &str);
}

impl Observer for () {
    fn written(&self, _: u64) {}
    fn message(&self, _: &str) {}
}

/// The state of one restore.
pub struct Restore<'a, N> {
    prefetcher: &'a mut Prefetcher<N>,
    observer: &'a dyn Observer,
    /// Whether different existing files are replaced.
    force: bool,
    target: PathBuf,
    written: RestoreStats,
    remarks: usize,
    /// Links are created last, so that nothing is written through them.
    links: Vec<(PathBuf, String, Attributes)>,
    /// Attributes of directories, which would otherwise change, or forbid it, while their files are
    /// written.
    directories: Vec<(PathBuf, Attributes)>,
}

impl<'a, N: NodeApi> Restore<'a, N> {
    pub fn new(
        prefetcher: &'a mut Prefetcher<N>,
        observer: &'a dyn Observer,
        target: &Path,
        force: bool,
    ) -> Self {
        let (target, written, links) = (target.into(), RestoreStats::default(), Vec::new());
        let directories = Vec::new();
        Self { prefetcher, observer, force, target, written, remarks: 0, links, directories }
    }

    /// Writes the content of `cid`, whose first block is `block`, to the target.
    pub async fn run(mut self, cid: Cid, block: Bytes) -> Result<RestoreStats, Failure> {
        let target = self.target.clone();
        let mut open = vec![];
        self.node(cid, block, &target, 0, &mut open).await?;
        while let Some((cid, path, depth)) = open.pop() {
            if depth > DEPTH {
                let message = format!("{}: more than {DEPTH} directories deep", text::path(&path));
                return Err(Failure::new(Exit::Unverified, message));
            }
            self.directory(cid, &path, depth, &mut open).await?;
        }
        for (path, to, attributes) in std::mem::take(&mut self.links) {
            self.link(&path, &to, attributes)?;
        }
        for (path, attributes) in self.directories.iter().rev() {
            set_attributes(path, *attributes).map_err(|error| Failure::file(path, &error))?;
        }
        Ok(self.written)
    }

    async fn node(
        &mut self,
        cid: Cid,
        block: Bytes,
        path: &Path,
        depth: usize,
        open: &mut Vec<(Cid, PathBuf, usize)>,
    ) -> Result<(), Failure> {
        if cid.codec() == Codec::DagCbor {
            if depth > 0 {
                self.refuse(path, &objects::Error::Unsupported { cid, what: "a DAG-CBOR value" });
                return Ok(());
            }
            let message = format!("{cid} is a DAG-CBOR value, neither a file nor a directory");
            return Err(Failure::usage(message).next(format!("polity export {cid} -o value.car")));
        }
        let attributes = attributes(cid, &block);
        let node = match Node::parse_lenient(cid, block.clone()) {
            Ok((node, _)) => node,
            // It does not keep its neighbours from being written.
            Err(why) if depth > 0 => {
                self.refuse(path, &why);
                return Ok(());
            }
            Err(error) => return Err(unreadable(error)),
        };
        match node {
            Node::Raw(_) | Node::File(_) => self.file(cid, block, path, attributes).await,
            Node::Directory(_) | Node::Shard(_) => {
                // A directory that the user named stays as it is.
                if depth > 0 || metadata(path).is_ok_and(|found| found.is_none()) {
                    self.directories.push((path.into(), attributes));
                }
                open.push((cid, path.into(), depth + 1));
                Ok(())
            }
            Node::Symlink(to) => {
                // A link has no mode of its own: setting one would change the link's target.
                self.links.push((path.into(), to, Attributes { mode: None, ..attributes }));
                Ok(())
            }
        }
    }

    async fn directory(
        &mut self,
        cid: Cid,
        path: &Path,
        depth: usize,
        open: &mut Vec<(Cid, PathBuf, usize)>,
    ) -> Result<(), Failure> {
        make_directory(path)?;
        let (entries, refused) = list::entries(self.prefetcher, cid).await?;
        refused.iter().for_each(|why| self.refuse(path, why));
        let mut stored = Vec::with_capacity(entries.len());
        for entry in entries {
            match entry.stored() {
                Ok(entry) => stored.push(entry),
                Err(why) => self.refuse(path, &why),
            }
        }
        let cids: Vec<_> = stored.iter().map(|entry| entry.cid).collect();
        let mut clashes = CaseClashes::new();
        for (at, Entry { name, cid, .. }) in stored.into_iter().enumerate() {
            let name = match file_name(name.as_bytes()) {
                Ok(name) => name,
                Err(why) => {
                    self.refuse(path, &why);
                    continue;
                }
            };
            if let Some(before) = clashes.add(name) {
                let (one, two) = (text::escape(name), text::escape(before));
                self.remark(&format!(
                    "{}: the names {one} and {two} differ only in upper and lower case",
                    text::path(path)
                ));
            }
            let upcoming = &cids[at..cids.len().min(at + PREFETCH_BLOCKS)];
            let block = self.prefetcher.next(cid, upcoming).await?;
            self.node(cid, block, &path.join(name), depth, open).await?;
        }
        Ok(())
    }

    async fn file(
        &mut self,
        cid: Cid,
        block: Bytes,
        path: &Path,
        attributes: Attributes,
    ) -> Result<(), Failure> {
        let failed = |error: io::Error| Failure::file(path, &error);
        if let Some(found) = metadata(path).map_err(failed)? {
            if found.is_file() && self.has_content(path, cid, &block, attributes).await? {
                if self.force {
                    set_attributes(path, attributes).map_err(failed)?;
                }
                self.written.unchanged += 1;
                self.observer.written(found.len());
                return Ok(());
            }
            if !self.force || !found.is_file() {
                return Err(already_exists(path));
            }
        }
        let bytes = match cid.codec() {
            Codec::Raw => write_new(&part_path(path, cid), &block).map(|()| block.len() as u64),
            _ => return self.large_file(cid, block, path, attributes).await,
        };
        let bytes = bytes.map_err(failed)?;
        self.observer.written(bytes);
        self.finish_file(cid, path, bytes, attributes)
    }

    /// Whether the file at `path` has the content of `cid`, whose first block is `root`.
    async fn has_content(
        &mut self,
        path: &Path,
        cid: Cid,
        root: &Bytes,
        attributes: Attributes,
    ) -> Result<bool, Failure> {
        let failed = |error: io::Error| Failure::file(path, &error);
        if is_same(path, cid, attributes).map_err(failed)? {
            return Ok(true);
        }
        // Other programs split files differently, so equal bytes can have another CID.
        let mut file = File::open(path).map_err(failed)?;
        let mut walker = FileWalker::new(cid, FILE_BYTES);
        let mut content = walker.give(cid, root.clone()).map_err(unreadable)?;
        if walker.size_bytes() != Some(file.metadata().map_err(failed)?.len()) {
            return Ok(false);
        }
        loop {
            let mut found = vec![0; content.len()];
            file.read_exact(&mut found).map_err(failed)?;
            if found != content {
                return Ok(false);
            }
            let Some(wanted) = walker.wanted() else { return Ok(true) };
            let upcoming: Vec<_> = walker.upcoming().take(PREFETCH_BLOCKS).collect();
            let block = self.prefetcher.next(wanted, &upcoming).await?;
            content = walker.give(wanted, block).map_err(unreadable)?;
        }
    }

    /// Writes a file of several blocks, and continues an unfinished one if there is any.
    async fn large_file(
        &mut self,
        cid: Cid,
        root: Bytes,
        path: &Path,
        attributes: Attributes,
    ) -> Result<(), Failure> {
        let part_path = part_path(path, cid);
        let failed = |error: io::Error| Failure::file(&part_path, &error);
        let mut from = resumable(&part_path).map_err(failed)?;
        loop {
            let mut file = open_part(&part_path, from, attributes).map_err(failed)?;
            self.observer.written(from);
            let mut walker = FileWalker::range(cid, FILE_BYTES, from..u64::MAX);
            let mut block = Some(root.clone());
            while let Some(wanted) = walker.wanted() {
                let upcoming: Vec<_> = walker.upcoming().take(PREFETCH_BLOCKS).collect();
                let block = match block.take() {
                    Some(root) => root,
                    None => self.prefetcher.next(wanted, &upcoming).await?,
                };
                let content = walker.give(wanted, block).map_err(unreadable)?;
                file.write_all(&content).map_err(failed)?;
                self.observer.written(content.len() as u64);
            }
            drop(file);
            let bytes = walker.size_bytes().unwrap_or_default();
            // An earlier command may have crashed while it wrote its part, so the whole file is
            // verified.
            if from == 0 || is_same(&part_path, cid, attributes).map_err(failed)? {
                return self.finish_file(cid, path, bytes, attributes);
            }
            from = 0;
        }
    }

    /// Renames a complete file to its final name.
    fn finish_file(
        &mut self,
        cid: Cid,
        path: &Path,
        bytes: u64,
        attributes: Attributes,
    ) -> Result<(), Failure> {
        let part = part_path(path, cid);
        let renamed = set_attributes(&part, attributes).and_then(|()| fs::rename(&part, path));
        renamed.map_err(|error| Failure::file(path, &error))?;
        self.written.files += 1;
        self.written.bytes += bytes;
        Ok(())
    }

    fn link(&mut self, path: &Path, to: &str, attributes: Attributes) -> Result<(), Failure> {
        let failed = |error: io::Error| Failure::file(path, &error);
        if !stays_inside(&self.target, path, to) {
            self.written.left_out += 1;
            self.remark(&format!(
                "{}: left out, because this link leads outside, to {to:?}",
                text::path(path)
            ));
            return Ok(());
        }
        let create = || symlink(to, path).and_then(|()| set_attributes(path, attributes));
        match metadata(path).map_err(failed)? {
            None => {
                create().map_err(failed)?;
                self.written.files += 1;
                Ok(())
            }
            Some(found)
                if found.is_symlink()
                    && fs::read_link(path).is_ok_and(|is| is == Path::new(to)) =>
            {
                self.written.unchanged += 1;
                Ok(())
            }
            Some(found) if self.force && !found.is_dir() => {
                fs::remove_file(path).and_then(|()| create()).map_err(failed)?;
                self.written.files += 1;
                Ok(())
            }
            Some(_) => Err(already_exists(path)),
        }
    }

    /// Reports that an entry of `dir` is left out, and why.
    fn refuse(&mut self, dir: &Path, why: &objects::Error) {
        self.written.refused += 1;
        if self.written.refused <= list::REFUSED as u64 {
            self.observer.message(&format!("{}: left out: {why}", text::path(dir)));
        }
    }

    fn remark(&mut self, line: &str) {
        self.remarks += 1;
        match self.remarks.cmp(&REMARKS) {
            std::cmp::Ordering::Less => self.observer.message(line),
            std::cmp::Ordering::Equal => self.observer.message("… and more"),
            std::cmp::Ordering::Greater => {}
        }
    }
}

/// The metadata at `path` itself, without following a link.
fn metadata(path: &Path) -> io::Result<Option<fs::Metadata>> {
    disk::if_present(fs::symlink_metadata(path))
}

fn already_exists(path: &Path) -> Failure {
    Failure::usage(format!("{} already exists and differs", text::path(path)))
        .next("write to another place with -o, or replace existing files with --force")
}

/// Creates a directory unless it exists. A symbolic link to a directory is refused, because it
/// would lead elsewhere.
fn make_directory(path: &Path) -> Result<(), Failure> {
    let failed = |error: io::Error| Failure::file(path, &error);
    match metadata(path).map_err(failed)? {
        Some(found) if found.is_dir() => Ok(()),
        Some(_) => {
            Err(Failure::usage(format!("{} exists, and is not a directory", text::path(path)))
                .next("write to another place with -o"))
        }
        None => fs::create_dir(path).map_err(failed),
    }
}

/// Sets the permissions and the time of a file, a directory or a link, as far as they are known.
/// The bits that let a program run as another user are left out, because the content can be
/// anybody's.
fn set_attributes(path: &Path, attributes: Attributes) -> io::Result<()> {
    use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, UTIME_OMIT, utimensat};
    if let Some(mode) = attributes.mode {
        fs::set_permissions(path, fs::Permissions::from_mode(mode & 0o777))?;
    }
    if let Some(UnixTime { seconds, nanos }) = attributes.mtime {
        let times = Timestamps {
            last_access: Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT },
            last_modification: Timespec { tv_sec: seconds, tv_nsec: nanos.into() },
        };
        utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)?;
    }
    Ok(())
}

/// The temporary name of an unfinished file, in the same directory. It depends on the final name,
/// so that two files with the same content do not share it.
pub fn part_path(path: &Path, cid: Cid) -> PathBuf {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    let name = Cid::of(Codec::Raw, name).to_string();
    path.with_file_name(format!("{PART}{cid}-{}", &name[name.len() - 8..]))
}

/// How many bytes of an unfinished file can be kept: whole chunks.
fn resumable(part: &Path) -> io::Result<u64> {
    Ok(match metadata(part)? {
        Some(found) if found.is_file() => found.len() - found.len() % CHUNK_BYTES as u64,
        _ => 0,
    })
}

/// Opens an unfinished file at the offset `from`. A file that gets a mode at the end is private
/// until then.
fn open_part(part: &Path, from: u64, attributes: Attributes) -> io::Result<File> {
    let mode = if attributes.mode.is_some() { 0o600 } else { 0o666 };
    let mut file = options().create(true).mode(mode).open(part)?;
    file.set_len(from)?;
    file.seek(SeekFrom::Start(from))?;
    Ok(file)
}

fn write_new(part: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = options().create(true).truncate(true).open(part)?;
    file.write_all(content)
}

fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).custom_flags(NO_FOLLOW);
    options
}

/// O_NOFOLLOW: a symbolic link with the temporary name is not followed.
const NO_FOLLOW: i32 = rustix::fs::OFlags::NOFOLLOW.bits() as i32;

/// Whether a file with these attributes has the CID `cid` when Polity splits it into blocks.
fn is_same(path: &Path, cid: Cid, attributes: Attributes) -> io::Result<bool> {
    if cid.codec() == Codec::Raw {
        let mut bytes = Vec::new();
        let most = objects::NODE_BYTES as u64 + 1;
        File::open(path)?.take(most).read_to_end(&mut bytes)?;
        return Ok(cid.check(&bytes).is_ok());
    }
    let root = Content::File(path.into()).compute_cids()?.root;
    let has_attributes = attributes != Attributes::default();
    Ok(root.cid == cid || has_attributes && file_with_attributes(root, attributes).0.cid == cid)
}

/// Whether a link at `path` leads to something in `target`. `..` is only accepted at the beginning
/// of `to`: after a name it could start from the target of another link.
fn stays_inside(target: &Path, path: &Path, to: &str) -> bool {
    let Ok(below) = path.strip_prefix(target) else { return false };
    // If the target is a directory it does not count itself. If it is a link there is nothing
    // beside it.
    let mut depth = below.components().count() as isize - 1;
    if depth < 0 || to.is_empty() || to.contains('\0') {
        return false;
    }
    let mut saw_name = false;
    for component in Path::new(to).components() {
        match component {
            Component::Normal(_) => saw_name = true,
            Component::CurDir => {}
            Component::ParentDir if !saw_name && depth > 0 => depth -= 1,
            Component::ParentDir | Component::RootDir | Component::Prefix(_) => return false,
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_must_stay_inside_the_target() {
        let inside = |path: &str, to| stays_inside(Path::new("/out"), Path::new(path), to);
        for (path, to) in
            [("/out/a", "b"), ("/out/a", "./b/c"), ("/out/d/a", "../b"), ("/out/d/e/a", "../..")]
        {
            assert!(inside(path, to), "{path} -> {to}");
        }
        for (path, to) in [
            ("/out/a", "../b"),
            ("/out/a", "/etc/passwd"),
            ("/out/a", "b/../c"),
            ("/out/d/a", "../../out/d"),
            ("/out/a", ""),
            ("/out/a", "b\0c"),
            ("/out", "b"),
            ("/elsewhere/a", "b"),
        ] {
            assert!(!inside(path, to), "{path} -> {to}");
        }
    }

    #[test]
    fn an_unfinished_file_with_a_mode_is_private() {
        let dir = tempfile::tempdir().unwrap();
        let attributes = Attributes { mode: Some(0o400), mtime: None };
        let file = open_part(&dir.path().join("part"), 0, attributes).unwrap();
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
}
