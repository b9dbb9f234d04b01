//! Splits files, directories and streams into blocks, and computes their CIDs.

use super::tree::{ItemKind, Tree};
use crate::{failure::Failure, job::content::Content, text};
use concurrency::lock;
use objects::{
    Attributes, Block, Cid, DirectoryBuilder, Entry, FileBuilder, FileRoot, file_with_attributes,
    symlink_with_attributes,
};
use protocol::port::Parallel;
use std::{
    collections::HashMap,
    io::Read,
    path::Path,
    sync::{Mutex, OnceLock},
};

/// Bytes that are read from a stream at a time.
const STEP_BYTES: usize = 256 << 10;

/// The root of content that was split into blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContentRoot {
    pub cid: Cid,
    /// Bytes of the files in it.
    pub bytes: u64,
    /// Bytes of all its blocks.
    pub dag_bytes: u64,
}

/// Receives every block, on any thread. An error stops the work.
pub type Take<'a> = dyn Fn(Block) -> Result<(), Failure> + Sync + 'a;

/// Splits a tree into blocks, several files at once. `take` receives every block; those of
/// directories come last.
pub fn split_tree(
    tree: &Tree,
    pool: &dyn Parallel,
    take: &Take<'_>,
) -> Result<ContentRoot, Failure> {
    let named: Vec<OnceLock<ContentRoot>> = tree.items().iter().map(|_| OnceLock::new()).collect();
    let failed: Mutex<Option<Failure>> = Mutex::new(None);
    let fault = || lock(&failed);
    let files = tree.files();
    pool.each(files.len(), &|at| {
        // After the first failure the remaining files are skipped.
        if fault().is_some() {
            return;
        }
        let at = files[at];
        let split = split_file(&tree.path(at), take);
        match split.and_then(|root| with_attributes(root, tree.attributes(at)?, take)) {
            Ok(file) => drop(named[at].set(file)),
            Err(failure) => drop(fault().get_or_insert(failure)),
        }
    });
    if let Some(failure) = fault().take() {
        return Err(failure);
    }
    build_directories(tree, &named, take)
}

/// Builds the directories of a tree, children before their parents.
fn build_directories(
    tree: &Tree,
    named: &[OnceLock<ContentRoot>],
    take: &Take<'_>,
) -> Result<ContentRoot, Failure> {
    let mut open: HashMap<usize, (DirectoryBuilder, u64)> = HashMap::new();
    for (at, item) in tree.items().iter().enumerate().rev() {
        let attributes = match item.kind {
            // The blocks of files are complete.
            ItemKind::File => Attributes::default(),
            _ => tree.attributes(at)?,
        };
        let done = match &item.kind {
            ItemKind::File => *named[at].get().expect("every file was named"),
            ItemKind::Symlink(target) => {
                let block = symlink_with_attributes(target, attributes);
                let dag_bytes = block.bytes.len() as u64;
                let named = ContentRoot { cid: block.cid, bytes: 0, dag_bytes };
                take(block)?;
                named
            }
            ItemKind::Directory => {
                let (builder, bytes) = open.remove(&at).unwrap_or_default();
                let builder = builder.with_attributes(attributes);
                let root = builder.finish(|block| take(block).map_err(DirectoryError::Refused));
                let root = root.map_err(|stop| stop.failure(&tree.path(at)))?;
                ContentRoot { cid: root.cid, bytes, dag_bytes: root.dag_size_bytes }
            }
        };
        if at == 0 {
            return Ok(done);
        }
        let (builder, bytes) = open.entry(item.parent).or_default();
        *bytes += done.bytes;
        let entry = Entry { name: item.name.clone(), cid: done.cid, size_bytes: done.dag_bytes };
        builder
            .push(entry)
            .map_err(|error| DirectoryError::Object(error).failure(&tree.path(at)))?;
    }
    unreachable!("the root is the first item, so the reversed loop ends with it")
}

