//! This crate has no code. Its manifest gives the tests of one crate the libraries that the tests of
//! the whole workspace use, so that cargo builds no library twice.
