//! Generates the messages and servers of `polity.proto`, and its descriptors for reflection. With
//! `--check`, it only compares them with the committed ones. Run it in the root of the checkout.

use anyhow::{Context as _, ensure};
use std::{env, fs, path::Path};

fn main() -> anyhow::Result<()> {
    let endpoint = Path::new("crates/core/grpc-endpoint");
    let mut compiler = protox::Compiler::new([endpoint.join("proto")])?;
    // With the source info, reflection shows the comments.
    compiler.include_imports(true).include_source_info(true).open_file("polity.proto")?;
    let out = tempfile::tempdir()?;
    fs::write(out.path().join("descriptors.bin"), compiler.encode_file_descriptor_set())?;
    // Sorted maps make the same message give the same order, as an idempotency key requires.
    let generator = tonic_prost_build::configure().build_client(false).btree_map(".").bytes(".");
    generator.out_dir(out.path()).compile_fds(compiler.file_descriptor_set())?;

    let may_write = !env::args().any(|arg| arg == "--check");
    for name in ["descriptors.bin", "polity.v1.rs"] {
        let new = fs::read(out.path().join(name))?;
        let path = endpoint.join("generated").join(name);
        if !fs::read(&path).is_ok_and(|committed| committed == new) {
            ensure!(may_write, "{} is out of date; run: cargo xtask fix", path.display());
            fs::write(&path, new).with_context(|| path.display().to_string())?;
        }
    }
    Ok(())
}
