//! The errors of this crate.

use identity::PublicKey;
use protocol::port::LogError;

/// Why a call failed, or why the cluster stopped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A setting is out of its range.
    #[error("cluster setting {field}: {reason}")]
    Config { field: &'static str, reason: String },
    /// An input is too large for the log.
    #[error("an input of {size_bytes} bytes, at most {limit_bytes} are allowed")]
    TooLarge { size_bytes: usize, limit_bytes: usize },
    /// Only the leader takes inputs and answers reads. The call had no effect.
    #[error("{}", not_led(leader.as_ref()))]
    NotLeader {
        /// The leader, if this node knows it.
        leader: Option<PublicKey>,
    },
    /// The leader changed during the call: the input may have been applied or not.
    #[error(
        "leadership was lost; the request may or may not have been applied; ask the new leader"
    )]
    Unknown,
    /// Another node wrote this log.
    #[error("this directory holds the cluster log of {owner}, not of {me}; give each node its own")]
    Foreign {
        /// The node that wrote the log.
        owner: PublicKey,
        me: PublicKey,
    },
    /// Another member could not be reached. The call had no effect.
    #[error("member {member} of the cluster does not answer: {reason}")]
    Unreachable { member: PublicKey, reason: String },
    /// The change of members or of the leader is not possible now.
    #[error("{0}")]
    Members(String),
    /// Another change of members is in progress.
    #[error("another change of the cluster's members is under way; try again in a moment")]
    UnderWay,
    /// A later version wrote this record.
    #[error("{what} was written in version {version} of its format; use a newer polity")]
    Newer { what: &'static str, version: u8 },
    /// This version does not know an input, in the log or on its way there: a member with a later
    /// version proposed it.
    #[error(
        "this version does not know an input of the cluster ({reason}): another machine has a newer \
         polity; use it on all of them, nothing is lost"
    )]
    UnknownInput {
        /// Where decoding failed.
        reason: String,
    },
    /// A record on disk is damaged.
    #[error(
        "{what} cannot be read: {reason}; do not restore a copy of this directory. Move only its \
         subdirectory 'cluster' away. On another member, run 'polity cluster remove KEY' and 'polity \
         cluster add KEY' with this machine's key, and give the new line to 'polity up --join -' \
         here. If this is the only member, run: polity cluster restore COPY"
    )]
    Unreadable { what: &'static str, reason: String },
    /// Another member sent bytes that are not a valid message.
    #[error("a member sent an invalid message: {0}")]
    Nonsense(String),
    /// The log failed while the cluster started.
    #[error(transparent)]
    Log(#[from] LogError),
    #[error("the cluster is shut down")]
    Stopped,
    /// The cluster failed: it takes no more calls, and this node must stop.
    #[error("the cluster failed: {0}")]
    Failed(String),
}

fn not_led(leader: Option<&PublicKey>) -> String {
    match leader {
        Some(leader) => format!("this node does not lead its cluster; {leader} does"),
        None => "this cluster has no known leader: it needs a majority of its voters".into(),
    }
}

impl Error {
    /// Whether the same call may succeed later.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::NotLeader { .. } | Self::Unknown | Self::Unreachable { .. })
    }
}
