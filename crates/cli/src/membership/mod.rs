//! Lets others into a network: founding lines, invitations and grants.

pub(crate) mod api_address;
