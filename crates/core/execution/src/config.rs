//! Settings of the engine. None that a user can choose changes the result of a program.

use crate::{Ceiling, Error, GuestInterface, ThreadPriority};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// How much of the machine the engine may use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Programs that run at the same time, each on a thread of its own. 0 means one for each
    /// processor.
    pub threads: usize,
    /// Requests that may wait for a thread; the engine refuses further ones as busy.
    pub queue: usize,
    /// Compiled programs kept in memory.
    pub programs: usize,
    /// Bytes of compiled programs kept on disk.
    pub cache_bytes: u64,
    /// Bytes of memory that one run may use. A run that needs more has no result.
    pub task_bytes: u64,
    /// The system interface of programs. No configuration file can set it.
    #[serde(skip)]
    pub interface: GuestInterface,
    /// The file of the running program. If it is given, the engine also loads the compiled programs
    /// that were installed with it, in `../share/polity` as seen from its directory. No configuration
    /// file can set it.
    #[serde(skip)]
    pub executable: Option<PathBuf>,
    /// A further directory with compiled programs, which the user of this process has installed. No
    /// configuration file can set it.
    #[serde(skip)]
    pub user_programs: Option<PathBuf>,
    /// No configuration file can set it.
    #[serde(skip)]
    pub priority: ThreadPriority,
    /// Its memory is also the budget of all runs together. No configuration file can set it.
    #[serde(skip)]
    pub ceiling: Ceiling,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            threads: 0,
            queue: 1_024,
            programs: 32,
            cache_bytes: 1 << 30,
            task_bytes: 5 << 30,
            interface: GuestInterface::default(),
            executable: None,
            user_programs: None,
            priority: ThreadPriority::Normal,
            ceiling: Ceiling::UNLIMITED,
        }
    }
}

impl Config {
    pub fn check(&self) -> Result<(), Error> {
        let wrong = |text: &str| Err(Error::Config(text.to_owned()));
        if self.threads > 1024 {
            return wrong("threads: at most 1024");
        }
        if self.queue == 0 || self.queue > 65_536 {
            return wrong("queue: 1 to 65536");
        }
        if self.programs == 0 || self.programs > 4096 {
            return wrong("programs: 1 to 4096");
        }
        if self.task_bytes == 0 {
            return wrong("task_bytes: no task could run");
        }
        Ok(())
    }

    /// The number of threads, with 0 replaced by the number of processors.
    pub fn threads(&self) -> usize {
        match self.threads {
            0 => std::thread::available_parallelism().map_or(1, usize::from),
            threads => threads,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Config;

    #[test]
    fn the_default_is_valid_and_invalid_fields_are_named() {
        Config::default().check().expect("default");
        let queue = Config { queue: 0, ..Config::default() };
        assert!(queue.check().expect_err("no queue").to_string().contains("queue"));
        let programs = Config { programs: 0, ..Config::default() };
        assert!(programs.check().expect_err("no programs").to_string().contains("programs"));
    }
}
