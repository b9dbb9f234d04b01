//! Forms of bytes and text that several topics share.

pub(crate) mod checksummed_file;
pub mod json_object;
pub mod merkle;
pub mod pairs;
pub(crate) mod printable;
