//! Turns a site's rows into bounded counters, and the total of all sites into estimates.

#![cfg_attr(test, allow(clippy::unwrap_used))]
