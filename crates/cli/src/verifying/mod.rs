//! Steps of `polity verify` and `polity witness` that other commands take too.

pub(crate) mod rerun_files;
