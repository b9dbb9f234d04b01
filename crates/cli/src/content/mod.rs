//! What the command line adds to [`client::content`]: progress bars and reports.

pub(crate) mod bar;
pub(crate) mod left_out;
pub(crate) mod maintenance;
pub(crate) mod names;
pub(crate) mod sources;
pub(crate) mod spread;
