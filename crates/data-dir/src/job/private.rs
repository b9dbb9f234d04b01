//! Chooses the verification of a private job.

use offline::{Exit, Failure, text};
use protocol::Verification;

/// Chooses how many replicas must agree if the job is open to that many parties, and describes
/// that. It does not depend on who is online: a job waits for a named owner instead of comparing
/// nothing.
///
/// # Errors
/// If there are too few parties for `asked`.
pub fn verification(
    asked: Option<Verification>,
    parties: usize,
) -> Result<(Verification, String), Failure> {
    let (chosen, how) = match (asked, parties) {
        (Some(Verification { k, .. }), _) if usize::from(k) > parties => {
            let open = text::plural(parties, "independent owner");
            let message = format!(
                "{k} different owners must agree, but this private job is open to only {open}"
            );
            return Err(Failure::new(Exit::Refused, message).next(
                "name more with --owner, or ask for fewer with --verify. An owner and those whom it \
                 invited count as one until another owner vouches for them",
            ));
        }
        (Some(asked), _) => (asked, ", as you asked"),
        (None, 0 | 1) => {
            (Verification::SINGLE, ", compared with nothing (no independent owner is named)")
        }
        (None, 2) => (Verification { k: 2, n: 2 }, ""),
        (None, _) => (Verification { k: 2, n: 3 }, ""),
    };
    Ok((chosen, format!("{chosen}{how}")))
}
