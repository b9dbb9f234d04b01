//! Keeps keys, sets and locks in four consistencies, and commits changes in two phases.
