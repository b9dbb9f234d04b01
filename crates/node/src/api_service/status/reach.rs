//! How this node reaches others, and others reach it.

use crate::api_service::ApiService;
use api::{ApiError, LinkInfo, Reach, Reachability, request::list::MeasureLink};
use futures::FutureExt;
use identity::PublicKey;
use network::Network;
use node_core::RoutesTo;

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on(|api, MeasureLink { node }, _| api.measure_link(node).boxed());
}

impl ApiService {
    async fn measure_link(&self, node: PublicKey) -> Result<Option<LinkInfo>, ApiError> {
        self.check_node_admitted(&node)?;
        if node == self.me() || self.home().is_local(&node) {
            return Ok(None);
        }
        // A new connection often begins at a relay, and becomes direct a moment later.
        let is_online = self.home().streams.connect(node).await;
        let before = is_online.then(|| of_peer(&self.context.network, &node));
        let link = self.link_meter.measure(node).await?;
        let after = of_peer(&self.context.network, &node);
        let (reach, relay) = before.filter(|before| *before == after).unwrap_or_default();
        let config = self.context.network.config();
        Ok(Some(LinkInfo {
            max_upload_bytes_per_second: config.max_upload_bytes_per_second,
            max_download_bytes_per_second: config.max_download_bytes_per_second,
            reach,
            relay,
            ..link
        }))
    }
}

/// How this node reaches a connected peer, and over which relay.
pub(crate) fn of_peer(network: &Network, peer: &PublicKey) -> (Option<Reach>, Option<PublicKey>) {
    match network.reach(peer) {
        None => (None, None),
        Some(network::Reach::Direct) => (Some(Reach::Direct), None),
        Some(network::Reach::Hole) => (Some(Reach::Hole), None),
        Some(network::Reach::Relay(relay)) => (Some(Reach::Relay), relay),
    }
}

pub(crate) fn of_this_node(network: &Network) -> Reachability {
    let network::Reachability { behind, relays, refused, mapped } = network.reachability();
    Reachability {
        router: behind.map(|ip| ip.to_string()),
        forwarded: mapped || network.is_announced(),
        relays,
        refused: refused.into_iter().collect(),
    }
}
