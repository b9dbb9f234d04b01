//! Starts an interpreter once and stores its memory in the program, so that every run begins there.
//!
//! CPython is published as a library: a module that exports functions to start it and to run a
//! program, with files of its own beside it. [`preinitialize`] combines them into one program. The
//! engine is deterministic, so the same parts give the same bytes on every machine.

mod command;
mod instance;

use crate::{Error, compile_progress::is_compiler_thread, pool::STACK_BYTES};
use bytes::Bytes;
use instance::{StartedLibrary, failed};
use std::{panic::resume_unwind, thread};
use wasmtime_wizer::Wizer;

#[cfg(test)]
mod tests;

/// The parts of a CPython interpreter.
pub struct Interpreter<'a> {
    /// A module that exports `run`, which runs a program. Its name section must be there: it leads to
    /// the functions of CPython that run `code` and manage memory.
    pub module: &'a [u8],
    /// The function that starts the interpreter.
    pub start: &'a str,
    /// Files that the interpreter reads, by absolute path.
    pub files: Vec<(String, Bytes)>,
    /// Code that the interpreter runs once, such as imports that many programs need. It writes to
    /// standard output the addresses of all objects that are never freed.
    pub code: &'a str,
    /// The environment while that code runs.
    pub environment: Vec<(String, String)>,
}

/// Builds a program from an interpreter that has started and has run its code.
///
/// # Errors
/// If a part is invalid, or if the code fails. The error includes the code's stderr.
pub fn preinitialize(library: &Interpreter<'_>) -> Result<Vec<u8>, Error> {
    // On another thread, `with_progress` would not see the compilation.
    if is_compiler_thread() {
        return snapshot(library);
    }
    // A thread with room for the stack that every program gets.
    thread::scope(|scope| {
        let thread = thread::Builder::new().stack_size(STACK_BYTES);
        let thread = thread.spawn_scoped(scope, || snapshot(library)).map_err(Error::Thread)?;
        thread.join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

fn snapshot(library: &Interpreter<'_>) -> Result<Vec<u8>, Error> {
    let command = command::from_library(library.module)?;
    let mut wizer = Wizer::new();
    wizer.init_func(library.start);
    let (context, instrumented) = wizer.instrument(&command).map_err(failed)?;
    let mut started = StartedLibrary::start(&instrumented, library)?;
    started.run(library.code)?;
    started.keep_objects()?;
    started.fill_gaps()?;
    let snapshot = wizer.snapshot(&context, &mut started);
    let mut program = futures::executor::block_on(snapshot).map_err(failed)?;
    for (path, bytes) in &library.files {
        crate::carried::append(&mut program, path, bytes);
    }
    Ok(program)
}
