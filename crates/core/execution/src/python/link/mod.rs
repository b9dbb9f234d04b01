//! Links an extension into a module.
//!
//! The extension imports functions of the module by the names in its name section, and each of its
//! exports replaces the function with that name. It shares memory 0, table 0 and global 0, the stack
//! pointer. Its data and table entries must lie above those of the module. Its start function does
//! not run: linkers add one that only clears new memory.
//!
//! No function of the module changes its index, so all other code is copied as it is.

mod inline;
mod parts;
#[cfg(test)]
mod tests;

use crate::{Error, wasi};
pub(super) use inline::inline;
use parts::Parts;
use std::convert::Infallible;
use wasm_encoder::{
    CodeSection, DataSection, ElementSection, FunctionSection, MemorySection, Module, RawSection,
    TableSection, TypeSection,
    reencode::{self, Reencode, RoundtripReencoder},
};
use wasmparser::{Parser, Payload, TypeSectionReader};

type Result<T = ()> = std::result::Result<T, reencode::Error<Infallible>>;

const PAGE_BYTES: u64 = 1 << 16;

/// Where the functions of the extension go.
struct Placement {
    /// The new index of each function of the extension.
    indices: Vec<u32>,
    /// The number of types that come before those of the extension.
    types: u32,
}

/// The code of a function in the linked module: its position among the bodies of one of the two.
#[derive(Clone, Copy)]
enum Source {
    Original(usize),
    Extension(usize),
}

pub(super) fn link(module: &[u8], extension: &[u8]) -> std::result::Result<Vec<u8>, Error> {
    let original = Parts::read(module).map_err(invalid)?;
    let extension = Parts::read(extension).map_err(invalid)?;
    if extension.first_address().is_some_and(|first| first < original.memory_pages * PAGE_BYTES) {
        return Err(Error::Library("an extension has data in memory that is taken".into()));
    }
    if extension.first_table_entry().is_some_and(|first| first < original.table_entries) {
        return Err(Error::Library("an extension has table entries that are taken".into()));
    }
    let (sources, mut placement) = place(&original, &extension)?;
    write(module, [&original, &extension], &sources, &mut placement).map_err(invalid)
}

fn invalid(error: reencode::Error<Infallible>) -> Error {
    Error::NotWasm(error.to_string())
}

fn missing(name: &str) -> Error {
    Error::Library(format!("it has no function {name}"))
}

/// Puts the extension at the end, and a copy of each export in place of the function with its name.
fn place(
    original: &Parts<'_>,
    extension: &Parts<'_>,
) -> std::result::Result<(Vec<Source>, Placement), Error> {
    let imports = original.imports.len();
    let checked = |found: Option<usize>, name: &str, own: u32| match found {
        None => Err(missing(name)),
        Some(index) if original.type_of(index as u32) != extension.type_of(own) => {
            Err(Error::Library(format!("its function {name} has another type")))
        }
        Some(index) => Ok(index),
    };
    let defined = |name: &str| original.defined(name).map(|index| index as usize);
    let mut sources: Vec<_> = (0..original.bodies.len()).map(Source::Original).collect();
    let mut indices = Vec::new();
    for (own, (import, _)) in (0..).zip(&extension.imports) {
        let found = match import.module {
            wasi::MODULE => original.imports.iter().position(|(it, _)| it.name == import.name),
            _ => defined(import.name),
        };
        let index = checked(found, import.name, own)?;
        if extension.exports.contains_key(import.name) {
            indices.push(imports + sources.len());
            sources.push(Source::Original(index - imports));
        } else {
            indices.push(index);
        }
    }
    for body in 0..extension.bodies.len() {
        indices.push(imports + sources.len());
        sources.push(Source::Extension(body));
    }
    for (name, own) in &extension.exports {
        let replaced = checked(defined(name), name, *own)?;
        sources[replaced - imports] = sources[indices[*own as usize] - imports];
    }
    let indices = indices.into_iter().map(|index| index as u32).collect();
    let types = original.type_section.as_ref().map_or(0, TypeSectionReader::count);
    Ok((sources, Placement { indices, types }))
}

