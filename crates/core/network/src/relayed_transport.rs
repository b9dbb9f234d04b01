//! The transport for relayed connections, which guards this node against its relays.

use crate::address::relay_of;
use futures::{FutureExt, future::BoxFuture, ready};
use identity::PublicKey;
use libp2p::{
    Multiaddr,
    core::transport::{Boxed, DialOpts, ListenerId, Transport, TransportError, TransportEvent},
    relay::outbound::hop::ConnectError,
};
use std::{
    collections::HashMap,
    error::Error,
    hash::{BuildHasher, RandomState},
    io,
    iter::successors,
    pin::Pin,
    sync::{Arc, Weak},
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};

/// Dials through one relay at the same time. Libp2p-relay drops all requests beyond ten, and that of
/// a cancelled dial counts until it is answered.
const MAX_DIALS_PER_RELAY: usize = 8;
/// Further attempts of one dial. Libp2p-relay drops a request while it is still dialling the relay,
/// and when more than ten arrive for one node.
const RETRIES: usize = 4;
/// The pause doubles with each retry, and up to half of it is taken off at random.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// An attempt that fails later than this is the last, so a silent relay costs only one timeout.
const RETRY_TIME: Duration = Duration::from_millis(1_500);

/// Limits the incoming handshakes of relays, so that stalled ones leave room for other peers.
///
/// It also drops the addresses that relays report for this node, because a relay could name
/// anybody's. The node uses the address at which it reached the relay.
pub(crate) struct RelayedTransport<O> {
    inner: Boxed<O>,
    /// The listener of each incoming handshake, and a token that lives as long as the handshake.
    /// Each relay has one listener.
    handshakes: Vec<(ListenerId, Weak<()>)>,
    max_per_relay: usize,
    max_in_all: usize,
    /// The permits for each relay through which this node is dialling.
    dials: HashMap<PublicKey, Arc<Semaphore>>,
}

impl<O: 'static> RelayedTransport<O> {
    /// One relay gets an eighth of the node's `max_pending` handshakes, and all together get half.
    pub(crate) fn new(inner: Boxed<O>, max_pending: u32) -> Self {
        let [max_per_relay, max_in_all] = [8, 2].map(|parts| max_pending.div_ceil(parts) as usize);
        Self { inner, handshakes: Vec::new(), max_per_relay, max_in_all, dials: HashMap::new() }
    }

    /// The token for one more handshake, if there is room.
    fn admit(&mut self, listener: ListenerId) -> Option<Arc<()>> {
        self.handshakes.retain(|(_, token)| token.strong_count() > 0);
        let of_relay = self.handshakes.iter().filter(|(id, _)| *id == listener).count();
        if of_relay >= self.max_per_relay || self.handshakes.len() >= self.max_in_all {
            return None;
        }
        let token = Arc::new(());
        self.handshakes.push((listener, Arc::downgrade(&token)));
        Some(token)
    }

    /// Delays a dial until its relay has room for it.
    fn in_turn(
        &mut self,
        relay: PublicKey,
        dial: BoxFuture<'static, io::Result<O>>,
    ) -> BoxFuture<'static, io::Result<O>> {
        self.dials.retain(|_, permits| Arc::strong_count(permits) > 1);
        let new = || Arc::new(Semaphore::new(MAX_DIALS_PER_RELAY));
        let permits = self.dials.entry(relay).or_insert_with(new).clone();
        Box::pin(async move {
            let _permit = permits.acquire_owned().await.map_err(io::Error::other)?;
            dial.await
        })
    }
}

