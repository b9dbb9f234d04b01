//! Turns a library into a command: adds the function `_start`, and replaces imports that the engine
//! does not have with stubs that fail.

use crate::{Error, wasi};
use std::convert::Infallible;
use wasm_encoder::{
    CodeSection, ExportKind, ExportSection, Function, FunctionSection, ImportSection, Instruction,
    Module, TypeSection,
    reencode::{self, Reencode, utils},
};
use wasmparser::{
    CodeSectionReader, CustomSectionReader, ExportSectionReader, ExternalKind, FuncType,
    FunctionSectionReader, ImportSectionReader, KnownCustom, Name, NameSectionReader, Naming,
    Parser, Payload, TypeRef, TypeSectionReader, ValType,
};

type Result<T = ()> = std::result::Result<T, reencode::Error<Infallible>>;

/// The return value of a stub.
const REFUSED: i32 = -1;

/// The functions of a library, and where they are in the command.
#[derive(Default)]
struct Functions {
    types: Vec<FuncType>,
    /// For each imported function its type, and whether the engine has it.
    imports: Vec<(u32, bool)>,
    defined: u32,
    run: Option<u32>,
    exit: Option<u32>,
    /// The functions of [`INTERNAL`], by name.
    internal: Vec<(&'static str, u32)>,
}

/// Functions of CPython that are called before the memory is stored. The library does not export them,
/// but its name section lists them.
const INTERNAL: [&str; 6] = [
    "PyDict_New",
    "PyRun_StringFlags",
    "PyErr_Print",
    "_Py_SetImmortalUntracked",
    "malloc",
    "free",
];

/// Builds a command that calls `run` of the library, and ends with its exit code.
pub(super) fn from_library(library: &[u8]) -> std::result::Result<Vec<u8>, Error> {
    let mut functions =
        Functions::read(library).map_err(|error| Error::NotWasm(error.to_string()))?;
    if functions.run.is_none() {
        return Err(Error::MissingExport { name: "run", what: "the function that runs a program" });
    }
    if functions.exit.is_none() {
        return Err(Error::Library("it does not import proc_exit".into()));
    }
    let mut module = Module::new();
    functions
        .parse_core_module(&mut module, Parser::new(0), library)
        .map_err(|error| Error::NotWasm(error.to_string()))?;
    Ok(module.finish())
}

impl Functions {
    fn read(library: &[u8]) -> wasmparser::Result<Self> {
        let mut functions = Self::default();
        for payload in Parser::new(0).parse_all(library) {
            match payload? {
                Payload::TypeSection(section) => {
                    functions.types =
                        section.into_iter_err_on_gc_types().collect::<wasmparser::Result<_>>()?;
                }
                Payload::ImportSection(section) => functions.read_imports(section)?,
                Payload::FunctionSection(section) => functions.defined = section.count(),
                Payload::ExportSection(section) => {
                    for export in section {
                        let export = export?;
                        if export.kind == ExternalKind::Func && export.name == "run" {
                            functions.run = Some(export.index);
                        }
                    }
                }
                Payload::CustomSection(section) => {
                    if let KnownCustom::Name(names) = section.as_known() {
                        functions.read_names(names)?;
                    }
                }
                _ => {}
            }
        }
        Ok(functions)
    }

    fn read_imports(&mut self, section: ImportSectionReader<'_>) -> wasmparser::Result<()> {
        for import in section.into_imports() {
            let import = import?;
            if let TypeRef::Func(ty) = import.ty {
                if import.name == wasi::EXIT {
                    self.exit = Some(self.imports.len() as u32);
                }
                self.imports.push((ty, is_known(import.module, import.name)));
            }
        }
        Ok(())
    }

    fn read_names(&mut self, names: NameSectionReader<'_>) -> wasmparser::Result<()> {
        for names in names {
            let Name::Function(names) = names? else { continue };
            for naming in names {
                let Naming { index, name } = naming?;
                if let Some(name) = INTERNAL.into_iter().find(|wanted| *wanted == name) {
                    self.internal.push((name, index));
                }
            }
        }
        Ok(())
    }

