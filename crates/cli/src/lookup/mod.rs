//! Finds the thing that the user means by a name, a key or a part of an id.

pub(crate) mod device_names;
pub(crate) mod id_lookup;
pub(crate) mod node_groups;
pub(crate) mod owner_lookup;
pub(crate) mod service_lookup;
