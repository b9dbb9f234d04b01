//! Turns evidence and opinions into one owner's judgement of the others: suspicion, levels and
//! ranks.

#![cfg_attr(test, allow(clippy::unwrap_used))]
