//! Runs requests with their files in a store and on a disk, to compare them with runs in memory.

use bytes::Bytes;
use execution::{RunOutput, RunRequest};
use objects::{Cid, Codec};
use protocol::{
    Input, NoResult,
    port::{Answer, InputReader, OutputFile, SpillDir, StoredInputs},
};
use std::{collections::BTreeMap, future, ops::Range, sync::Arc};

#[derive(Debug)]
pub(crate) enum TestReader {
    Files(BTreeMap<Cid, Bytes>),
    /// Every chunk begins with its offset.
    Offsets,
    Stalled,
}

impl InputReader for TestReader {
    fn read(&self, file: Cid, range: Range<u64>) -> Answer<'static, Result<Bytes, NoResult>> {
        let part = range.start as usize..range.end as usize;
        let chunk = match self {
            Self::Files(files) => files.get(&file).map(|bytes| bytes.slice(part)),
            Self::Offsets => Some(range.start.to_le_bytes().repeat(part.len() / 8).into()),
            Self::Stalled => return Box::pin(future::pending()),
        };
        Box::pin(future::ready(chunk.ok_or(NoResult::MissingObject)))
    }
}

/// The same request without any input in memory.
pub(crate) fn stored(mut request: RunRequest, edit: impl FnOnce(&mut StoredInputs)) -> RunRequest {
    let mut files = BTreeMap::new();
    let mut store = |(name, bytes): (String, Bytes)| {
        let input =
            Input { name, cid: Cid::of(Codec::Raw, &bytes), size_bytes: bytes.len() as u64 };
        files.insert(input.cid, bytes);
        input
    };
    let stdin = request.stdin.take().map(|bytes| store((String::new(), bytes)));
    let own = request.inputs.drain(..).map(store).collect();
    let mut inputs = StoredInputs {
        reader: Arc::new(TestReader::Files(files)),
        own,
        common: Arc::default(),
        stdin: stdin.map(|input| (input.cid, input.size_bytes)),
        spill_dir: SpillDir { path: std::env::temp_dir(), reserve_bytes: 0 },
    };
    edit(&mut inputs);
    RunRequest { stored: Some(inputs), ..request }
}

/// The same output with all its files in memory.
pub(crate) fn loaded(mut output: RunOutput) -> RunOutput {
    let Some(spilled) = output.spilled.take() else { return output };
    let read = |file: &OutputFile| {
        let mut bytes = vec![0; file.size_bytes as usize];
        (file.read_at)(0, &mut bytes).unwrap();
        Bytes::from(bytes)
    };
    let outputs = spilled.outputs.iter().map(|(path, file)| (path.clone(), read(file))).collect();
    RunOutput { stdout: read(&spilled.stdout), stderr: read(&spilled.stderr), outputs, ..output }
}
