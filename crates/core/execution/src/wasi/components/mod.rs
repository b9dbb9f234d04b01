//! The system interface of components: WASI 0.2, with all imports of `wasi:cli/command`.
//!
//! Source: the files in `wit`. A component may import any 0.2 version, because later versions only
//! add functions.
//!
//! Each interface is a table of function names and methods of [`call::Call`]. Large arguments are
//! read directly from the guest's memory. The guest holds handles to the resources in
//! [`WasiContext::resources`](super::WasiContext).

mod call;
mod cli;
mod clocks;
mod descriptors;
mod directories;
mod filesystem;
mod interface;
mod poll;
mod random;
mod sockets;
mod streams;
mod types;

use super::StoreData;
use interface::Interface;
use wasmtime::{
    Engine, Result,
    component::{Linker, ResourceTable},
};

/// The version under which the interfaces are linked. Wasmtime resolves every compatible version to
/// it.
const VERSION: &str = "0.2.12";

/// The interface that a command exports, and the name of its function.
pub(crate) const RUN: (&str, &str) = ("wasi:cli/run", "run");

/// Maximum number of handles to host resources.
pub(crate) const RESOURCES: usize = 8192;
/// Maximum number of handles in total, including those to resources of the component itself.
pub(crate) const HANDLES: usize = 65_536;
/// Maximum number of bytes that a component may pass in one call.
pub(crate) const PASSED_BYTES: usize = 256 << 20;

/// All interfaces that a component may import.
const INTERFACES: &[Interface] = &[
    cli::ENVIRONMENT,
    cli::EXIT,
    cli::STDIN,
    cli::STDOUT,
    cli::STDERR,
    cli::TERMINAL_INPUT,
    cli::TERMINAL_OUTPUT,
    cli::TERMINAL_STDIN,
    cli::TERMINAL_STDOUT,
    cli::TERMINAL_STDERR,
    clocks::MONOTONIC,
    clocks::WALL,
    filesystem::PREOPENS,
    filesystem::TYPES,
    poll::ERROR,
    poll::POLL,
    random::INSECURE,
    random::INSECURE_SEED,
    random::RANDOM,
    sockets::INSTANCE_NETWORK,
    sockets::NAME_LOOKUP,
    sockets::NETWORK,
    sockets::TCP,
    sockets::TCP_CREATE,
    sockets::UDP,
    sockets::UDP_CREATE,
    streams::STREAMS,
];

/// A linker with all interfaces, and nothing else.
pub(crate) fn link(engine: &Engine) -> Result<Linker<StoreData>> {
    let mut linker = Linker::new(engine);
    for interface in INTERFACES {
        (interface.link)(&mut linker.instance(&versioned(interface.name))?)?;
    }
    Ok(linker)
}

/// An empty table for the resources of a component.
pub(super) fn resource_table() -> ResourceTable {
    let mut resources = ResourceTable::new();
    resources.set_max_capacity(RESOURCES);
    resources
}

/// The name of an interface with the version under which it is linked.
pub(crate) fn versioned(name: &str) -> String {
    format!("{name}@{VERSION}")
}

/// The name without its version, if that is a 0.2 version.
pub(crate) fn unversioned(name: &str) -> Option<&str> {
    let (name, version) = name.split_once('@')?;
    let patch = version.strip_prefix("0.2.")?;
    (!patch.is_empty() && patch.bytes().all(|byte| byte.is_ascii_digit())).then_some(name)
}

/// The interface that an import of this name and version resolves to.
pub(crate) fn find(import: &str) -> Option<&'static Interface> {
    let name = unversioned(import)?;
    INTERFACES.iter().find(|interface| interface.name == name)
}

/// Whether any interface defines a resource of this name.
pub(crate) fn is_resource(name: &str) -> bool {
    INTERFACES.iter().any(|interface| interface.resources.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::{INTERFACES, find, link, unversioned};
    use crate::{inspect, settings};
    use std::collections::{BTreeMap, BTreeSet};
    use wasmtime::component::{Component, types::ComponentItem};
    use wit_component::{ComponentEncoder, StringEncoding, dummy_module, embed_component_metadata};
    use wit_parser::{LiftLowerAbi, ManglingAndAbi, Resolve};

    /// A command that imports everything in the standard's text.
    fn everything() -> Vec<u8> {
        let mut resolve = Resolve::default();
        let mut last = None;
        for (name, text) in [
            ("io.wit", include_str!("../../../wit/io.wit")),
            ("clocks.wit", include_str!("../../../wit/clocks.wit")),
            ("random.wit", include_str!("../../../wit/random.wit")),
            ("filesystem.wit", include_str!("../../../wit/filesystem.wit")),
            ("sockets.wit", include_str!("../../../wit/sockets.wit")),
            ("cli.wit", include_str!("../../../wit/cli.wit")),
        ] {
            last = Some(resolve.push_str(name, text).expect("the standard's text"));
        }
        let cli = last.expect("six files");
        let world = resolve.select_world(&[cli], Some("command")).expect("wasi:cli/command");
        let abi = ManglingAndAbi::Legacy(LiftLowerAbi::Sync);
        let mut module = dummy_module(&resolve, world, abi);
        embed_component_metadata(&mut module, &resolve, world, StringEncoding::UTF8).unwrap();
        ComponentEncoder::default().module(&module).unwrap().encode().unwrap()
    }

    #[test]
    fn the_interfaces_match_the_standard_exactly() {
        let program = everything();
        let engine =
            wasmtime::Engine::new(&settings::wasmtime(crate::GuestInterface::default())).unwrap();
        let component = Component::new(&engine, &program).unwrap();
        link(&engine).unwrap().instantiate_pre(&component).unwrap_or_else(|e| panic!("{e:#}"));
        let mut standard = BTreeMap::new();
        for (name, item) in component.component_type().imports(&engine) {
            let ComponentItem::ComponentInstance(instance) = item.ty else { panic!("{name}") };
            let functions = instance.exports(&engine).filter_map(|(name, item)| {
                matches!(item.ty, ComponentItem::ComponentFunc(_)).then(|| name.to_owned())
            });
            let functions: BTreeSet<_> = functions.collect();
            standard.insert(unversioned(name).expect("some 0.2").to_owned(), functions);
        }
        let provided = INTERFACES.iter().map(|interface| {
            let functions = interface.functions.iter().map(|name| (*name).to_owned());
            (interface.name.to_owned(), functions.collect::<BTreeSet<_>>())
        });
        assert_eq!(provided.collect::<BTreeMap<_, _>>(), standard);
        assert_eq!(inspect(&program).unwrap().imports.len(), standard.len());
    }

    #[test]
    fn every_patch_version_of_0_2_is_found_and_no_other() {
        for version in ["0.2.0", "0.2.3", "0.2.12", "0.2.99"] {
            assert!(find(&format!("wasi:io/poll@{version}")).is_some(), "{version}");
        }
        for name in [
            "wasi:io/poll",
            "wasi:io/poll@0.2",
            "wasi:io/poll@0.2.",
            "wasi:io/poll@0.3.0",
            "wasi:io/poll@0.2.0-rc-2023-11-10",
            "wasi:io/poll@1.2.0",
            "wasi:io/other@0.2.0",
            "wasi:http/types@0.2.0",
        ] {
            assert!(find(name).is_none(), "{name}");
        }
    }
}
