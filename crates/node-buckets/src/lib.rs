//! Keeps the index of this owner's buckets, and answers requests about their objects.

#![cfg_attr(test, allow(clippy::unwrap_used))]
