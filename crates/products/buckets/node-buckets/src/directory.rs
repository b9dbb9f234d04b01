//! Makes a directory of the objects below a prefix, so that jobs and `polity get` can read them.

use crate::{Buckets, check_write, keys, view::View};
use api::{ApiError, buckets::BucketError, request::list::StoreBucketDirectory};
use node_core::Call;
use objects::{Block, Cid, DirectoryBuilder, Entry};
use protocol::printable;

/// The entries and blocks of a directory are in memory while it is built. This is enough for a
/// million short names.
const MAX_ENTRIES_BYTES: usize = 96 << 20;
const LINK_BYTES: usize = 64;

impl Buckets {
    pub(crate) async fn store_directory(
        &self,
        call: Call<'_>,
        StoreBucketDirectory { bucket, path }: StoreBucketDirectory,
    ) -> Result<Cid, ApiError> {
        check_write(&call.caller, &bucket)?;
        let prefix = if path.is_empty() { path } else { path + "/" };
        let _alone = self.building.lock().await;
        let range = keys::with_prefix(keys::object(&prefix));
        let view = self.readable_view(call, &bucket, &prefix, &[range]).await?;
        let (root, blocks) = directory(&view, &prefix).await?;
        self.store_blocks(blocks).await.map(|()| root)
    }
}

/// The directories from the root to the current key, with their names.
struct OpenDirectories {
    stack: Vec<(String, DirectoryBuilder)>,
    blocks: Vec<Block>,
    entries_bytes: usize,
}

pub(crate) async fn directory(view: &View, prefix: &str) -> Result<(Cid, Vec<Block>), ApiError> {
    let refuse = |reason: String| {
        BucketError::InvalidArgument.because(reason).next("name a longer prefix, or rename objects")
    };
    let not_files = |error: objects::Error| {
        refuse(format!(
            "the keys below '{}' are not all paths of files: {error}",
            printable(prefix, 200)
        ))
    };
    let stack = vec![Default::default()];
    let mut open = OpenDirectories { stack, blocks: Vec::new(), entries_bytes: 0 };
    let (mut range, mut exists) = (keys::with_prefix(keys::object(prefix)), prefix.is_empty());
    while let Some((key, record)) = view.next(&mut range).await? {
        exists = true;
        open.add(&key[1 + prefix.len()..], record.cid, record.dag_size_bytes).map_err(not_files)?;
        if open.entries_bytes > MAX_ENTRIES_BYTES {
            return Err(refuse("too many objects for one directory".into()));
        }
    }
    if !exists {
        let reason = format!("no key begins with '{}'", printable(prefix, 200));
        return Err(BucketError::NoSuchKey.because(reason));
    }
    open.close_to(1).map_err(not_files)?;
    let root = open.close().map_err(not_files)?;
    Ok((root.cid, open.blocks))
}

impl OpenDirectories {
    /// Keys come in order, so all keys of one directory are neighbours.
    fn add(&mut self, path: &str, cid: Cid, size_bytes: u64) -> Result<(), objects::Error> {
        let mut parents: Vec<_> = path.split('/').collect();
        let name = parents.pop().unwrap_or_default();
        let shared = self.stack[1..].iter().zip(&parents).take_while(|(a, b)| a.0 == **b).count();
        self.close_to(1 + shared)?;
        self.stack.extend(parents[shared..].iter().map(|it| (it.to_string(), Default::default())));
        // An empty object `dir/` only marks a directory.
        if name.is_empty() && size_bytes == 0 {
            return Ok(());
        }
        self.push(Entry { name: name.into(), cid, size_bytes })
    }

    fn push(&mut self, entry: Entry) -> Result<(), objects::Error> {
        self.entries_bytes += LINK_BYTES + entry.name.len();
        self.stack.last_mut().expect("the root is open").1.push(entry)
    }

    fn close_to(&mut self, depth: usize) -> Result<(), objects::Error> {
        while self.stack.len() > depth {
            let entry = self.close()?;
            self.push(entry)?;
        }
        Ok(())
    }

    fn close(&mut self) -> Result<Entry, objects::Error> {
        let (name, builder) = self.stack.pop().expect("a directory is open");
        let root = builder.finish(|block| {
            self.blocks.push(block);
            Ok::<_, objects::Error>(())
        })?;
        Ok(Entry { name, cid: root.cid, size_bytes: root.dag_size_bytes })
    }
}
