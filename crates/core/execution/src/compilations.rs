//! Compiles programs in the background, on as many processors as their size is worth. Each is
//! compiled once, however many callers wait for it, and its compilation continues if they all stop
//! waiting.

use crate::{ThreadPriority, compile_progress::CompileProgress, program_cache::LinkedProgram};
use concurrency::lock;
use futures::{
    FutureExt,
    future::{BoxFuture, Shared},
};
use objects::Cid;
use protocol::NoResult;
use std::{
    collections::HashMap,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Mutex},
};
use tokio::sync::{oneshot, watch};

/// A compiled program, or why there is none.
pub(crate) type Compiled = Result<Arc<LinkedProgram>, NoResult>;

/// Programs that are compiled at the same time; the engine refuses further ones as busy.
const PROGRAMS: usize = 64;

/// A compilation that has begun. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Compilation {
    pub(crate) compiled: Shared<BoxFuture<'static, Compiled>>,
    /// The share of the functions that the compiler has begun, in thousandths.
    pub(crate) permille: watch::Receiver<u16>,
}

impl Compilation {
    fn refused(reason: NoResult) -> Self {
        let compiled = futures::future::ready(Err(reason)).boxed().shared();
        Self { compiled, permille: CompileProgress::default().subscribe() }
    }
}

/// The compilations that have not ended.
#[derive(Default)]
pub(crate) struct Compilations {
    running: Mutex<HashMap<Cid, Compilation>>,
    priority: ThreadPriority,
}

impl Compilations {
    pub(crate) fn new(priority: ThreadPriority) -> Self {
        Self { running: Mutex::default(), priority }
    }

    /// Compiles a program, or joins its compilation. The first caller's `compile` runs; it must leave
    /// the result where later callers look before they come here.
    pub(crate) fn start(
        self: &Arc<Self>,
        program: Cid,
        size_bytes: usize,
        compile: impl FnOnce(&CompileProgress) -> Compiled + Send + 'static,
    ) -> Compilation {
        let mut running = lock(&self.running);
        if let Some(running) = running.get(&program) {
            return running.clone();
        }
        if running.len() >= PROGRAMS {
            return Compilation::refused(NoResult::Busy);
        }
        // Each compilation has its own threads, because a large program would starve small ones in
        // a shared pool. They end with the compilation.
        let progress = CompileProgress::default();
        let threads = match progress.threads(size_bytes, self.priority) {
            Ok(threads) => threads,
            Err(error) => {
                tracing::error!(%program, %error, "no thread for compiling could be started");
                return Compilation::refused(NoResult::HostFailure);
            }
        };
        let (answer, answered) = oneshot::channel();
        let (compilations, permille) = (self.clone(), progress.subscribe());
        threads.spawn(move || {
            let compile = AssertUnwindSafe(|| compile(&progress));
            let compiled = catch_unwind(compile).unwrap_or_else(|_| {
                tracing::error!(%program, "compiling a program panicked");
                Err(NoResult::HostFailure)
            });
            lock(&compilations.running).remove(&program);
            if answer.send(compiled).is_err() {
                tracing::debug!(%program, "nobody waits for this compilation any longer");
            }
        });
        let compiled = answered.map(|answer| answer.unwrap_or(Err(NoResult::HostFailure)));
        let compilation = Compilation { compiled: compiled.boxed().shared(), permille };
        running.insert(program, compilation.clone());
        compilation
    }
}

#[cfg(test)]
mod tests {
    use super::{Arc, Compilations, CompileProgress, Compiled, FutureExt, NoResult};
    use objects::{Cid, Codec};
    use std::sync::mpsc;

    #[tokio::test]
    async fn callers_share_one_compilation_that_outlives_them() {
        let compilations = Arc::<Compilations>::default();
        let program = Cid::of(Codec::Raw, b"program");
        let (release, released) = mpsc::channel::<()>();
        let slow = move |_: &CompileProgress| -> Compiled {
            released.recv().unwrap();
            Err(NoResult::BadProgram)
        };
        let mut first = compilations.start(program, 1 << 30, slow).compiled;
        assert!((&mut first).now_or_never().is_none());
        drop(first);
        let again = |_: &CompileProgress| -> Compiled { panic!("it is being compiled") };
        let mut second = compilations.start(program, 1 << 30, again).compiled;
        assert!((&mut second).now_or_never().is_none());
        let third = compilations.start(program, 1 << 30, again).compiled;
        // A small program does not wait for the large one.
        let small = compilations.start(Cid::of(Codec::Raw, b"small"), 1, |_| Err(NoResult::Busy));
        assert_eq!(small.compiled.await.err(), Some(NoResult::Busy));
        release.send(()).unwrap();
        assert_eq!(second.await.err(), Some(NoResult::BadProgram));
        assert_eq!(third.await.err(), Some(NoResult::BadProgram));
        let failed = compilations.start(program, 1, |_| panic!("a bug of the compiler"));
        assert_eq!(
            failed.compiled.await.err(),
            Some(NoResult::HostFailure),
            "the first one has ended"
        );
    }
}
