//! The negotiation of a stream: the accepting side first sends one byte that accepts or refuses it.

use super::{Acceptors, ConnectionUse, OpenError, stream::CountedStream};
use crate::{gate::Gate, names::Names};
use futures::{AsyncReadExt, AsyncWriteExt, FutureExt, future::BoxFuture};
use identity::PublicKey;
use libp2p::{
    StreamProtocol,
    core::upgrade::{InboundUpgrade, OutboundUpgrade, UpgradeInfo},
};
use protocol::port::Incoming;
use std::{
    convert::Infallible,
    io, iter,
    sync::{Arc, atomic::Ordering},
    vec,
};
use tokio::sync::Semaphore;

/// The stream is in the acceptor's queue.
const ACCEPTED: u8 = 1;
/// The acceptor's queue is full.
const BUSY: u8 = 0;
/// The protocol is for members only. Earlier versions read this as [`BUSY`].
const REFUSED: u8 = 2;

/// The accepting side.
pub(crate) struct Inbound {
    pub(super) peer: PublicKey,
    pub(super) acceptors: Arc<Acceptors>,
    pub(super) gate: Arc<Gate>,
    pub(super) limit: Arc<Semaphore>,
    pub(super) used: Arc<ConnectionUse>,
}

impl UpgradeInfo for Inbound {
    type Info = StreamProtocol;
    type InfoIter = vec::IntoIter<StreamProtocol>;

    fn protocol_info(&self) -> Self::InfoIter {
        let mut protocols = self.acceptors.protocols();
        if self.used.guest.load(Ordering::Relaxed) {
            protocols.retain(Names::is_foreign);
        }
        protocols.into_iter()
    }
}

impl InboundUpgrade<libp2p::Stream> for Inbound {
    type Output = ();
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<(), Infallible>>;

    fn upgrade_inbound(self, stream: libp2p::Stream, protocol: StreamProtocol) -> Self::Future {
        async move {
            let peer = self.peer;
            if let Err(error) = self.answer(stream, &protocol).await {
                tracing::debug!(?peer, %protocol, %error, "a peer gave up opening a stream");
            }
            Ok(())
        }
        .boxed()
    }
}

impl Inbound {
    async fn answer(self, mut stream: libp2p::Stream, protocol: &StreamProtocol) -> io::Result<()> {
        let is_allowed = self.gate.allows_soon(&self.peer, protocol).await;
        let permit = self.limit.try_acquire_owned().ok().filter(|_| is_allowed);
        let slot = permit.and_then(|permit| Some((permit, self.acceptors.reserve(protocol)?)));
        // A foreign peer does not expect this byte. If the queue is full, its stream just ends.
        let confirmed = !Names::is_foreign(protocol);
        let Some((permit, slot)) = slot else {
            if confirmed {
                stream.write_all(&[if is_allowed { BUSY } else { REFUSED }]).await?;
            }
            return stream.close().await;
        };
        if confirmed {
            stream.write_all(&[ACCEPTED]).await?;
            stream.flush().await?;
        }
        let stream = CountedStream { stream, _permit: permit, used: self.used };
        slot.send(Incoming { peer: self.peer, stream: Box::new(stream) });
        Ok(())
    }
}

/// The opening side.
pub(crate) struct Outbound {
    pub(super) protocol: StreamProtocol,
}

impl UpgradeInfo for Outbound {
    type Info = StreamProtocol;
    type InfoIter = iter::Once<StreamProtocol>;

    fn protocol_info(&self) -> Self::InfoIter {
        iter::once(self.protocol.clone())
    }
}

impl OutboundUpgrade<libp2p::Stream> for Outbound {
    type Output = libp2p::Stream;
    type Error = OpenError;
    type Future = BoxFuture<'static, Result<libp2p::Stream, OpenError>>;

    fn upgrade_outbound(
        self,
        mut stream: libp2p::Stream,
        protocol: StreamProtocol,
    ) -> Self::Future {
        async move {
            if Names::is_foreign(&protocol) {
                return Ok(stream);
            }
            let mut answer = [BUSY];
            match stream.read_exact(&mut answer).await {
                Ok(()) if answer == [ACCEPTED] => Ok(stream),
                Ok(()) if answer == [REFUSED] => Err(OpenError::Refused),
                Ok(()) => Err(OpenError::Busy),
                Err(_) => Err(OpenError::Lost),
            }
        }
        .boxed()
    }
}
