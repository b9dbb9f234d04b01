//! Replaces the crate `criterion` from the registry, which adds 16 crates to every build.
//!
//! commonware-runtime implements one of its traits for its own benchmarks. Nothing here calls it.

/// The only module that commonware-runtime imports.
pub mod async_executor {
    /// A runtime for benchmarks.
    pub trait AsyncExecutor {
        /// Waits for the future.
        fn block_on<T>(&self, future: impl Future<Output = T>) -> T;
    }
}
