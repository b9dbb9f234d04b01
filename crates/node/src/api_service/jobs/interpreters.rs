//! Puts an installed interpreter into the store when somebody orders a job by its name.

use crate::api_service::ApiService;
use api::{ApiError, Code, InterpreterName, ProgramName};
use client::job::{
    content::{BlockReader, Content},
    interpreter::Interpreter,
};
use concurrency::lock;
use node_core::errors::{blob_error, internal};
use objects::{Block, Cid};
use protocol::port::Blobs;
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::Mutex,
    time::SystemTime,
};

/// Bytes of an interpreter that are in memory at once.
const PART_BYTES: usize = 16 << 20;

/// A version of a file: its path, when it was written, and its size.
type FileVersion = (PathBuf, SystemTime, u64);

/// The CIDs of interpreters that were put into the store.
#[derive(Default)]
pub(crate) struct StoredInterpreters(Mutex<BTreeMap<FileVersion, Cid>>);

impl StoredInterpreters {
    fn get(&self, version: &FileVersion) -> Option<Cid> {
        lock(&self.0).get(version).copied()
    }

    fn insert(&self, version: FileVersion, cid: Cid) {
        let mut stored = lock(&self.0);
        stored.retain(|(path, ..), _| *path != version.0);
        stored.insert(version, cid);
    }
}

impl ApiService {
    /// The CID of an order's program.
    pub(crate) async fn cid_of_program(&self, program: ProgramName) -> Result<Cid, ApiError> {
        let name = match program {
            ProgramName::Cid(cid) => return Ok(cid),
            ProgramName::Interpreter(name) => name,
        };
        let interpreter = Interpreter::named(name.as_str()).ok_or_else(|| internal(name))?;
        let path = interpreter.installed().ok_or_else(|| {
            let missing = interpreter.missing();
            let error = ApiError::new(Code::Refused, missing.message);
            missing.next.into_iter().fold(error, ApiError::next)
        })?;
        let failed = |error: io::Error| cannot_read(name, &path, &error);
        let about = fs::metadata(&path).map_err(failed)?;
        let version = (path.clone(), about.modified().map_err(failed)?, about.len());
        if let Some(cid) = self.interpreters.get(&version)
            && self.home().store.has(vec![cid]).await.map_err(blob_error)? == [true]
        {
            return Ok(cid);
        }
        let cid = self.store_program(&path).await?.map_err(failed)?;
        self.interpreters.insert(version, cid);
        Ok(cid)
    }

    async fn store_program(&self, path: &Path) -> Result<io::Result<Cid>, ApiError> {
        let mut reader = match Content::File(path.into()).open() {
            Ok(reader) => reader,
            Err(error) => return Ok(Err(error)),
        };
        loop {
            let read = tokio::task::spawn_blocking(move || read_part(reader));
            let (blocks, next) = match read.await.map_err(internal)? {
                Ok(part) => part,
                Err(error) => return Ok(Err(error)),
            };
            let blocks = blocks.into_iter().map(|block| (block.cid, block.bytes)).collect();
            self.home().store.put(blocks).await.map_err(blob_error)?;
            match next {
                Next::Part(rest) => reader = rest,
                Next::End(root) => return Ok(Ok(root)),
            }
        }
    }
}

enum Next {
    Part(BlockReader),
    /// The CID of the whole file.
    End(Cid),
}

fn read_part(mut reader: BlockReader) -> io::Result<(Vec<Block>, Next)> {
    let mut blocks = Vec::new();
    while blocks.iter().map(|block: &Block| block.bytes.len()).sum::<usize>() < PART_BYTES {
        if !reader.step(&mut blocks)? {
            let root = reader.finish(&mut blocks);
            return Ok((blocks, Next::End(root.cid)));
        }
    }
    Ok((blocks, Next::Part(reader)))
}

fn cannot_read(name: InterpreterName, path: &Path, error: &io::Error) -> ApiError {
    let path = path.display();
    ApiError::new(
        Code::Internal,
        format!("the interpreter {name} in {path} cannot be read: {error}"),
    )
}
