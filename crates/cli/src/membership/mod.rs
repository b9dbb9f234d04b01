//! Lets others into a network: founding lines, invitations and grants.

pub(crate) mod api_address;
pub(crate) mod founding_advice;
pub(crate) mod grant_file;
pub(crate) mod grants;
pub(crate) mod guest_usage;
pub(crate) mod invitation;
