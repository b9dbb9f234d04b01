//! Asks a machine's TPM for quotes of its boot values, and checks the quotes of others.

#![cfg_attr(test, allow(clippy::unwrap_used))]
