//! Reads tables as spreadsheets save them, row by row, and writes them.

#![cfg_attr(test, allow(clippy::unwrap_used))]
