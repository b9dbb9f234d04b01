//! Replaces functions of a module by those of a small second one.
//!
//! The second module imports functions of the first by the names in its name section, and each of
//! its exports replaces the function with that name. It shares memory 0 and global 0, the stack
//! pointer. No function of the first module changes its index, so all other code is copied as it is.

use crate::Error;
use std::{collections::BTreeMap, convert::Infallible};
use wasm_encoder::{
    CodeSection, FunctionSection, Module, RawSection, TypeSection,
    reencode::{self, Reencode, RoundtripReencoder},
};
use wasmparser::{FunctionBody, KnownCustom, Name, Parser, Payload, TypeRef, TypeSectionReader};

type Result<T = ()> = std::result::Result<T, reencode::Error<Infallible>>;

/// The functions of a module.
#[derive(Default)]
struct Functions<'a> {
    types: Option<TypeSectionReader<'a>>,
    imports: Vec<&'a str>,
    /// The type and the code of each function that is not imported.
    signatures: Vec<u32>,
    bodies: Vec<FunctionBody<'a>>,
    exports: BTreeMap<&'a str, u32>,
    /// Of two functions with one name, this has the later one.
    names: BTreeMap<&'a str, u32>,
}

/// Where the functions of the overrides go.
#[derive(Default)]
struct Placement {
    /// The new index of each function of the overrides.
    indices: Vec<u32>,
    /// The number of types that come before those of the overrides.
    types: u32,
}

/// The code of a function in the linked module: its position among the bodies of one of the two.
#[derive(Clone, Copy)]
enum Source {
    Original(usize),
    Override(usize),
}

pub(super) fn link(module: &[u8], overrides: &[u8]) -> std::result::Result<Vec<u8>, Error> {
    let invalid = |error: reencode::Error<Infallible>| Error::NotWasm(error.to_string());
    let original = Functions::read(module).map_err(invalid)?;
    let overrides = Functions::read(overrides).map_err(invalid)?;
    let (sources, mut placement) = place(&original, &overrides)?;
    write(module, [&original, &overrides], &sources, &mut placement).map_err(invalid)
}

/// Puts the overrides at the end, and a copy of each export in place of the function with its name.
fn place(
    original: &Functions<'_>,
    overrides: &Functions<'_>,
) -> std::result::Result<(Vec<Source>, Placement), Error> {
    let imports = original.imports.len();
    let find = |name: &str| {
        let position = original.names.get(name).and_then(|at| (*at as usize).checked_sub(imports));
        position.ok_or_else(|| Error::Library(format!("it has no function {name}")))
    };
    let mut sources: Vec<_> = (0..original.bodies.len()).map(Source::Original).collect();
    let mut positions = Vec::new();
    for name in &overrides.imports {
        let position = find(name)?;
        if overrides.exports.contains_key(name) {
            positions.push(sources.len());
            sources.push(Source::Original(position));
        } else {
            positions.push(position);
        }
    }
    for body in 0..overrides.bodies.len() {
        positions.push(sources.len());
        sources.push(Source::Override(body));
    }
    for (name, index) in &overrides.exports {
        sources[find(name)?] = sources[positions[*index as usize]];
    }
    let indices = positions.into_iter().map(|position| (imports + position) as u32).collect();
    let types = original.types.as_ref().map_or(0, TypeSectionReader::count);
    Ok((sources, Placement { indices, types }))
}

fn write(
    module: &[u8],
    [original, overrides]: [&Functions<'_>; 2],
    sources: &[Source],
    placement: &mut Placement,
) -> Result<Vec<u8>> {
    let mut types = TypeSection::new();
    for section in [original, overrides].into_iter().filter_map(|part| part.types.clone()) {
        RoundtripReencoder.parse_type_section(&mut types, section)?;
    }
    let (mut signatures, mut code) = (FunctionSection::new(), CodeSection::new());
    for source in sources {
        match *source {
            Source::Original(at) => {
                signatures.function(original.signatures[at]);
                code.raw(original.bodies[at].as_bytes());
            }
            Source::Override(at) => {
                signatures.function(placement.types + overrides.signatures[at]);
                placement.parse_function_body(&mut code, overrides.bodies[at].clone())?;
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
            _ => linked.section(&RawSection { id, data: &module[range] }),
        };
    }
    Ok(linked.finish())
}

impl<'a> Functions<'a> {
    fn read(module: &'a [u8]) -> Result<Self> {
        let mut functions = Self::default();
        for payload in Parser::new(0).parse_all(module) {
            functions.add(payload?)?;
        }
        Ok(functions)
    }

    fn add(&mut self, payload: Payload<'a>) -> Result {
        match payload {
            Payload::TypeSection(section) => self.types = Some(section),
            Payload::ImportSection(section) => {
                for import in section.into_imports() {
                    let import = import?;
                    if let TypeRef::Func(_) = import.ty {
                        self.imports.push(import.name);
                    }
                }
            }
            Payload::FunctionSection(section) => {
                self.signatures = section.into_iter().collect::<wasmparser::Result<_>>()?;
            }
            Payload::ExportSection(section) => {
                for export in section {
                    let export = export?;
                    self.exports.insert(export.name, export.index);
                }
            }
            Payload::CodeSectionEntry(body) => self.bodies.push(body),
            Payload::CustomSection(section) => {
                let KnownCustom::Name(subsections) = section.as_known() else { return Ok(()) };
                for subsection in subsections {
                    let Name::Function(names) = subsection? else { continue };
                    for naming in names {
                        let naming = naming?;
                        self.names.insert(naming.name, naming.index);
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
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

#[cfg(test)]
mod tests {
    use super::link;
    use wasmtime::{Engine, Func, Instance, Module, Store};

    const MODULE: &str = r#"(module
        (type $unary (func (param i32) (result i32)))
        (import "host" "unused" (func))
        (table funcref (elem $double))
        (func $double (type $unary) (i32.mul (local.get 0) (i32.const 2)))
        (func $one (result i32) (i32.const 1))
        (func (export "direct") (type $unary) (call $double (local.get 0)))
        (func (export "indirect") (type $unary)
            (call_indirect (type $unary) (local.get 0) (i32.const 0))))"#;

    fn linked(overrides: &str) -> Result<Vec<u8>, crate::Error> {
        link(&wat::parse_str(MODULE).unwrap(), &wat::parse_str(overrides).unwrap())
    }

    #[test]
    fn every_caller_gets_the_override_which_can_call_the_original() {
        let module = linked(
            r#"(module
                (import "env" "one" (func $one (result i32)))
                (import "env" "double" (func $double (param i32) (result i32)))
                (func $increase (param i32) (result i32) (i32.add (local.get 0) (call $one)))
                (func (export "double") (param i32) (result i32)
                    (call $increase (call $double (local.get 0)))))"#,
        );
        let mut store = Store::new(&Engine::default(), ());
        let module = Module::new(store.engine(), module.unwrap()).unwrap();
        let unused = Func::wrap(&mut store, || ());
        let instance = Instance::new(&mut store, &module, &[unused.into()]).unwrap();
        for name in ["direct", "indirect"] {
            let function = instance.get_typed_func::<i32, i32>(&mut store, name).unwrap();
            assert_eq!(function.call(&mut store, 20).unwrap(), 41, "{name}");
        }
    }

    #[test]
    fn a_function_that_the_module_lacks_is_named() {
        for overrides in [r#"(import "env" "half" (func))"#, r#"(func (export "half"))"#] {
            let error = linked(&format!("(module {overrides})")).unwrap_err().to_string();
            assert!(error.contains("no function half"), "{error}");
        }
    }
}