fn write(
    module: &[u8],
    [original, extension]: [&Parts<'_>; 2],
    sources: &[Source],
    placement: &mut Placement,
) -> Result<Vec<u8>> {
    let mut types = TypeSection::new();
    for section in [original, extension].into_iter().filter_map(|part| part.type_section.clone()) {
        RoundtripReencoder.parse_type_section(&mut types, section)?;
    }
    let mut signatures = FunctionSection::new();
    let mut code = CodeSection::new();
    for source in sources {
        match *source {
            Source::Original(at) => {
                signatures.function(original.signatures[at]);
                code.raw(original.bodies[at].as_bytes());
            }
            Source::Extension(at) => {
                signatures.function(placement.types + extension.signatures[at]);
                placement.parse_function_body(&mut code, extension.bodies[at].clone())?;
            }
        }
    }
    let mut linked = Module::new();
    for payload in Parser::new(0).parse_all(module) {
        let payload = payload?;
        let Some((id, range)) = payload.as_section() else { continue };
        match payload {
            Payload::TypeSection(_) => linked.section(&types),
            Payload::FunctionSection(_) => linked.section(&signatures),
            Payload::CodeSectionStart { .. } => linked.section(&code),
            Payload::TableSection(section) if extension.table_entries > original.table_entries => {
                linked.section(&larger_table(section, extension.table_entries)?)
            }
            Payload::MemorySection(section) if extension.memory_pages > original.memory_pages => {
                linked.section(&larger_memory(section, extension.memory_pages)?)
            }
            Payload::ElementSection(section) if !extension.elements.is_empty() => {
                let mut elements = ElementSection::new();
                RoundtripReencoder.parse_element_section(&mut elements, section)?;
                for segment in &extension.elements {
                    placement.parse_element(&mut elements, segment.clone())?;
                }
                linked.section(&elements)
            }
            Payload::DataSection(_) if !extension.data.is_empty() => {
                let mut data = DataSection::new();
                for segment in original.data.iter().chain(&extension.data) {
                    RoundtripReencoder.parse_data(&mut data, segment.clone())?;
                }
                linked.section(&data)
            }
            _ => linked.section(&RawSection { id, data: &module[range] }),
        };
    }
    Ok(linked.finish())
}

/// The module with other code for the same functions.
fn with_code(module: &[u8], code: &CodeSection) -> Result<Vec<u8>> {
    let mut changed = Module::new();
    for payload in Parser::new(0).parse_all(module) {
        let payload = payload?;
        let Some((id, range)) = payload.as_section() else { continue };
        match payload {
            Payload::CodeSectionStart { .. } => changed.section(code),
            _ => changed.section(&RawSection { id, data: &module[range] }),
        };
    }
    Ok(changed.finish())
}

/// The table keeps a fixed size, which saves every indirect call a load.
fn larger_table(section: wasmparser::TableSectionReader<'_>, entries: u64) -> Result<TableSection> {
    let mut tables = TableSection::new();
    for table in section {
        let old = RoundtripReencoder.table_type(table?.ty)?;
        tables.table(wasm_encoder::TableType { minimum: entries, maximum: Some(entries), ..old });
    }
    Ok(tables)
}

/// `malloc` skips the new pages: its first heap has a fixed end, and later ones are pages that it adds.
fn larger_memory(
    section: wasmparser::MemorySectionReader<'_>,
    pages: u64,
) -> Result<MemorySection> {
    let mut memories = MemorySection::new();
    for memory in section {
        let old = RoundtripReencoder.memory_type(memory?)?;
        memories.memory(wasm_encoder::MemoryType { minimum: pages, ..old });
    }
    Ok(memories)
}

impl Reencode for Placement {
    type Error = Infallible;

    fn function_index(&mut self, index: u32) -> Result<u32> {
        Ok(self.indices[index as usize])
    }

    fn type_index(&mut self, index: u32) -> Result<u32> {
        Ok(self.types + index)
    }
}
