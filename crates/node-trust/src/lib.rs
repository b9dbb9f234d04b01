//! Collects evidence, opinions and boot quotes, and applies this owner's judgement of the others.

#![cfg_attr(test, allow(clippy::unwrap_used))]