    fn kept(&self) -> u32 {
        self.imports.iter().filter(|(_, known)| *known).count() as u32
    }

    /// The types of the imports that the engine does not have.
    fn refused(&self) -> impl Iterator<Item = u32> + '_ {
        self.imports.iter().filter(|(_, known)| !known).map(|(ty, _)| *ty)
    }

    /// The place of a function of the library in the command: first the imports that the engine has,
    /// then the functions of the library, and then those for the other imports.
    fn place(&self, index: u32) -> u32 {
        let imports = self.imports.len() as u32;
        if index >= imports {
            return index - imports + self.kept();
        }
        let (before, rest) = self.imports.split_at(index as usize);
        let known = before.iter().filter(|(_, known)| *known).count() as u32;
        if rest[0].1 { known } else { self.kept() + self.defined + (index - known) }
    }

    fn start(&self) -> u32 {
        self.imports.len() as u32 + self.defined
    }
}

fn is_known(module: &str, name: &str) -> bool {
    module == wasi::MODULE && wasi::signature(name).is_some()
}

impl Reencode for Functions {
    type Error = Infallible;

    fn function_index(&mut self, index: u32) -> Result<u32> {
        Ok(self.place(index))
    }

    /// Names and debug information would only make the program larger.
    fn parse_custom_section(&mut self, _: &mut Module, _: CustomSectionReader<'_>) -> Result {
        Ok(())
    }

    fn parse_type_section(
        &mut self,
        types: &mut TypeSection,
        from: TypeSectionReader<'_>,
    ) -> Result {
        utils::parse_type_section(self, types, from)?;
        types.ty().function([], []);
        Ok(())
    }

    fn parse_import_section(
        &mut self,
        imports: &mut ImportSection,
        from: ImportSectionReader<'_>,
    ) -> Result {
        for import in from.into_imports() {
            let import = import?;
            if !matches!(import.ty, TypeRef::Func(_)) || is_known(import.module, import.name) {
                utils::parse_import(self, imports, import)?;
            }
        }
        Ok(())
    }

    fn parse_function_section(
        &mut self,
        functions: &mut FunctionSection,
        from: FunctionSectionReader<'_>,
    ) -> Result {
        utils::parse_function_section(self, functions, from)?;
        self.refused().for_each(|ty| {
            functions.function(ty);
        });
        functions.function(self.types.len() as u32);
        Ok(())
    }

    fn parse_export_section(
        &mut self,
        exports: &mut ExportSection,
        from: ExportSectionReader<'_>,
    ) -> Result {
        utils::parse_export_section(self, exports, from)?;
        exports.export("_start", ExportKind::Func, self.start());
        for (name, index) in &self.internal {
            exports.export(name, ExportKind::Func, self.place(*index));
        }
        Ok(())
    }

    fn parse_code_section(
        &mut self,
        code: &mut CodeSection,
        from: CodeSectionReader<'_>,
    ) -> Result {
        utils::parse_code_section(self, code, from)?;
        for ty in self.refused() {
            code.function(&refusing(&self.types[ty as usize]));
        }
        let (Some(run), Some(exit)) = (self.run, self.exit) else { return Ok(()) };
        let mut start = Function::new([]);
        start.instruction(&Instruction::Call(self.place(run)));
        start.instruction(&Instruction::Call(self.place(exit)));
        start.instruction(&Instruction::End);
        code.function(&start);
        Ok(())
    }
}

fn refusing(ty: &FuncType) -> Function {
    let mut function = Function::new([]);
    for result in ty.results() {
        function.instruction(&match result {
            ValType::I32 => Instruction::I32Const(REFUSED),
            ValType::I64 => Instruction::I64Const(REFUSED.into()),
            ValType::F32 => Instruction::F32Const(0.0.into()),
            _ => Instruction::F64Const(0.0.into()),
        });
    }
    function.instruction(&Instruction::End);
    function
}
