//! The channels between validators, with their protocols and frame sizes.

use crate::{gossip, recall};
use protocol::port::Protocol;

/// The content of a channel.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum ChannelKind {
    Votes,
    Certificates,
    /// Requests for certificates, and the responses.
    Resolver,
    /// Requests for blocks, and the responses.
    Backfill,
    /// Proposed blocks.
    Blocks,
    /// Transactions.
    Mempool,
    /// Questions about earlier votes, and the answers. Older versions lack this channel.
    Recall,
}

impl ChannelKind {
    pub(super) const ALL: [Self; 7] = [
        Self::Votes,
        Self::Certificates,
        Self::Resolver,
        Self::Backfill,
        Self::Blocks,
        Self::Mempool,
        Self::Recall,
    ];

    pub(super) fn protocol(self) -> Protocol {
        Protocol(match self {
            Self::Votes => "/polity/bft-votes/1",
            Self::Certificates => "/polity/bft-certificates/1",
            Self::Resolver => "/polity/bft-resolver/1",
            Self::Backfill => "/polity/bft-backfill/1",
            Self::Blocks => "/polity/bft-blocks/1",
            Self::Mempool => "/polity/bft-mempool/2",
            Self::Recall => "/polity/bft-recall/1",
        })
    }

    /// The largest frame of the channel, given the engine's two limits.
    pub(super) fn limit(self, small: usize, large: usize) -> usize {
        match self {
            Self::Votes | Self::Certificates | Self::Resolver => small,
            Self::Backfill | Self::Blocks => large,
            Self::Mempool => gossip::MESSAGE_BYTES,
            Self::Recall => small + recall::VOTES_BYTES,
        }
    }

    pub(super) fn index(self) -> usize {
        self as usize
    }
}