/// Adds a node with the attributes of a file above its root, if it has any.
fn with_attributes(
    root: ContentRoot,
    attributes: Attributes,
    take: &Take<'_>,
) -> Result<ContentRoot, Failure> {
    if attributes == Attributes::default() {
        return Ok(root);
    }
    let ContentRoot { cid, bytes: size_bytes, dag_bytes: dag_size_bytes } = root;
    let (root, block) =
        file_with_attributes(FileRoot { cid, size_bytes, dag_size_bytes }, attributes);
    take(block)?;
    Ok(ContentRoot { cid: root.cid, bytes: root.size_bytes, dag_bytes: root.dag_size_bytes })
}

/// Why a directory could not be built.
enum DirectoryError {
    Object(objects::Error),
    Refused(Failure),
}

impl From<objects::Error> for DirectoryError {
    fn from(error: objects::Error) -> Self {
        Self::Object(error)
    }
}

impl DirectoryError {
    fn failure(self, path: &Path) -> Failure {
        match self {
            Self::Object(error) => Failure::usage(format!("{}: {error}", text::path(path))),
            Self::Refused(failure) => failure,
        }
    }
}

/// Splits a file into blocks. If the file changes meanwhile it is read again, and `take` has also
/// received the blocks of the earlier attempt. Nothing refers to those, so the store removes them
/// later.
fn split_file(path: &Path, take: &Take<'_>) -> Result<ContentRoot, Failure> {
    let failed = |error: std::io::Error| Failure::file(path, &error);
    let root = Content::File(path.into()).read_unchanged(failed, |mut reader| {
        let mut blocks = Vec::new();
        while reader.step(&mut blocks).map_err(failed)? {
            blocks.drain(..).try_for_each(take)?;
        }
        let root = reader.finish(&mut blocks);
        blocks.drain(..).try_for_each(take)?;
        Ok(root)
    })?;
    Ok(ContentRoot { cid: root.cid, bytes: root.size_bytes, dag_bytes: root.dag_size_bytes })
}

