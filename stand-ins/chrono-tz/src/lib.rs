//! Replaces the crate `chrono-tz` from the registry, which compiles a table of all time zones.
//!
//! openraft's `display-more` depends on that crate, but imports nothing from it.
