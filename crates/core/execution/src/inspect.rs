//! Checks whether bytes are a program that the engine can run, without compiling them.

mod component;
mod functions;
mod instantiation;

use crate::{Error, GuestInterface, carried, limiter, wasi};
pub(crate) use functions::{CLAUSES_PER_CALL, CLAUSES_PER_PROGRAM};
use protocol::{KERNEL_MODULE, limits, port::ProgramInfo};
use wasmparser::{
    FuncType, Parser, ValType,
    types::{EntityType, Types, TypesRef},
};

/// The maximum size of a program in bytes for [`GuestInterface::V3`].
pub const PROGRAM_BYTES: usize = 64 << 20;

/// Checks that `program` is a command that the engine runs: valid, and without unknown imports. A
/// module must be one of WASI preview 1 and export `_start` and `memory`; a component must be one
/// of WASI 0.2 and export `wasi:cli/run`. Takes about as long as reading the program.
///
/// # Errors
/// The missing or wrong part of the program, by name.
pub fn inspect(program: &[u8]) -> Result<ProgramInfo, Error> {
    inspect_for(GuestInterface::V6, program)
}

/// Like [`inspect`], for an engine with this system interface.
pub fn inspect_for(interface: GuestInterface, program: &[u8]) -> Result<ProgramInfo, Error> {
    let limit_bytes = match interface {
        GuestInterface::V3 => PROGRAM_BYTES,
        GuestInterface::V4 | GuestInterface::V5 | GuestInterface::V6 => limits::PROGRAM_BYTES,
    };
    if program.len() > limit_bytes {
        return Err(Error::TooLarge { size_bytes: program.len(), limit_bytes });
    }
    if Parser::is_component(program) {
        if interface != GuestInterface::V3 {
            carried::check_component(program)?;
        }
        return component::inspect(program);
    }
    if !Parser::is_core_wasm(program) {
        return Err(Error::NotWasm("it does not begin with \\0asm and version 1".into()));
    }
    let types = functions::validate(interface, program)?;
    let imports = check_imports(interface, types.as_ref())?;
    check_tables(&types)?;
    let types_of = types.as_ref();
    if (0..types_of.memory_count()).any(|index| types_of.memory_at(index).shared) {
        return Err(Error::SharedMemory);
    }
    let memory = check_exports(types.as_ref())?;
    if interface != GuestInterface::V3 {
        carried::check(program)?;
    }
    let bytes = |pages: u64| pages.saturating_mul(65_536);
    Ok(ProgramInfo {
        memory_bytes: bytes(memory.initial),
        memory_limit_bytes: memory.maximum.map(bytes),
        imports,
    })
}

fn check_imports(interface: GuestInterface, types: TypesRef<'_>) -> Result<Vec<String>, Error> {
    let mut names = Vec::new();
    for (module, name, entity) in types.core_imports().into_iter().flatten() {
        let unknown = || Error::UnknownImport { module: printable(module), name: printable(name) };
        let (expected, listed) = match module {
            wasi::MODULE => (wasi::signature(name), name.to_owned()),
            KERNEL_MODULE if interface.has_kernels() => {
                (wasi::kernels::signature(name), format!("{module}.{name}"))
            }
            _ => return Err(unknown()),
        };
        let expected = expected.ok_or_else(unknown)?;
        let found = match entity {
            EntityType::Func(id) => type_text(types[id].unwrap_func()),
            _ => "something other than a function".into(),
        };
        if found != expected {
            return Err(Error::ImportType {
                module: printable(module),
                name: printable(name),
                found,
                expected,
            });
        }
        names.push(listed);
    }
    names.sort_unstable();
    names.dedup();
    Ok(names)
}

fn check_tables(types: &Types) -> Result<(), Error> {
    let types = types.as_ref();
    let tables = types.table_count();
    let elements =
        (0..tables).map(|index| types.table_at(index).initial).fold(0, u64::saturating_add);
    if tables > limiter::TABLES || elements > limiter::TABLE_ELEMENTS {
        return Err(Error::Tables {
            tables,
            elements,
            tables_limit: limiter::TABLES,
            elements_limit: limiter::TABLE_ELEMENTS,
        });
    }
    Ok(())
}

fn check_exports(types: TypesRef<'_>) -> Result<wasmparser::MemoryType, Error> {
    let (mut start, mut memory) = (false, None);
    for (name, entity) in types.core_exports().into_iter().flatten() {
        match (name, entity) {
            ("_start", EntityType::Func(id)) => {
                let ty = types[id].unwrap_func();
                start = ty.params().is_empty() && ty.results().is_empty();
            }
            ("memory", EntityType::Memory(ty)) => memory = Some(ty),
            _ => {}
        }
    }
    if !start {
        let what = "a function without parameters and results";
        return Err(Error::MissingExport { name: "_start", what });
    }
    memory.ok_or(Error::MissingExport { name: "memory", what: "its linear memory" })
}

fn type_text(ty: &FuncType) -> String {
    let list = |types: &[ValType]| -> String {
        types.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    };
    wasi::signature_text(&list(ty.params()), &list(ty.results()))
}

/// A name from the program, escaped and shortened to fit a message.
pub(crate) fn printable(name: &str) -> String {
    name.chars().take(80).flat_map(char::escape_debug).collect()
}
