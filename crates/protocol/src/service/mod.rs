//! Services: programs that answer calls for as long as their owner's order lasts.
//!
//! A [`Service`] is one object with all that it needs. An order of the kind `service` names it and
//! its [`Settings`]. The owner's cluster keeps a [`ServiceRecord`], and gives each instance to a
//! node, its host, with the messages of [`message`].

pub mod cgi;
mod cost;
mod features;
mod image;
pub mod message;
mod network;
mod record;
mod settings;
mod spec;

pub use cost::{Cost, LicenceOrder};
pub use features::{Expectations, Features};
pub use image::{IMAGE_ITEMS, Image, ImageItem, ItemContent, PAGE_ITEMS, USER_IDS, check_items};
pub use network::{AddressRange, NetworkRule};
pub use record::{
    Component, Deployment, FAILED_UPDATE, HostEpoch, HostRefusal, Instance, InstanceId,
    InstancePath, Listener, ParentRun, Phase, SavedState, ServiceRecord, Status,
};
pub use settings::{Allowance, Settings};
pub use spec::{
    Access, BoxProgram, CALL_SLOT, Child, FIRST_NODE_PORT, Imported, Program, Resources, Service,
    Slot, TREE_INSTANCES, Transport, WasmProgram,
};

use crate::Error;
use identity::Digest;

/// The first rules of the ledger with services and boxes.
pub const SERVICE_RULES: u32 = 7;

/// Stands for the engine in orders whose programs run in boxes. It promises no equal results.
pub fn box_engine() -> Digest {
    Digest::of("polity box", &[b"1"])
}

/// The same for orders of the kind `image`.
pub fn image_engine() -> Digest {
    Digest::of("polity image task", &[b"1"])
}

fn require(holds: bool, reason: impl FnOnce() -> String) -> Result<(), Error> {
    if holds { Ok(()) } else { Err(Error::invalid("service", reason())) }
}

/// Checks the name of a service, a slot or a child.
///
/// # Errors
/// With the rule for names.
pub fn check_name(name: &str) -> Result<(), Error> {
    crate::flow::check_name(name).map_err(|error| Error::invalid("name", error.to_string()))
}
