//! Moves content between the store and colder tiers, by policy and by use.

#![cfg_attr(test, allow(clippy::unwrap_used))]