impl<O: 'static> Transport for RelayedTransport<O> {
    type Output = O;
    type Error = io::Error;
    type ListenerUpgrade = <Boxed<O> as Transport>::ListenerUpgrade;
    type Dial = <Boxed<O> as Transport>::Dial;

    fn listen_on(
        &mut self,
        id: ListenerId,
        at: Multiaddr,
    ) -> Result<(), TransportError<Self::Error>> {
        self.inner.listen_on(id, at)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.inner.remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<Self::Dial, TransportError<Self::Error>> {
        let Some(relay) = relay_of(&address) else { return self.inner.dial(address, options) };
        // An attempt sends nothing before its first poll, but its timeout begins now.
        let mut attempt =
            || self.inner.dial(address.clone(), options).map(|dial| self.in_turn(relay, dial));
        let first = attempt()?;
        let retries = (0..RETRIES).map(|_| attempt()).collect::<Result<Vec<_>, _>>()?;
        Ok(Box::pin(with_retries(first, retries)))
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, Self::Error>> {
        loop {
            match ready!(Pin::new(&mut self.inner).poll(cx)) {
                TransportEvent::NewAddress { .. } => {}
                event @ TransportEvent::Incoming { listener_id, .. } => {
                    let Some(token) = self.admit(listener_id) else {
                        tracing::debug!("a relay brings too many connections at once");
                        continue;
                    };
                    let release = move |_: &io::Result<O>| drop(token);
                    return Poll::Ready(event.map_upgrade(|it| it.inspect(release).boxed()));
                }
                event => return Poll::Ready(event),
            }
        }
    }
}

async fn with_retries<O, F: Future<Output = io::Result<O>>>(
    mut attempt: F,
    retries: Vec<F>,
) -> io::Result<O> {
    let (until, mut pause) = (Instant::now() + RETRY_TIME, FIRST_PAUSE);
    for next in retries {
        match attempt.await {
            Err(error) if Instant::now() < until && !is_refusal(&error) => {
                tracing::debug!(%error, "a dial through a relay is tried again");
            }
            ended => return ended,
        }
        let random = RandomState::new().hash_one(pause) as u8;
        sleep(pause - pause / 512 * u32::from(random)).await;
        (attempt, pause) = (next, pause * 2);
    }
    attempt.await
}

/// Whether the relay has answered that it lacks the peer, or has reached a limit.
fn is_refusal(error: &(dyn Error + 'static)) -> bool {
    successors(Some(error), |&error| error.source()).any(|cause| {
        matches!(
            cause.downcast_ref(),
            Some(ConnectError::NoReservation | ConnectError::ResourceLimitExceeded)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use libp2p::{
        core::{
            Endpoint,
            transport::{MemoryTransport, PortUse},
        },
        multiaddr::Protocol,
    };
    use std::future::{pending, poll_fn};

    #[test]
    fn a_dial_waits_while_its_own_relay_is_busy() {
        let inner = MemoryTransport::new().map(|_, _| ()).boxed();
        let mut transport = RelayedTransport::new(inner, 64);
        let [busy, free] = [1, 2].map(|n| PublicKey([n; 32]));
        let mut stalled: Vec<_> = (0..MAX_DIALS_PER_RELAY)
            .map(|_| transport.in_turn(busy, Box::pin(pending())))
            .collect();
        assert!(stalled.iter_mut().all(|dial| dial.now_or_never().is_none()));
        let [mut waiting, other] =
            [busy, free].map(|relay| transport.in_turn(relay, Box::pin(async { Ok(()) })));
        assert!(other.now_or_never().is_some());
        assert!(waiting.as_mut().now_or_never().is_none());
        stalled.pop();
        assert!(waiting.now_or_never().is_some());
    }

    #[test]
    fn stalled_handshakes_of_relays_leave_room_for_others() {
        let mut transport = RelayedTransport::new(MemoryTransport::new().boxed(), 64);
        let at = |relay| Multiaddr::from(Protocol::Memory(relay));
        for relay in 1..=5 {
            transport.listen_on(ListenerId::next(), at(relay)).unwrap();
        }
        let mut flood = |relay| -> Vec<_> {
            let options = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
            let connect = |_| {
                transport.dial(at(relay), options).unwrap().now_or_never().unwrap().unwrap();
                poll_fn(|cx| Pin::new(&mut transport).poll(cx)).now_or_never()
            };
            (0..64).filter_map(connect).collect()
        };
        let stalled = [1, 2, 3, 4, 5].map(&mut flood);
        assert_eq!(stalled.each_ref().map(Vec::len), [8, 8, 8, 8, 0]);
        drop(stalled);
        assert_eq!(flood(1).len(), 8);
    }

    #[tokio::test]
    async fn a_dial_is_tried_again_unless_the_peer_has_left_its_relay() {
        use libp2p::relay::client::transport::Error::Connect;
        use std::future::ready;
        let fail = |cause| ready(Err(io::Error::other(Connect(cause))));
        let retries = || vec![fail(ConnectError::ConnectionFailed), ready(Ok(()))];
        assert!(with_retries(fail(ConnectError::ConnectionFailed), retries()).await.is_ok());
        assert!(with_retries(fail(ConnectError::NoReservation), retries()).await.is_err());
    }
}
