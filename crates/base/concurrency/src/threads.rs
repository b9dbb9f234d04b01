//! Runs blocking or CPU-heavy work on threads where it does not delay async tasks.

use std::{io, panic::resume_unwind};
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    task::{JoinError, spawn_blocking},
};

/// Blocking work has no result: the runtime shut down before the work began, or, with
/// [`try_blocking`], the work panicked.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct Interrupted(JoinError);

impl From<Interrupted> for io::Error {
    fn from(interrupted: Interrupted) -> Self {
        interrupted.0.into()
    }
}

/// Runs `work` on a thread for blocking work. Once it has begun, dropping the future does not stop
/// it.
///
/// # Errors
/// If the runtime shuts down before the work begins.
///
/// # Panics
/// If `work` panics.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Interrupted> {
    match try_blocking(work).await {
        Err(Interrupted(error)) if error.is_panic() => resume_unwind(error.into_panic()),
        result => result,
    }
}

/// Like [`blocking`], for a caller that must survive a panic of `work`, to clean up or to retry.
///
/// # Errors
/// If `work` panics, or the runtime shuts down before it begins.
pub async fn try_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Interrupted> {
    spawn_blocking(work).await.map_err(Interrupted)
}

/// Runs `work`, which may borrow, on this thread. If the runtime has more threads, they take over
/// the other tasks meanwhile.
pub fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use tokio::runtime::Builder;

    fn broken() -> u8 {
        panic!("a test panics here")
    }

    #[tokio::test]
    #[should_panic(expected = "a test panics here")]
    async fn a_panic_of_blocking_work_continues_in_the_caller() {
        drop(blocking(broken).await);
    }

    #[tokio::test]
    async fn try_blocking_turns_a_panic_into_an_error() {
        let error = try_blocking(broken).await.expect_err("the work panics");
        assert!(error.to_string().contains("a test panics here"), "{error}");
    }

    #[test]
    fn work_after_the_shutdown_of_the_runtime_is_an_error_and_does_not_panic() {
        let runtime = Builder::new_current_thread().build().expect("a runtime");
        let handle = runtime.handle().clone();
        drop(runtime);
        let _entered = handle.enter();
        assert!(matches!(blocking(|| 7).now_or_never(), Some(Err(_))));
    }

    #[test]
    fn work_runs_in_place_with_any_runtime_and_without_one() {
        assert_eq!(block_in_place(|| 7), 7);
        for mut builder in [Builder::new_current_thread(), Builder::new_multi_thread()] {
            let runtime = builder.worker_threads(1).build().expect("a runtime");
            assert_eq!(runtime.block_on(async { block_in_place(|| 7) }), 7);
        }
    }
}
