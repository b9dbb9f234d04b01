//! What to tell a user whose `owner.key` is missing or was replaced.

use crate::DataDir;
use offline::{Exit, Failure, text};

/// What to do on a machine whose `owner.key` the ledger no longer accepts.
pub const REPLACED_ADVICE: &str = "copy owner.key from the machine on which you replaced it; if that \
                                   was not you, use your recovery line: polity key rotate --recovery -";

/// What to do on a machine without `owner.key`.
pub const MISSING_ADVICE: &str = "use the machine that has it, or a copy; if it is lost, use your \
                                  recovery line: polity key rotate --recovery -";

/// The failure for a directory without `owner.key`.
pub fn missing(data: &DataDir) -> Failure {
    Failure::usage(format!("{} has no owner.key", text::path(data.root()))).next(MISSING_ADVICE)
}

/// The failure for a directory whose `owner.key` the ledger no longer accepts.
pub fn replaced(data: &DataDir) -> Failure {
    let message = format!("the key in {}/owner.key was replaced", text::path(data.root()));
    Failure::new(Exit::Refused, message).next(match data.has_next_owner_key() {
        true => "finish the replacement that began here: polity key rotate",
        false => REPLACED_ADVICE,
    })
}
