//! The system interface of programs: WASI over a virtual filesystem, a virtual clock and seeded
//! randomness.
//!
//! Modules use preview 1 and components use WASI 0.2 (`components`); both act on one
//! [`WasiContext`]. Nothing depends on the host machine unless the request has a view of it
//! (`file_tree::host`, `host_devices`), and every call costs fuel ([`cost`]).
//!
//! Source of preview 1: `wasi_snapshot_preview1.witx` of the WASI repository (`legacy/preview1`).
//! Each of its functions is a method of [`call::Call`], which has access to the guest's memory and
//! its [`WasiContext`]; `preview1` binds the methods to their names.

mod call;
pub(crate) mod components;
mod context;
pub(crate) mod cost;
mod descriptor;
mod descriptor_table;
mod device;
mod environment;
mod errno;
mod file_data;
mod file_operations;
mod file_tree;
mod fuel_meter;
mod guest_interface;
mod host_devices;
pub(crate) mod kernels;
mod listing;
mod memory;
mod output_budget;
mod path_calls;
pub(crate) mod paths;
mod poll;
mod preview1;
mod rights;
mod stat;
mod store_data;
mod stream_calls;

pub(crate) use context::WasiContext;
pub(crate) use file_tree::ProgramFiles;
pub use guest_interface::GuestInterface;
pub(crate) use guest_interface::SYSTEM;
pub(crate) use preview1::{MODULE, PROC_EXIT as EXIT, link, signature, signature_text};
pub(crate) use store_data::StoreData;
