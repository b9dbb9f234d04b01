//! Generates the messages and servers of `proto/polity.proto`, and its descriptors for reflection.

use std::{env, error::Error, fs, path::PathBuf};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=proto/polity.proto");
    let mut compiler = protox::Compiler::new(["proto"])?;
    // With the source info, reflection shows the comments.
    compiler.include_imports(true).include_source_info(true).open_file("polity.proto")?;
    let out = PathBuf::from(env::var("OUT_DIR")?);
    fs::write(out.join("descriptors.bin"), compiler.encode_file_descriptor_set())?;
    // Sorted maps make the same message give the same order, as an idempotency key requires.
    let generator = tonic_prost_build::configure().build_client(false).btree_map(".").bytes(".");
    Ok(generator.compile_fds(compiler.file_descriptor_set())?)
}
