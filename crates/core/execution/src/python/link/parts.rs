//! The parts of a module that linking reads or changes.

use super::Result;
use std::collections::BTreeMap;
use wasmparser::{
    Data, DataKind, Element, ElementKind, ExternalKind, FuncType, FunctionBody, Import,
    KnownCustom, Name, Operator, Parser, Payload, TypeRef, TypeSectionReader,
};

/// The crate `zstd-sys` always exports its allocator. These functions replace nothing.
const NEEDLESS_EXPORTS: &str = "rust_zstd_wasm_shim_";

#[derive(Default)]
pub(super) struct Parts<'a> {
    pub(super) type_section: Option<TypeSectionReader<'a>>,
    types: Vec<FuncType>,
    /// The imported functions, with their types.
    pub(super) imports: Vec<(Import<'a>, u32)>,
    /// The type and the code of each function that is not imported.
    pub(super) signatures: Vec<u32>,
    pub(super) bodies: Vec<FunctionBody<'a>>,
    pub(super) exports: BTreeMap<&'a str, u32>,
    /// Of two functions with one name, this has the later one.
    pub(super) names: BTreeMap<&'a str, u32>,
    pub(super) memory_pages: u64,
    pub(super) table_entries: u64,
    pub(super) elements: Vec<Element<'a>>,
    pub(super) data: Vec<Data<'a>>,
}

impl<'a> Parts<'a> {
    pub(super) fn read(module: &'a [u8]) -> Result<Self> {
        let mut parts = Self::default();
        for payload in Parser::new(0).parse_all(module) {
            parts.add(payload?)?;
        }
        Ok(parts)
    }

    /// The index of the function with this name, unless it is imported.
    pub(super) fn defined(&self, name: &str) -> Option<u32> {
        self.names.get(name).copied().filter(|index| *index as usize >= self.imports.len())
    }

    pub(super) fn type_of(&self, function: u32) -> &FuncType {
        let index = match self.imports.get(function as usize) {
            Some((_, index)) => *index,
            None => self.signatures[function as usize - self.imports.len()],
        };
        &self.types[index as usize]
    }

    /// The lowest address with data; 0 if a segment has no constant address.
    pub(super) fn first_address(&self) -> Option<u64> {
        let address = |segment: &Data<'_>| match &segment.kind {
            DataKind::Active { offset_expr, .. } => constant(offset_expr),
            DataKind::Passive => 0,
        };
        self.data.iter().map(address).min()
    }

    /// The lowest index in the table with a function; 0 if a segment has no constant index.
    pub(super) fn first_table_entry(&self) -> Option<u64> {
        let index = |segment: &Element<'_>| match &segment.kind {
            ElementKind::Active { offset_expr, .. } => constant(offset_expr),
            ElementKind::Passive | ElementKind::Declared => 0,
        };
        self.elements.iter().map(index).min()
    }

    fn add(&mut self, payload: Payload<'a>) -> Result {
        match payload {
            Payload::TypeSection(section) => {
                self.types = all(section.clone().into_iter_err_on_gc_types())?;
                self.type_section = Some(section);
            }
            Payload::ImportSection(section) => {
                for import in all(section.into_imports())? {
                    match import.ty {
                        TypeRef::Func(index) => self.imports.push((import, index)),
                        TypeRef::Memory(memory) => self.memory_pages = memory.initial,
                        TypeRef::Table(table) => self.table_entries = table.initial,
                        _ => {}
                    }
                }
            }
            Payload::FunctionSection(section) => self.signatures = all(section)?,
            Payload::TableSection(section) => {
                self.table_entries = all(section)?.first().map_or(0, |table| table.ty.initial);
            }
            Payload::MemorySection(section) => {
                self.memory_pages = all(section)?.first().map_or(0, |memory| memory.initial);
            }
            Payload::ExportSection(section) => {
                let exports = all(section)?.into_iter();
                let functions = exports.filter(|it| it.kind == ExternalKind::Func);
                let functions = functions.filter(|it| !it.name.starts_with(NEEDLESS_EXPORTS));
                self.exports = functions.map(|export| (export.name, export.index)).collect();
            }
            Payload::ElementSection(section) => self.elements = all(section)?,
            Payload::CodeSectionEntry(body) => self.bodies.push(body),
            Payload::DataSection(section) => self.data = all(section)?,
            Payload::CustomSection(section) => {
                let KnownCustom::Name(subsections) = section.as_known() else { return Ok(()) };
                for subsection in subsections {
                    let Name::Function(names) = subsection? else { continue };
                    for naming in all(names)? {
                        self.names.insert(naming.name, naming.index);
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}

fn all<T>(items: impl IntoIterator<Item = wasmparser::Result<T>>) -> wasmparser::Result<Vec<T>> {
    items.into_iter().collect()
}

fn constant(expression: &wasmparser::ConstExpr<'_>) -> u64 {
    match expression.get_operators_reader().read() {
        Ok(Operator::I32Const { value }) => value.cast_unsigned().into(),
        _ => 0,
    }
}
