//! Computes how many modules and how much memory a component instantiates, without instantiating
//! it.
//!
//! Components nest, and each level can instantiate the level below more than once. So a file of one
//! kilobyte could ask for more instances than the machine has memory for. The result is exact,
//! because components that pass modules or components as values, which cannot be counted, are
//! refused.

use super::super::{Error, limiter};
use wasmparser::{
    ComponentAlias, ComponentExternalKind, ComponentInstance, ComponentOuterAliasKind,
    ComponentTypeRef, Instance, MemoryType, Parser, Payload,
};

const PAGE_BYTES: u64 = 65_536;

/// The cost of instantiating a module or a component.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct InstantiationCost {
    /// Number of core module instances.
    pub(super) instances: u64,
    /// Total size of these modules in bytes.
    module_bytes: u64,
    /// Total initial memory in bytes.
    pub(super) memory_bytes: u64,
    /// Total maximum memory in bytes; `None` if one of the modules declares no maximum.
    pub(super) memory_limit_bytes: Option<u64>,
}

impl InstantiationCost {
    const ZERO: Self =
        Self { instances: 0, module_bytes: 0, memory_bytes: 0, memory_limit_bytes: Some(0) };

    fn add(&mut self, other: Self) {
        self.instances = self.instances.saturating_add(other.instances);
        self.module_bytes = self.module_bytes.saturating_add(other.module_bytes);
        self.memory_bytes = self.memory_bytes.saturating_add(other.memory_bytes);
        let limits = self.memory_limit_bytes.zip(other.memory_limit_bytes);
        self.memory_limit_bytes = limits.map(|(one, other)| one.saturating_add(other));
    }

    fn add_memory(&mut self, memory: &MemoryType) {
        let bytes = |pages: u64| pages.saturating_mul(PAGE_BYTES);
        self.add(Self {
            memory_bytes: bytes(memory.initial),
            memory_limit_bytes: memory.maximum.map(bytes),
            ..Self::ZERO
        });
    }
}

/// A module or component that is being read.
struct Frame {
    is_module: bool,
    /// The cost of instantiating it, as far as it has been read.
    total: InstantiationCost,
    /// The cost of each module and component that it can refer to, by index.
    modules: Vec<InstantiationCost>,
    components: Vec<InstantiationCost>,
}

impl Frame {
    fn component() -> Self {
        let total = InstantiationCost::ZERO;
        Self { is_module: false, total, modules: Vec::new(), components: Vec::new() }
    }

    fn module(bytes: usize) -> Self {
        let total = InstantiationCost {
            instances: 1,
            module_bytes: bytes as u64,
            ..InstantiationCost::ZERO
        };
        Self { is_module: true, total, ..Self::component() }
    }
}

/// The cost of instantiating a valid component, if that is within the limits.
pub(super) fn instantiation_cost(component: &[u8]) -> Result<InstantiationCost, Error> {
    let mut open = vec![Frame::component()];
    let mut whole = InstantiationCost::ZERO;
    for payload in Parser::new(0).parse_all(component) {
        match payload.map_err(unreadable)? {
            Payload::ModuleSection { unchecked_range, .. } => {
                open.push(Frame::module(unchecked_range.len()));
            }
            Payload::ComponentSection { .. } => open.push(Frame::component()),
            Payload::End(_) => {
                let Some(frame) = open.pop() else { break };
                match open.last_mut() {
                    Some(parent) if frame.is_module => parent.modules.push(frame.total),
                    Some(parent) => parent.components.push(frame.total),
                    None => whole = frame.total,
                }
            }
            payload => read(&mut open, payload)?,
        }
    }
    check(whole)
}

fn check(whole: InstantiationCost) -> Result<InstantiationCost, Error> {
    if whole.instances > limiter::INSTANCES || whole.module_bytes > limiter::INSTANTIATED_BYTES {
        return Err(Error::Instances {
            instances: whole.instances,
            size_bytes: whole.module_bytes,
            instances_limit: limiter::INSTANCES,
            limit_bytes: limiter::INSTANTIATED_BYTES,
        });
    }
    Ok(whole)
}

/// Reads a section of the innermost open module or component.
fn read(open: &mut [Frame], payload: Payload<'_>) -> Result<(), Error> {
    let Some((frame, above)) = open.split_last_mut() else { return Ok(()) };
    match payload {
        Payload::MemorySection(memories) => {
            for memory in memories {
                frame.total.add_memory(&memory.map_err(unreadable)?);
            }
        }
        Payload::InstanceSection(instances) => {
            for instance in instances {
                if let Instance::Instantiate { module_index, .. } = instance.map_err(unreadable)? {
                    frame.total.add(lookup(&frame.modules, module_index)?);
                }
            }
        }
        Payload::ComponentInstanceSection(instances) => {
            for instance in instances {
                let instance = instance.map_err(unreadable)?;
                if let ComponentInstance::Instantiate { component_index, .. } = instance {
                    frame.total.add(lookup(&frame.components, component_index)?);
                }
            }
        }
        Payload::ComponentImportSection(imports) => {
            for import in imports {
                let kind = import.map_err(unreadable)?.ty;
                if matches!(kind, ComponentTypeRef::Module(_) | ComponentTypeRef::Component(_)) {
                    return Err(module_as_value());
                }
            }
        }
        Payload::ComponentAliasSection(aliases) => {
            for alias in aliases {
                record_alias(frame, above, &alias.map_err(unreadable)?)?;
            }
        }
        Payload::ComponentExportSection(exports) => {
            for export in exports {
                let export = export.map_err(unreadable)?;
                // An export defines another index for the same item.
                match export.kind {
                    ComponentExternalKind::Module => {
                        frame.modules.push(lookup(&frame.modules, export.index)?);
                    }
                    ComponentExternalKind::Component => {
                        frame.components.push(lookup(&frame.components, export.index)?);
                    }
                    _ => {}
                }
            }
        }
        _ => {}
    }
    Ok(())
}

