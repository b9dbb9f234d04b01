//! Gossipsub behind the gate.
//!
//! The handler of a connection is not polled until its peer is a member, so it neither reads nor
//! writes. It still accepts the peer's stream, because gossipsub never tries again after a refusal. A
//! newcomer thus takes part from its admission on, over the same connection.

use crate::{
    address::public_key,
    filtered::{Filtered, HandlerFilter},
    gate::Gate,
    gossip::Gossipsub,
};
use futures::{FutureExt, future::BoxFuture};
use std::{sync::Arc, task::Context};

pub(crate) type GatedGossip = Filtered<Gossipsub, MemberFilter>;

pub(crate) struct MemberFilter {
    /// `None` once the peer is a member. Its removal closes the connection.
    admission: Option<BoxFuture<'static, ()>>,
}

impl GatedGossip {
    pub(crate) fn new(inner: Gossipsub, gate: Arc<Gate>) -> Self {
        let filter_for = move |peer| {
            let gate = gate.clone();
            let admission = async move {
                match public_key(&peer) {
                    Some(peer) => gate.admission(&peer).await,
                    None => std::future::pending().await,
                }
            };
            MemberFilter { admission: Some(admission.boxed()) }
        };
        Self { inner, filter_for: Box::new(filter_for) }
    }
}

impl HandlerFilter for MemberFilter {
    fn is_paused(&mut self, cx: &mut Context<'_>) -> bool {
        self.admission.take_if(|admission| admission.poll_unpin(cx).is_ready());
        self.admission.is_some()
    }
}
