//! Tables of who may do what, tried against real nodes.

mod peers;
