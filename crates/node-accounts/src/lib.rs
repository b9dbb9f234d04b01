//! Records what this owner and the others owe each other, enforces credit, and writes statements.

#![cfg_attr(test, allow(clippy::unwrap_used))]
