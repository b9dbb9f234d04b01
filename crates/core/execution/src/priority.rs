//! The priority of the threads that compile and run programs.

use concurrency::TASK_NICENESS;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ThreadPriority {
    /// For a command that a person waits for.
    #[default]
    Normal,
    /// For the tasks of a node.
    Low,
}

impl ThreadPriority {
    /// Applies to the calling thread for good, and to those that it starts, such as the kernels'.
    pub(crate) fn apply(self) {
        // On other systems the call would slow the whole process down.
        if cfg!(target_os = "linux")
            && self == Self::Low
            && let Err(error) = rustix::process::nice(TASK_NICENESS)
        {
            tracing::debug!(%error, "a thread for programs keeps its priority");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{TASK_NICENESS, ThreadPriority};
    use crate::{compile_progress::CompileProgress, pool::Pool};
    use objects::{Cid, Codec};

    fn niceness() -> i32 {
        rustix::process::getpriority_process(None).unwrap()
    }

    #[tokio::test]
    async fn a_low_priority_applies_only_to_the_threads_that_compile_and_run() {
        let own = niceness();
        let low = if cfg!(target_os = "linux") { (own + TASK_NICENESS).min(19) } else { own };
        for (priority, expected) in [(ThreadPriority::Low, low), (ThreadPriority::Normal, own)] {
            let config = crate::Config { threads: 1, priority, ..crate::Config::default() };
            let pool = Pool::start(&config, crate::MemoryBudget::new(0)).unwrap();
            let ran = pool.execute(Cid::of(Codec::Raw, b"program"), |_| Ok((niceness(), ()))).await;
            assert_eq!(ran, Ok(expected));
            let compiler = CompileProgress::default().threads(0, priority).unwrap();
            assert_eq!(compiler.install(niceness), expected);
            assert_eq!(niceness(), own);
        }
    }
}
