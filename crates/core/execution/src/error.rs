//! Errors of programs that are refused, and of the engine itself.

use std::path::PathBuf;

/// Why the engine refuses a program, does not start, or cannot be trusted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the program has {size_bytes} bytes, at most {limit_bytes} are allowed")]
    TooLarge { size_bytes: usize, limit_bytes: usize },
    #[error("its memory is shared between threads, but programs are single-threaded")]
    SharedMemory,
    /// The bytes are not valid WebAssembly.
    #[error("not a WebAssembly module or component that runs here: {0}")]
    NotWasm(String),
    /// The program imports a function or module that the engine does not provide.
    #[error(
        "the program imports {module}.{name}, which does not exist here; {}",
        "modules see WASI preview 1 (wasi_snapshot_preview1) and the kernels (polity_kernels), components WASI 0.2 (wasi:cli/command), and nothing else"
    )]
    UnknownImport {
        /// The module or interface of the import.
        module: String,
        name: String,
    },
    /// The component imports an interface that the engine does not provide.
    #[error(
        "the component imports {name}, which does not exist here; components see the interfaces of wasi:cli/command in their 0.2 versions, and nothing else"
    )]
    UnknownInterface { name: String },
    /// The component imports a function of the engine with the wrong type.
    #[error("the component does not fit the interfaces of WASI 0.2: {0}")]
    Types(String),
    /// The component would instantiate more than a program may.
    #[error(
        "the component makes {instances} instances of modules with {size_bytes} bytes, at most {instances_limit} with {limit_bytes} are allowed"
    )]
    Instances {
        instances: u64,
        /// Total size of the instantiated modules, counted once for each instance.
        size_bytes: u64,
        instances_limit: u64,
        limit_bytes: u64,
    },
    /// The module imports a function of the engine with the wrong type.
    #[error("the program imports {module}.{name} as {found}; here it is {expected}")]
    ImportType {
        module: String,
        name: String,
        /// The type that the program declares.
        found: String,
        /// The type that the engine provides.
        expected: String,
    },
    #[error("the program does not export {name}, {what}; is it a command, not a library?")]
    MissingExport {
        name: &'static str,
        /// The required type, in words.
        what: &'static str,
    },
    /// The module declares more tables, or larger ones, than a program may have.
    #[error(
        "the program declares {tables} tables with {elements} elements, at most {tables_limit} with {elements_limit} are allowed"
    )]
    Tables {
        tables: u32,
        /// Initial elements of all tables together.
        elements: u64,
        tables_limit: u32,
        elements_limit: u64,
    },
    /// The module has more catch clauses than the engine can go through in little time.
    #[error("the program has {clauses} catch clauses around {around}, at most {limit} are allowed")]
    CatchClauses { clauses: usize, limit: usize, around: &'static str },
    /// A file that the module carries cannot be placed at its path.
    #[error(
        "the program carries the file '{path}', which {reason}; its custom section is called `file:` and the absolute path"
    )]
    CarriedFile {
        /// The path in the name of the section.
        path: String,
        /// What is wrong, in words.
        reason: &'static str,
    },
    /// The parts of an interpreter cannot be assembled into a program.
    #[error("cannot build a program from this library: {0}")]
    Library(String),
    #[error("the compiled program cannot be written to {path}: {source}")]
    Package { path: PathBuf, source: std::io::Error },
    #[error("execution: {0}")]
    Config(String),
    /// The cache of compiled programs cannot be opened.
    #[error("the cache of compiled programs at {path}: {source}; is the directory writable?")]
    DiskCache { path: PathBuf, source: std::io::Error },
    #[error("the disk at {0} cannot be measured: {1}; is the directory writable?")]
    Disk(PathBuf, std::io::Error),
    #[error("no thread for running programs could be started: {0}")]
    Thread(std::io::Error),
    #[error("the system gave no randomness for the cache's key: {0}")]
    Randomness(String),
    /// Wasmtime does not start on this machine, or cannot compile a valid program.
    #[error("wasmtime fails on this machine: {0}")]
    Engine(String),
    #[error(
        "the known-answer program '{program}' could not run ({reason:?}); check this machine's \
         memory and limits with: polity doctor"
    )]
    NoAnswer { program: &'static str, reason: protocol::NoResult },
    /// A known-answer program gave a wrong result.
    #[error(
        "the known-answer program '{program}' gave {found} instead of {expected}: this machine \
         computes incorrect results and must not run tasks; check its memory and processor"
    )]
    KnownAnswer {
        program: &'static str,
        /// The result that every sound machine gives.
        expected: String,
        /// The result on this machine.
        found: String,
    },
}
