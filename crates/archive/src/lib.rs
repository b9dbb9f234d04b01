//! Keeps bundles of blocks outside the store: in a directory, a bucket, or through a program.

#![cfg_attr(test, allow(clippy::unwrap_used))]
