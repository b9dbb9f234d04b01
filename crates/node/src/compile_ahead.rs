//! Makes and compiles interpreters for `polity install`. Progress is in thousandths.

use anyhow::Context;
use bytes::Bytes;
use execution::{Config, with_progress};
use node_core::engine_settings::with_packaged_programs;
use objects::Cid;
use std::{fs, io, path::Path};

/// Makes a version of the interpreter for Python of the files in a directory. `on_progress` follows the
/// compilation of these files; after it, the interpreter still has to start.
///
/// # Errors
/// What is wrong with a file.
pub fn make_python(
    version: &str,
    parts: &Path,
    on_progress: &dyn Fn(u16),
) -> anyhow::Result<Vec<u8>> {
    let module = parts.join("python.wasm");
    let module = fs::read(&module).with_context(|| module.display().to_string())?;
    Ok(with_progress(&module, on_progress, || execution::make_python(version, parts))?)
}

/// Compiles a program into a file that nodes load.
///
/// # Errors
/// What is wrong with the program, or why the file cannot be written.
pub fn compile(program: &Bytes, path: &Path, on_progress: &dyn Fn(u16)) -> anyhow::Result<()> {
    Ok(with_progress(program, on_progress, || execution::package(program, path))?)
}

/// Whether the nodes of this user find a program compiled ahead.
///
/// # Errors
/// Why no engine runs on this machine.
pub fn is_compiled(program: Cid) -> anyhow::Result<bool> {
    Ok(execution::is_packaged(&with_packaged_programs(Config::default()), program)?)
}

/// Checks that the nodes of this user load compiled programs from a directory.
///
/// # Errors
/// Why they do not.
pub fn check_directory(directory: &Path) -> io::Result<()> {
    execution::check_package_directory(&with_packaged_programs(Config::default()), directory)
}