/// Reads a stream to its end and splits it into blocks.
pub fn split_stream(mut stream: impl Read, take: &Take<'_>) -> Result<ContentRoot, Failure> {
    let (mut builder, mut blocks) = (FileBuilder::new(), Vec::new());
    let mut buffer = vec![0; STEP_BYTES];
    loop {
        match stream.read(&mut buffer) {
            Ok(0) => break,
            Ok(read) => builder.push(&buffer[..read], &mut blocks),
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(Failure::file(Path::new("stdin"), &error)),
        }
        blocks.drain(..).try_for_each(take)?;
    }
    let root = builder.finish(&mut blocks);
    blocks.drain(..).try_for_each(take)?;
    Ok(ContentRoot { cid: root.cid, bytes: root.size_bytes, dag_bytes: root.dag_size_bytes })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::thread_pool::ThreadPool;
    use objects::{Codec, directory, file, symlink};
    use protocol::port::Sequential;
    use std::{fs, io::Write, os::unix::fs::FileExt, time::SystemTime};

    fn blocks_of(tree: &Tree, pool: &dyn Parallel) -> (ContentRoot, HashMap<Cid, bytes::Bytes>) {
        let blocks = Mutex::new(HashMap::new());
        let take = |block: Block| {
            blocks.lock().unwrap().insert(block.cid, block.bytes);
            Ok(())
        };
        let named = split_tree(tree, pool, &take).unwrap();
        (named, blocks.into_inner().unwrap())
    }

    #[test]
    fn the_cid_of_a_tree_does_not_depend_on_the_threads() {
        let dir = tempfile::tempdir().unwrap();
        let large = vec![7; (2 << 20) + 5];
        fs::create_dir_all(dir.path().join("sub/empty")).unwrap();
        fs::write(dir.path().join("sub/large"), &large).unwrap();
        fs::write(dir.path().join("small"), "small").unwrap();
        std::os::unix::fs::symlink("small", dir.path().join("link")).unwrap();
        let tree = Tree::list(dir.path()).unwrap();
        let (named, blocks) = blocks_of(&tree, &Sequential);
        assert_eq!(blocks_of(&tree, &ThreadPool::of_this_machine()), (named, blocks.clone()));

        let large = file(&large.into()).0;
        let small = Block::of(Codec::Raw, &b"small"[..]);
        let link = symlink("small");
        let empty = directory(&[]).unwrap();
        let entry = |name: &str, cid, size_bytes| Entry { name: name.into(), cid, size_bytes };
        let sub = directory(&[
            entry("empty", empty.cid, empty.bytes.len() as u64),
            entry("large", large.cid, large.dag_size_bytes),
        ])
        .unwrap();
        let below = (empty.bytes.len() + sub.bytes.len()) as u64 + large.dag_size_bytes;
        let root = directory(&[
            entry("sub", sub.cid, below),
            entry("small", small.cid, 5),
            entry("link", link.cid, link.bytes.len() as u64),
        ])
        .unwrap();
        assert_eq!(named.cid, root.cid);
        assert_eq!(named.bytes, large.size_bytes + 5);
        assert_eq!(blocks[&root.cid], root.bytes);
    }

    #[test]
    fn the_first_failure_stops_the_work() {
        let dir = tempfile::tempdir().unwrap();
        for n in 0..50 {
            fs::write(dir.path().join(n.to_string()), n.to_string()).unwrap();
        }
        let tree = Tree::list(dir.path()).unwrap();
        fs::remove_file(dir.path().join("17")).unwrap();
        let failure = split_tree(&tree, &Sequential, &|_| Ok(())).unwrap_err();
        assert!(failure.message.contains("17: No such file"), "{failure}");
        let full = |_| Err(Failure::usage("no more"));
        assert_eq!(split_tree(&tree, &Sequential, &full).unwrap_err().message, "no more");
    }

    /// A change to a file while it is being read.
    type Change = fn(&Path);

    #[test]
    fn a_file_that_changes_while_it_is_read_is_read_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("x");
        let open = |path: &Path| fs::OpenOptions::new().write(true).open(path).unwrap();
        let edit: Change = |path| {
            let file = fs::OpenOptions::new().write(true).open(path).unwrap();
            file.write_all_at(b"edited", 0).unwrap();
        };
        let grow: Change = |path| {
            fs::OpenOptions::new().append(true).open(path).unwrap().write_all(b"more").unwrap();
        };
        let shrink: Change = |path| {
            fs::OpenOptions::new().write(true).open(path).unwrap().set_len(1 << 20).unwrap();
        };
        let replace: Change = |path| {
            let other = path.with_extension("new");
            fs::write(&other, vec![9; 3 << 20]).unwrap();
            fs::rename(other, path).unwrap();
        };
        for (change, what) in
            [(edit, "edit"), (grow, "grow"), (shrink, "shrink"), (replace, "replace")]
        {
            fs::write(&path, vec![7; 3 << 20]).unwrap();
            // The clock of the file system may not advance between this write and the change.
            open(&path).set_modified(SystemTime::UNIX_EPOCH).unwrap();
            let changed = Mutex::new(false);
            let named = split_file(&path, &|_| {
                if !std::mem::replace(&mut *changed.lock().unwrap(), true) {
                    change(&path);
                }
                Ok(())
            });
            let (now, _) = file(&fs::read(&path).unwrap().into());
            assert_eq!(named.unwrap().cid, now.cid, "{what}");
            // A file that keeps changing is reported by name.
            let size_bytes = Mutex::new(0);
            let failure = split_file(&path, &|_| {
                let mut size_bytes = size_bytes.lock().unwrap();
                *size_bytes += 1;
                open(&path).set_len(*size_bytes).unwrap();
                Ok(())
            });
            let failure = failure.unwrap_err();
            assert!(failure.message.contains("x: the file changed while it was read"), "{failure}");
        }
    }

    #[test]
    fn a_stream_has_the_cid_of_a_file_with_the_same_bytes() {
        let bytes = vec![3; (1 << 20) + 1];
        let named = split_stream(&bytes[..], &|_| Ok(())).unwrap();
        let (root, _) = file(&bytes.into());
        let expected =
            ContentRoot { cid: root.cid, bytes: root.size_bytes, dag_bytes: root.dag_size_bytes };
        assert_eq!(named, expected);
    }
}
