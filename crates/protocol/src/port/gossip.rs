//! The port to gossip: small messages to all nodes.

use super::Events;
use bytes::Bytes;
use identity::PublicKey;

/// A topic name, for instance `polity/heads/1`. The network prefixes it with its own id.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Topic(pub &'static str);

/// A message that a peer published on a topic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Message {
    /// The node that published it (signed by the transport's key).
    pub source: PublicKey,
    /// The payload, at most the topic's limit.
    pub bytes: Bytes,
}

/// Why a message could not be published.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GossipError {
    /// No other node is subscribed to this topic. The message is not kept.
    #[error("no peer is subscribed to this topic")]
    NoPeers,
    /// The queue towards the network is full.
    #[error("too many messages at once")]
    Full,
    /// Larger than gossip carries.
    #[error("{size_bytes} bytes are too many for gossip, at most {limit_bytes}")]
    TooLarge {
        /// Bytes offered.
        size_bytes: usize,
        /// Bytes allowed.
        limit_bytes: usize,
    },
    /// The network is shutting down.
    #[error("the network is closed")]
    Closed,
}

/// Best-effort broadcast; implemented by `network`, faked in `sim`. Messages may be lost, repeated
/// and reordered. A node that cannot miss a message asks a peer afterwards.
pub trait Gossip: Send + Sync + 'static {
    /// Publishes a message to all subscribers.
    ///
    /// # Errors
    /// See [`GossipError`].
    fn publish(&self, topic: Topic, bytes: Bytes) -> Result<(), GossipError>;

    /// Messages that other nodes publish from now on. A subscriber that is too slow misses some.
    fn subscribe(&self, topic: Topic) -> Events<Message>;
}
