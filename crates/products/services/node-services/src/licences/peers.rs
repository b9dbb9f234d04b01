//! Messages between the nodes of a licence's holder and those of its issuer. Each stream has one request
//! and one reply; after [`Reply::Connected`] it carries the bytes of the connection.

use super::sale::{Offer, Sale};
use crate::{
    Services,
    wire::{CONNECTIONS_PER_PEER, REQUEST_TIMEOUT, STREAM_LIMITS, carry, counted},
};
use anyhow::Context;
use api::{ApiError, Code, GrantToken, NodeApi};
use identity::{PublicKey, Signed, canonical};
use node_core::errors::refused;
use protocol::{
    HomeSignature,
    fleet::{HolderProof, Permission},
    port::{Incoming, Presence, Protocol, Stream, StreamError, read_frame, write_frame},
    printable,
    service::LicenceOrder,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};
use tokio::time::timeout;

const LICENCE: Protocol = Protocol("/polity/licence/1");
const MESSAGE_BYTES: usize = 32 << 10;
/// The maximum number of an owner's nodes that one request tries.
const MAX_TRIED: usize = 64;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Request {
    Offer {
        service: String,
        slot: Option<String>,
    },
    /// With the buyer's signature of the bill.
    Order(Box<LicenceOrder>, HomeSignature),
    Connect {
        proof: Box<Signed<HolderProof>>,
        slot: Option<String>,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Reply {
    Offer(Offer),
    Sold(Sale),
    Connected,
    Refused(ApiError),
}

impl Services {
    pub(crate) fn serve_holders(
        self,
        api: Arc<dyn NodeApi>,
    ) -> Result<impl Future<Output = anyhow::Result<()>>, StreamError> {
        let (chain, streams) = (self.home().chain.clone(), self.home().streams.clone());
        chain.serve_peers(streams, LICENCE, STREAM_LIMITS, move |Incoming { peer, stream }| {
            let (services, api) = (self.clone(), api.clone());
            async move { services.serve_holder(&*api, peer, stream).await }
        })
    }

    async fn serve_holder(
        &self,
        api: &dyn NodeApi,
        peer: PublicKey,
        mut stream: Stream,
    ) -> anyhow::Result<()> {
        let owner = self.owner_of(&peer).context("it is not a member")?;
        let request = timeout(REQUEST_TIMEOUT, read_frame(&mut stream, MESSAGE_BYTES)).await??;
        let request = canonical::parse(&request.context("it sent nothing")?, MESSAGE_BYTES)?;
        let mut connection = None;
        let reply = match request {
            Request::Offer { service, slot } => {
                self.offer(owner, &service, slot).await.map(Reply::Offer)
            }
            Request::Order(order, signature) => {
                anyhow::ensure!(
                    (order.buyer, signature.by) == (owner, peer),
                    "it orders for another owner"
                );
                self.sell(&order, signature).await.map(Reply::Sold)
            }
            Request::Connect { proof, slot } => {
                let token = GrantToken(*proof);
                self.connect_holder(api, owner, &token, slot).await.map(|service| {
                    connection = Some((service, token));
                    Reply::Connected
                })
            }
        };
        write_frame(&mut stream, &canonical::encode(&reply.unwrap_or_else(Reply::Refused))).await?;
        let Some((service, token)) = connection else {
            return Ok(futures::AsyncWriteExt::close(&mut stream).await?);
        };
        tokio::select! {
            biased;
            reason = api.token_ended(token) => Err(reason.into()),
            carried = carry(stream, service) => carried,
        }
    }

    async fn connect_holder(
        &self,
        api: &dyn NodeApi,
        owner: PublicKey,
        token: &GrantToken,
        slot: Option<String>,
    ) -> Result<Stream, ApiError> {
        let caller = api.authenticate(token)?;
        if let Some(grant) = caller.licence().filter(|_| caller.holder() == Some(owner))
            && let Some(Permission::Call(service)) = grant.may.first()
        {
            return self.connect_licensed(grant.clone(), service.clone(), slot).await;
        }
        Err(refused("only your own licences work between nodes, and only those with a limit"))
    }

    /// Asks the nodes of an owner in turn, or those among `only`, until one accepts.
    pub(super) async fn ask_issuer(
        &self,
        owner: PublicKey,
        only: &BTreeSet<PublicKey>,
        request: &Request,
    ) -> Result<(PublicKey, Reply, Stream), ApiError> {
        let mut nodes = self.context.remote_nodes();
        nodes.retain(|it| {
            self.owner_of(it) == Some(owner) && (only.is_empty() || only.contains(it))
        });
        nodes.sort_by_cached_key(|node| self.home().streams.presence(node) != Presence::Online);
        let mut errors = Vec::new();
        for node in nodes.into_iter().take(MAX_TRIED) {
            match self.ask_issuer_node(node, request).await {
                Ok((reply, stream)) => return Ok((node, reply, stream)),
                Err(error) => errors.push(error),
            }
        }
        let clearest = errors
            .into_iter()
            .min_by_key(|it| (it.code == Code::Unavailable, it.code == Code::NotFound));
        Err(clearest.unwrap_or_else(|| {
            ApiError::new(
                Code::NotFound,
                format!("the owner …{} has no node to ask", owner.short()),
            )
            .next("see the owners with: polity node list")
        }))
    }

    pub(super) async fn ask_issuer_node(
        &self,
        node: PublicKey,
        request: &Request,
    ) -> Result<(Reply, Stream), ApiError> {
        let exchange = async {
            let permit = self.outgoing.permit(node, CONNECTIONS_PER_PEER).await?;
            let mut stream = counted(self.home().streams.open(node, LICENCE).await?, permit);
            write_frame(&mut stream, &canonical::encode(request)).await?;
            let reply =
                read_frame(&mut stream, MESSAGE_BYTES).await?.context("it closed the stream")?;
            anyhow::Ok((canonical::parse::<Reply>(&reply, MESSAGE_BYTES)?, stream))
        };
        // A connection may wait for a service that moves.
        let answer = timeout(2 * REQUEST_TIMEOUT, exchange).await.context("it took too long");
        let (code, reason) = match answer.flatten() {
            // Its advice is left out: another owner must not suggest commands.
            Ok((Reply::Refused(ApiError { code, message, .. }), _)) => match code {
                Code::Refused | Code::Unauthorized => {
                    (Code::Refused, format!("refuses: {message}"))
                }
                Code::NotFound => (code, format!("says: {message}")),
                _ => (Code::Unavailable, format!("failed: {message}")),
            },
            Ok(answer) => return Ok(answer),
            Err(error) if matches!(error.downcast_ref(), Some(StreamError::Unsupported(..))) => {
                (Code::Unavailable, "is still starting, or too old for licences".into())
            }
            Err(error) => (Code::Unavailable, format!("does not answer: {error}")),
        };
        Err(ApiError::new(code, format!("the node …{} {}", node.short(), printable(&reason, 400)))
            .next("ask the service's owner"))
    }
}
