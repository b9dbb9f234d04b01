//! The boxes of one node, with images of BusyBox in its store.

use bytes::Bytes;
use containers::{BoundedFetch, Boxes, Config, Sandbox, Share};
use futures::FutureExt;
use identity::{Digest, canonical};
use objects::{Block, Cid, Codec};
use protocol::{
    End, Limits,
    port::{Blobs, RunOutput, RunRequest, RunResult, RunWatcher, Runtime},
    service::{BoxProgram, Image, ImageItem, ItemContent, Program, Service, image_engine},
};
use std::{env, fs, sync::Arc};
use tempfile::TempDir;
use tokio::sync::watch;

pub(crate) const MIB: u64 = 1 << 20;
pub(crate) const SHARE: Share =
    Share { cores: 2, memory_bytes: 512 * MIB, disk_bytes: 64 * MIB, without_limits: true };
const APPLETS: &str = "cat cp dd head hostname id ls mkdir mv nc rm seq sh sleep stat touch wc yes";

pub(crate) struct Machine {
    pub(crate) dir: TempDir,
    pub(crate) boxes: Boxes,
    pub(crate) image: Cid,
    blobs: Arc<dyn Blobs>,
}

/// Tells when a task has printed something.
#[derive(Debug, Default)]
pub(crate) struct Printed(pub(crate) watch::Sender<bool>);

impl Machine {
    pub(crate) async fn new() -> Self {
        let blobs: Arc<dyn Blobs> = Arc::new(sim::blobs::MemoryBlobs::default());
        let dir = tempfile::tempdir().unwrap();
        let config = Config { without_limits: true, ..Config::default() };
        let fetch = Arc::new(|_| async { Ok(()) }.boxed());
        let boxes = Boxes::new(config, dir.path().into(), 2, blobs.clone(), fetch).unwrap();
        let image = store_image(&*blobs, "first").await;
        Self { boxes: boxes.with_linux_tasks(None, 2, 0), dir, image, blobs }
    }

    pub(crate) async fn add_image(&self, text: &'static str) -> Cid {
        store_image(&*self.blobs, text).await
    }

    pub(crate) fn sandbox(&self, share: Share) -> Sandbox {
        let fetch: BoundedFetch = Arc::new(|_, _| async { Ok(()) }.boxed());
        self.boxes.sandbox("borrower", share, fetch)
    }

    /// The runtimes of image tasks for the node's owner and for a borrower.
    pub(crate) fn both_walls(&self) -> [Arc<dyn Runtime>; 2] {
        [images_of(&self.boxes), images_of(&self.sandbox(SHARE))]
    }

    pub(crate) fn shell(&self, script: &str) -> RunRequest {
        request(bytes_of(shell(self.image, script)))
    }
}

/// Its file `/app/text` has this text, and belongs to another user than the program.
async fn store_image(blobs: &dyn Blobs, text: &'static str) -> Cid {
    let mut blocks = Vec::new();
    let mut size_bytes = 0;
    let mut file = |bytes: Bytes| {
        let (file, of_file) = objects::file(&bytes);
        blocks.extend(of_file);
        size_bytes += file.size_bytes;
        ItemContent::File(file.cid, file.size_bytes)
    };
    let item = |path: &str, content, mode| ImageItem {
        path: path.into(),
        content,
        mode,
        uid: 0,
        gid: 0,
        modified: 0,
    };
    let mut items = vec![
        item("app", ItemContent::Directory, 0o755),
        item("app/plain", file("echo without a first line".into()), 0o755),
        ImageItem { uid: 33, ..item("app/text", file(text.into()), 0o640) },
        item("bin", ItemContent::Directory, 0o755),
        item("busybox", file(fs::read("/bin/busybox").unwrap().into()), 0o755),
    ];
    for name in APPLETS.split(' ') {
        items.push(item(&format!("bin/{name}"), ItemContent::Link("/busybox".into()), 0o777));
    }
    items.sort_by(|one, other| one.path.cmp(&other.path));
    let page = Block::of(Codec::DagCbor, canonical::encode(&items));
    let image = Image { pages: vec![page.cid], size_bytes };
    let image = Block::of(Codec::DagCbor, canonical::encode(&image));
    let cid = image.cid;
    blocks.extend([page, image]);
    blobs.put(blocks.into_iter().map(|block| (block.cid, block.bytes)).collect()).await.unwrap();
    cid
}

pub(crate) fn images_of(runtime: &dyn Runtime) -> Arc<dyn Runtime> {
    runtime.other_engine(image_engine()).unwrap()
}

pub(crate) fn program(image: Cid, entry: &[&str]) -> BoxProgram {
    let entry = entry.iter().map(|word| word.to_string()).collect();
    let plain = BoxProgram::new(image, env::consts::ARCH.into(), entry);
    BoxProgram { uid: 7, gid: 8, directory: "/app".into(), ..plain }
}

pub(crate) fn shell(image: Cid, script: &str) -> BoxProgram {
    program(image, &["sh", "-c", script, "sh"])
}

pub(crate) fn bytes_of(program: BoxProgram) -> Bytes {
    canonical::encode(&Service::of(Program::Box(program))).into()
}

pub(crate) fn request(bytes: Bytes) -> RunRequest {
    RunRequest {
        program: Cid::of(Codec::Raw, &bytes),
        bytes,
        args: Vec::new(),
        inputs: Vec::new(),
        stdin: None,
        stored: None,
        env: Vec::new(),
        seed: Digest::default(),
        limits: Limits { memory_bytes: Limits::UNLIMITED.memory_bytes, ..Limits::default() },
        host: None,
        watcher: None,
    }
}

#[track_caller]
pub(crate) fn done(result: RunResult) -> RunOutput {
    match result {
        RunResult::Done(output) => output,
        RunResult::NoResult(reason) => panic!("the task has no outcome: {reason:?}"),
    }
}

#[track_caller]
pub(crate) fn stdout(result: RunResult) -> String {
    let output = done(result);
    assert_eq!((output.end, &*String::from_utf8_lossy(&output.stderr)), (End::Exit(0), ""));
    String::from_utf8(output.stdout.into()).unwrap()
}

impl RunWatcher for Printed {
    fn started(&self) {}

    fn used_fuel(&self, _fuel: u64) {}

    fn printed(&self, _is_stderr: bool, _bytes: &[u8]) {
        self.0.send_replace(true);
    }

    fn buffered(&self, _bytes: Vec<u8>) {}
}
