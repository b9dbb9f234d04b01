//! The settings of this process's engines.

use execution::{Config, Engine, GuestInterface};
use identity::Digest;

/// Lets the engine load the compiled programs that are installed with the running one, or for its
/// user.
pub fn with_packaged_programs(config: Config) -> Config {
    let executable = std::env::current_exe()
        .inspect_err(|error| tracing::debug!(%error, "this program has no known path"));
    let user_programs = data_dir::job::interpreter::user_directory();
    Config { executable: executable.ok(), user_programs, ..config }
}

/// The fingerprint of the engine for programs without kernels.
pub fn engine_fingerprint() -> Digest {
    Engine::fingerprint()
}

/// The fingerprint of the engine with kernels.
pub fn kernel_fingerprint() -> Digest {
    Engine::fingerprint_with(GuestInterface::V5)
}

/// The fingerprint of the engine for scripts, which has the kernels too.
pub fn script_fingerprint() -> Digest {
    Engine::fingerprint_with(GuestInterface::V6)
}

/// Checks that `program` is a program that this process's engines can run.
///
/// # Errors
/// The missing or wrong part of the program, for its author.
pub fn inspect(program: &[u8]) -> Result<(), String> {
    execution::inspect(program).map(drop).map_err(|error| error.to_string())
}
