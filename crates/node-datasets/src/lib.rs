//! Answers questions about this site's datasets in shares, adds the shares of other sites, and
//! leads this owner's questions.

#![cfg_attr(test, allow(clippy::unwrap_used))]
