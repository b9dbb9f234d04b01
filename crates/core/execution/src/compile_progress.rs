//! Counts the functions that the compiler has begun, to show its progress.
//!
//! Wasmtime reports no progress. But Cranelift tells the profiler of its thread about each function
//! that it translates, so every compilation gets threads of its own with a profiler that counts.

use crate::{Error, ThreadPriority, pool::STACK_BYTES};
use cranelift_codegen::timing::{Pass, Profiler, set_thread_profiler};
use rayon::{ThreadPool, ThreadPoolBuildError, ThreadPoolBuilder};
use std::{
    any::Any,
    cell::Cell,
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc::{self, RecvTimeoutError},
    },
    time::Duration,
};
use tokio::sync::watch;
use wasmparser::{Parser, Payload};

/// The compiler gets one more thread for each share of this size in the program.
const SHARE_BYTES: usize = 256 << 10;
/// Time between two reports of [`with_progress`].
const REPORT_INTERVAL: Duration = Duration::from_millis(200);
/// The progress once the compiler has begun the last function.
const ALL: u64 = 1_000;

thread_local! {
    static IS_COMPILER_THREAD: Cell<bool> = const { Cell::new(false) };
}

/// The progress of one compilation. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct CompileProgress(Arc<Counts>);

#[derive(Default)]
struct Counts {
    functions: AtomicU64,
    begun: AtomicU64,
    permille: watch::Sender<u16>,
}

/// Runs `work`, which compiles `program`. Meanwhile, and once at the end, `on_progress` gets the share
/// of the functions that the compiler has begun, in thousandths.
///
/// # Errors
/// That of `work`, or [`Error::Thread`].
pub fn with_progress<T: Send>(
    program: &[u8],
    on_progress: &dyn Fn(u16),
    work: impl FnOnce() -> Result<T, Error> + Send,
) -> Result<T, Error> {
    let progress = CompileProgress::default();
    progress.count_functions(program);
    let threads = progress.threads(program.len(), ThreadPriority::Normal);
    let threads = threads.map_err(|error| Error::Thread(io::Error::other(error)))?;
    let (permille, mut result) = (progress.subscribe(), None);
    threads.in_place_scope(|scope| {
        let (running, ended) = mpsc::channel::<()>();
        let result = &mut result;
        scope.spawn(move |_| {
            *result = Some(work());
            drop(running);
        });
        let mut is_running = true;
        while is_running {
            is_running = ended.recv_timeout(REPORT_INTERVAL) == Err(RecvTimeoutError::Timeout);
            // A borrow during the call would block the compiler.
            let now = *permille.borrow();
            on_progress(now);
        }
    });
    result.expect("the scope waits for the work, and passes its panic on")
}

/// Whether this is one of the threads that count. They have a stack of [`STACK_BYTES`].
pub(crate) fn is_compiler_thread() -> bool {
    IS_COMPILER_THREAD.get()
}

impl CompileProgress {
    /// Starts as many threads as a program of this size is worth. They report their progress here.
    pub(crate) fn threads(
        &self,
        size_bytes: usize,
        priority: ThreadPriority,
    ) -> Result<ThreadPool, ThreadPoolBuildError> {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let profiler = self.clone();
        ThreadPoolBuilder::new()
            .num_threads(processors.min(1 + size_bytes / SHARE_BYTES))
            .stack_size(STACK_BYTES)
            .thread_name(|number| format!("compile-{number}"))
            .start_handler(move |_| {
                priority.apply();
                IS_COMPILER_THREAD.set(true);
                set_thread_profiler(Box::new(profiler.clone()));
            })
            .build()
    }

    /// Counts the functions. An invalid program is left to the compiler to report.
    pub(crate) fn count_functions(&self, program: &[u8]) {
        let sections = Parser::new(0).parse_all(program).map_while(Result::ok);
        let functions = sections.filter(|it| matches!(it, Payload::CodeSectionEntry(_))).count();
        self.0.functions.store(functions as u64, Ordering::Relaxed);
    }

    /// The share of the functions that the compiler has begun, in thousandths. It never falls.
    pub(crate) fn subscribe(&self) -> watch::Receiver<u16> {
        self.0.permille.subscribe()
    }
}

impl Profiler for CompileProgress {
    fn start_pass(&self, pass: Pass) -> Box<dyn Any> {
        if pass == Pass::wasm_translate_function {
            let begun = self.0.begun.fetch_add(1, Ordering::Relaxed) + 1;
            let functions = self.0.functions.load(Ordering::Relaxed).max(begun);
            let now = (begun * ALL / functions) as u16;
            self.0.permille.send_if_modified(|known| {
                let is_further = now > *known;
                *known = now.max(*known);
                is_further
            });
        }
        Box::new(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{GuestInterface, settings};

    fn module(functions: usize) -> Vec<u8> {
        // The exported function gets a trampoline, which does not count.
        let others = "(func)".repeat(functions - 1);
        wat::parse_str(format!(r#"(module (func (export "first")) {others})"#)).unwrap()
    }

    fn compile(program: &[u8]) -> Result<Vec<u8>, Error> {
        let engine = wasmtime::Engine::new(&settings::wasmtime(GuestInterface::V4)).unwrap();
        Ok(engine.precompile_module(program).unwrap())
    }

    #[test]
    fn the_progress_is_the_share_of_the_functions_and_changes_no_code() {
        let (program, last) = (module(8), Cell::new(0));
        let on_progress = |permille| last.set(permille);
        let code = with_progress(&program, &on_progress, || compile(&program)).unwrap();
        assert_eq!(last.get(), 1_000);
        assert!(code == compile(&program).unwrap(), "counting changed the code");
        with_progress(&program, &on_progress, || compile(&module(3))).unwrap();
        assert_eq!(last.get(), 375, "three of eight");
    }
}