/// Records the item that an alias refers to. `above` are the enclosing components, the outermost
/// first.
fn record_alias(
    frame: &mut Frame,
    above: &[Frame],
    alias: &ComponentAlias<'_>,
) -> Result<(), Error> {
    match *alias {
        ComponentAlias::InstanceExport {
            kind: ComponentExternalKind::Module | ComponentExternalKind::Component,
            ..
        } => Err(module_as_value()),
        ComponentAlias::Outer { kind, count, index } => {
            let outer = |frame: &Frame, kind| match kind {
                ComponentOuterAliasKind::CoreModule => lookup(&frame.modules, index).map(Some),
                ComponentOuterAliasKind::Component => lookup(&frame.components, index).map(Some),
                _ => Ok(None),
            };
            let cost = match (count as usize).checked_sub(1) {
                None => outer(frame, kind)?,
                Some(up) => match above.iter().nth_back(up) {
                    Some(around) => outer(around, kind)?,
                    None => return Err(Error::NotWasm("an alias to nowhere".into())),
                },
            };
            match (kind, cost) {
                (ComponentOuterAliasKind::CoreModule, Some(cost)) => frame.modules.push(cost),
                (_, Some(cost)) => frame.components.push(cost),
                (_, None) => {}
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

fn lookup(costs: &[InstantiationCost], index: u32) -> Result<InstantiationCost, Error> {
    let cost = costs.get(index as usize).copied();
    cost.ok_or_else(|| Error::NotWasm(format!("nothing has the index {index}")))
}

fn module_as_value() -> Error {
    Error::NotWasm("it passes modules or components as values".into())
}

fn unreadable(error: wasmparser::BinaryReaderError) -> Error {
    Error::NotWasm(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::{InstantiationCost, PAGE_BYTES, instantiation_cost};
    use crate::Error;

    fn cost_of(wat: &str) -> Result<InstantiationCost, Error> {
        let bytes = wat::parse_str(wat).unwrap_or_else(|error| panic!("{error}"));
        wasmparser::Validator::new().validate_all(&bytes).expect("valid");
        instantiation_cost(&bytes)
    }

    #[test]
    fn every_instance_counts_with_its_memory() {
        let cost = cost_of(
            "(component
               (core module $m (memory 2 3))
               (core module $n (memory 1 1))
               (component $c
                 (core instance (instantiate $m))
                 (core instance (instantiate $m)))
               (instance (instantiate $c))
               (instance (instantiate $c))
               (core instance (instantiate $n)))",
        )
        .unwrap();
        assert_eq!(cost.instances, 5);
        assert_eq!(cost.memory_bytes, 9 * PAGE_BYTES);
        assert_eq!(cost.memory_limit_bytes, Some(13 * PAGE_BYTES));
    }

    #[test]
    fn definitions_without_instances_cost_nothing() {
        let cost = cost_of("(component (core module (memory 2)) (component))").unwrap();
        assert_eq!(cost, InstantiationCost::ZERO);
    }

    #[test]
    fn nested_components_cannot_exceed_the_instance_limit() {
        let mut text =
            "(component $c0 (core module $m) (core instance (instantiate $m)))".to_owned();
        for level in 1..=10 {
            let below = level - 1;
            text = format!(
                "(component $c{level} {text}
                   (instance (instantiate $c{below})) (instance (instantiate $c{below})))"
            );
        }
        let error = cost_of(&text).expect_err("1,024 instances");
        assert!(matches!(error, Error::Instances { instances: 1024, .. }), "{error}");
    }

    #[test]
    fn aliases_and_exports_are_followed_to_their_modules() {
        let cost = cost_of(
            "(component $root
               (core module $big (memory 7))
               (core module $small)
               (component $c
                 (alias outer $root $big (core module $alias))
                 (export $again \"again\" (core module $alias))
                 (core instance (instantiate $again)))
               (instance (instantiate $c)))",
        )
        .unwrap();
        assert_eq!((cost.instances, cost.memory_bytes), (1, 7 * PAGE_BYTES));
    }

    #[test]
    fn components_as_values_are_refused() {
        for wat in [
            "(component (component (import \"a\" (component))))",
            "(component (component (import \"a\" (core module))))",
            "(component (component $c (core module $m) (export \"m\" (core module $m)))
               (instance $i (instantiate $c)) (alias export $i \"m\" (core module)))",
        ] {
            assert!(cost_of(wat).expect_err(wat).to_string().contains("as values"), "{wat}");
        }
    }
}
