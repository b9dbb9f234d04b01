//! Serves a node's buckets to clients of S3.

#![cfg_attr(test, allow(clippy::unwrap_used))]
