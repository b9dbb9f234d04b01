//! Adds the vectors of several sites, with noise, so that only the total becomes known.

#![cfg_attr(test, allow(clippy::unwrap_used))]
