//! The connected peers, and events for each peer that connects or disconnects.

use crate::reach::Reach;
use futures::{StreamExt, stream};
use identity::PublicKey;
use protocol::port::{Events, PeerEvent};
use std::collections::{BTreeMap, VecDeque};
use tokio::sync::watch;

/// The presence of a peer, from its first connection to the end of its last one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Session {
    /// Unique among all sessions of all peers.
    pub(crate) number: u64,
    /// Whether the peer is on this machine.
    pub(crate) loopback: bool,
    pub(crate) reach: Reach,
}

/// The connected peers.
pub(crate) type Sessions = BTreeMap<PublicKey, Session>;

/// Events of peers that connect and disconnect, beginning with an `Up` for each connected peer. A
/// slow listener neither blocks the network nor misses a change: it gets the difference between the
/// last state that it knows and the current one.
pub(crate) fn events(mut sessions: watch::Receiver<Sessions>) -> Events<PeerEvent> {
    let known = sessions.borrow_and_update().clone();
    let pending = difference(&Sessions::new(), &known);
    let listener = Listener { sessions, known, pending };
    stream::unfold(listener, |mut listener| async move {
        let event = listener.next().await?;
        Some((event, listener))
    })
    .boxed()
}

struct Listener {
    sessions: watch::Receiver<Sessions>,
    known: Sessions,
    pending: VecDeque<PeerEvent>,
}

impl Listener {
    async fn next(&mut self) -> Option<PeerEvent> {
        loop {
            if let Some(event) = self.pending.pop_front() {
                return Some(event);
            }
            self.sessions.changed().await.ok()?;
            let now = self.sessions.borrow_and_update().clone();
            self.pending = difference(&self.known, &now);
            self.known = now;
        }
    }
}

fn difference(before: &Sessions, now: &Sessions) -> VecDeque<PeerEvent> {
    let same = |peer| before.get(peer).map(|s| s.number) == now.get(peer).map(|s| s.number);
    let down = before.keys().filter(|peer| !same(peer)).map(|peer| PeerEvent::Down(*peer));
    let up = now.keys().filter(|peer| !same(peer)).map(|peer| PeerEvent::Up(*peer));
    down.chain(up).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    fn sessions(list: &[(u8, u64)]) -> Sessions {
        let session = |number| Session { number, loopback: true, reach: Reach::Direct };
        list.iter().map(|(peer, number)| (PublicKey([*peer; 32]), session(*number))).collect()
    }

    fn drain(events: &mut Events<PeerEvent>) -> Vec<PeerEvent> {
        std::iter::from_fn(|| events.next().now_or_never().flatten()).collect()
    }

    #[test]
    fn a_slow_listener_gets_the_difference_and_notices_a_quick_return() {
        let (sender, receiver) = watch::channel(sessions(&[(1, 1), (2, 2)]));
        let mut events = events(receiver);
        let [a, b, c] = [1, 2, 3].map(|n| PublicKey([n; 32]));
        assert_eq!(drain(&mut events), [PeerEvent::Up(a), PeerEvent::Up(b)]);
        sender.send_replace(sessions(&[(1, 1)]));
        sender.send_replace(sessions(&[(1, 1), (2, 3), (3, 4)]));
        let expected = [PeerEvent::Down(b), PeerEvent::Up(b), PeerEvent::Up(c)];
        assert_eq!(drain(&mut events), expected);
        drop(sender);
        assert_eq!(events.next().now_or_never(), Some(None), "the network closed");
    }
}
