//! Checks whether a component is a command that the engine can run.

use super::{
    ProgramInfo,
    instantiation::{InstantiationCost, instantiation_cost},
    printable,
};
use crate::{Error, settings, wasi::components};
use wasmparser::{
    Parser, Payload, Validator,
    component_types::{
        ComponentAnyTypeId, ComponentDefinedType, ComponentEntityType, ComponentValType,
    },
    types::TypesRef,
};

pub(super) fn inspect(program: &[u8]) -> Result<ProgramInfo, Error> {
    let types = Validator::new_with_features(settings::FEATURES)
        .validate_all(program)
        .map_err(|error| Error::NotWasm(error.to_string()))?;
    let InstantiationCost { memory_bytes, memory_limit_bytes, .. } = instantiation_cost(program)?;
    let types = types.as_ref();
    let top_level_names = top_level_names(program)?;
    let mut imports = Vec::new();
    for name in top_level_names.imports {
        check_import(types, name)?;
        imports.push(name.to_owned());
    }
    if !top_level_names.exports.iter().any(|name| is_run(types, name)) {
        let (name, what) = (components::RUN.0, "an instance with `run: func() -> result`");
        return Err(Error::MissingExport { name, what });
    }
    imports.sort_unstable();
    Ok(ProgramInfo { memory_bytes, memory_limit_bytes, imports })
}

/// The names that a component imports and exports.
struct TopLevelNames<'a> {
    imports: Vec<&'a str>,
    exports: Vec<&'a str>,
}

/// The imports and exports of the outermost component.
fn top_level_names(program: &[u8]) -> Result<TopLevelNames<'_>, Error> {
    let mut top_level_names = TopLevelNames { imports: Vec::new(), exports: Vec::new() };
    let mut depth = 0;
    let unreadable = |error: wasmparser::BinaryReaderError| Error::NotWasm(error.to_string());
    for payload in Parser::new(0).parse_all(program) {
        match payload.map_err(unreadable)? {
            Payload::ModuleSection { .. } | Payload::ComponentSection { .. } => depth += 1,
            Payload::End(_) => depth -= 1,
            Payload::ComponentImportSection(imports) if depth == 0 => {
                for import in imports {
                    top_level_names.imports.push(import.map_err(unreadable)?.name.name);
                }
            }
            Payload::ComponentExportSection(exports) if depth == 0 => {
                for export in exports {
                    top_level_names.exports.push(export.map_err(unreadable)?.name.name);
                }
            }
            _ => {}
        }
    }
    Ok(top_level_names)
}

/// Checks that an import names an interface of the engine, and uses only functions and resources
/// that exist in it. Wasmtime compares the types later, when it links the component.
fn check_import(types: TypesRef<'_>, import: &str) -> Result<(), Error> {
    let missing = || Error::UnknownInterface { name: printable(import) };
    let interface = components::find(import).ok_or_else(missing)?;
    let item = types.component_item_for_import(import).ok_or_else(missing)?;
    let ComponentEntityType::Instance(instance) = item.ty else { return Err(missing()) };
    for (name, item) in &types[instance].exports {
        let exists = match item.ty {
            ComponentEntityType::Func(_) => interface.functions.contains(&name.as_str()),
            ComponentEntityType::Type { created: ComponentAnyTypeId::Resource(_), .. } => {
                // An interface also lists the resources that it uses from other interfaces.
                components::is_resource(name)
            }
            ComponentEntityType::Type { .. } => true,
            _ => false,
        };
        if !exists {
            return Err(Error::UnknownImport { module: printable(import), name: printable(name) });
        }
    }
    Ok(())
}

/// Whether an export is the interface that makes a component a command.
fn is_run(types: TypesRef<'_>, export: &str) -> bool {
    let (interface, function) = components::RUN;
    let function_id = || {
        if components::unversioned(export) != Some(interface) {
            return None;
        }
        let ComponentEntityType::Instance(instance) = types.component_item_for_export(export)?.ty
        else {
            return None;
        };
        match types[instance].exports.get(function)?.ty {
            ComponentEntityType::Func(id) => Some(id),
            _ => None,
        }
    };
    let Some(id) = function_id() else { return false };
    let run = &types[id];
    let Some(ComponentValType::Type(result)) = run.result else { return false };
    run.params.is_empty()
        && matches!(types[result], ComponentDefinedType::Result { ok: None, err: None, .. })
}
