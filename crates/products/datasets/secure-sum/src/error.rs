//! Why a sum failed. No error contains a value of a site.

use crate::LeftOut;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.describe(&[], &[]))]
pub enum Error {
    /// The parameters are invalid, or exceed a limit.
    Parameters(String),
    /// A site's own values do not fit the counters.
    Values,
    /// A step came twice or too early.
    OutOfOrder,
    /// A list does not have one entry for each participant.
    Incomplete,
    Aggregator {
        index: usize,
        fault: Fault,
    },
    /// Somebody sent different messages to different aggregators.
    Disagreement,
    /// The transcript lacks the share that the aggregators took from this site.
    OtherShare {
        site: usize,
    },
    TooFewSites {
        needed: usize,
        left_out: Vec<(usize, LeftOut)>,
    },
    /// Honest participants cannot have produced the total.
    Implausible,
}

/// What an aggregator's own message shows about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    #[error("sent a malformed message")]
    Malformed,
    #[error("did not prove that it holds its key")]
    Key,
    #[error("revealed another verification key than it had committed to")]
    Commitment,
    #[error("did not prove that its noise is within the bounds")]
    Noise,
    #[error("accepted an invalid share or rejected a valid one")]
    Selection,
    #[error("did not prove that it decrypted the total correctly")]
    Decryption,
}

impl Fault {
    pub(crate) fn by(self, index: usize) -> Error {
        Error::Aggregator { index, fault: self }
    }
}

impl Error {
    /// The message, with the names of the participants in place of their numbers.
    pub fn describe(&self, sites: &[String], aggregators: &[String]) -> String {
        let name = |names: &[String], index: usize| {
            names.get(index).cloned().unwrap_or_else(|| (index + 1).to_string())
        };
        let all = match aggregators {
            [] => "the aggregators".into(),
            names => format!("the aggregators ({})", names.join(", ")),
        };
        match self {
            Self::Parameters(reason) => reason.clone(),
            Self::Values => "the site's values do not fit the counters of the question".into(),
            Self::OutOfOrder => "a step of the sum came twice or too early".into(),
            Self::Incomplete => "a step of the sum needs one message from each participant".into(),
            Self::Aggregator { index, fault } => {
                format!("aggregator {} {fault}", name(aggregators, *index))
            }
            Self::Disagreement => format!("{all} disagree about the messages that they received"),
            Self::OtherShare { site } => {
                format!("the share that {all} took from site {} is missing", name(sites, *site))
            }
            Self::TooFewSites { needed, left_out } => {
                let causes: Vec<_> = left_out
                    .iter()
                    .map(|(site, why)| format!("site {} {why}", name(sites, *site)))
                    .collect();
                format!("fewer than {needed} sites remain: {}", causes.join("; "))
            }
            Self::Implausible => format!(
                "the total is impossible: one of {all} sent a wrong part, or a site did if the \
                 shares have no proofs"
            ),
        }
    }
}
