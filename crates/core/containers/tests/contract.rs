//! Boxes fulfil the contract of the port `Runtime`. This program is also the helper of its boxes, so it has
//! its own `main`, and selects, lists and reports its one test as the usual harness would.

#![allow(clippy::unwrap_used)]

use bytes::Bytes;
use containers::{Boxes, Config};
use futures::FutureExt;
use identity::canonical;
use objects::{Block, Codec};
use protocol::{
    port::Blobs,
    service::{BoxProgram, Image, ImageItem, ItemContent, Program, Service},
};
use sim::contract::{Programs, any_runtime};
use std::{env, fs, process::ExitCode, sync::Arc};

fn main() -> ExitCode {
    if let Some(code) = containers::run_helper_if_asked() {
        return code;
    }
    let (options, names): (Vec<_>, Vec<_>) =
        env::args().skip(1).partition(|arg| arg.starts_with('-'));
    let has_option = |name: &str| options.iter().any(|option| option == name);
    let is_named = names.iter().any(|name| "boxes_are_a_runtime".contains(name));
    let is_selected = if has_option("--skip") { !is_named } else { is_named || names.is_empty() };
    if has_option("--ignored") {
        return ExitCode::SUCCESS;
    }
    if has_option("--list") {
        println!("boxes_are_a_runtime: test");
    } else if is_selected {
        tokio::runtime::Runtime::new().unwrap().block_on(boxes_are_a_runtime());
        println!("test result: ok. 1 passed; 0 failed");
    }
    ExitCode::SUCCESS
}

async fn boxes_are_a_runtime() {
    let (busybox, mut blocks) = objects::file(&fs::read("/bin/busybox").unwrap().into());
    let content = ItemContent::File(busybox.cid, busybox.size_bytes);
    let page = Block::of(
        Codec::DagCbor,
        canonical::encode(&[ImageItem {
            path: "busybox".into(),
            content,
            mode: 0o755,
            uid: 0,
            gid: 0,
            modified: 0,
        }]),
    );
    let image = Block::of(
        Codec::DagCbor,
        canonical::encode(&Image { pages: vec![page.cid], size_bytes: busybox.size_bytes }),
    );
    let program = |script: &str| {
        let entry = ["/busybox", "sh", "-c", script, "sh"].map(String::from).into();
        let arch = env::consts::ARCH.into();
        let program = BoxProgram { uid: 7, gid: 7, ..BoxProgram::new(image.cid, arch, entry) };
        Bytes::from(canonical::encode(&Service::of(Program::Box(program))))
    };
    let programs = Programs {
        copy: program(
            "printf %s \"$@\"; /busybox cat; for name in $(/busybox ls /in); do /busybox rm $name; /busybox cp /in/$name .; done",
        ),
        exit_3: program("exit 3"),
        endless: program("while :; do /busybox sleep 1; done"),
        invalid: Bytes::from_static(b"no service"),
    };
    blocks.extend([page, image]);
    let blobs = Arc::new(sim::blobs::MemoryBlobs::default());
    let dir = tempfile::tempdir().unwrap();
    blobs.put(blocks.into_iter().map(|block| (block.cid, block.bytes)).collect()).await.unwrap();
    let config = Config { without_limits: true, ..Config::default() };
    let boxes =
        Boxes::new(config, dir.path().into(), 2, blobs, Arc::new(|_| async { Ok(()) }.boxed()))
            .unwrap();
    any_runtime(&boxes, &programs).await;
}
