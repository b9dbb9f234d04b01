//! Starts the listeners of the API.

use super::public_content::PublicContent;
use crate::startup::StartupContext;
use anyhow::Context;
use api::NodeApi;
use client::data::{self, DataDir};
use network::Network;
use node_core::{NodeContext, TaskSet, certificates};
use std::sync::Arc;
use tokio::sync::oneshot;

/// A shorter token has been cut, and could be guessed.
const MIN_TOKEN_BYTES: usize = 16;

/// The listeners that a node stops before its other parts.
pub(super) struct Gateways {
    /// The API on loopback.
    pub(super) api: gateway::ServerHandle,
    stop_api: oneshot::Sender<()>,
    ipfs: Option<(gateway::ServerHandle, oneshot::Sender<()>)>,
}

impl Gateways {
    pub(super) async fn start(
        startup: &StartupContext,
        node: Arc<dyn NodeApi>,
        context: &NodeContext,
        tasks: &mut TaskSet,
    ) -> anyhow::Result<Self> {
        let (api, stop_api) = serve_api(startup, node.clone(), &context.network, tasks).await?;
        let node = Arc::new(PublicContent { node, store: context.home.store.clone() });
        let (stop_ipfs, stopped) = oneshot::channel();
        let ipfs = gateway::ipfs::serve(&startup.config.ipfs.gateway, node, stopped).await?;
        if let Some(running) = &ipfs {
            tracing::info!(addr = %running.addr(), "serving content over HTTP for IPFS tools");
        }
        Ok(Self { api, stop_api, ipfs: ipfs.map(|running| (running, stop_ipfs)) })
    }

    pub(super) async fn stop(self) {
        for (mut running, stop) in [(self.api, self.stop_api)].into_iter().chain(self.ipfs) {
            // The listener may have ended already.
            let _ended = stop.send(());
            running.ended().await;
        }
    }
}

/// Starts the listener on loopback, which this returns, and the one with TLS if there is to be one.
async fn serve_api(
    startup: &StartupContext,
    api: Arc<dyn NodeApi>,
    network: &Network,
    tasks: &mut TaskSet,
) -> anyhow::Result<(gateway::ServerHandle, oneshot::Sender<()>)> {
    let data = &startup.options.data;
    let config = &startup.config.gateway;
    let token = token_or_new(data)?;
    if let Some(tls) = config.tls.clone() {
        let (addr, network) = (tls.addr, network.clone());
        let addresses = Box::new(move || certificates::ip_addresses(&network));
        let tls = certificates::server_config(tls, data.clone(), startup.clock.clone(), addresses)?;
        let (stop, stopped) = oneshot::channel();
        let mut running =
            gateway::serve_tls(config, addr, tls, api.clone(), &token, stopped).await?;
        tracing::info!(addr = %running.addr(), "the API answers with TLS");
        tasks.spawn("the API for other machines", async move {
            running.ended().await;
            drop(stop);
            Ok(())
        });
    }
    let (stop, stopped) = oneshot::channel();
    let running = gateway::serve(config.clone(), api, &token, stopped).await?;
    data.set_api(running.addr(), &token)?;
    Ok((running, stop))
}

/// The saved token of the API, or a new one if that is missing or damaged.
fn token_or_new(data: &DataDir) -> anyhow::Result<String> {
    let is_intact = |token: &str| {
        token.len() >= MIN_TOKEN_BYTES && token.bytes().all(|byte| byte.is_ascii_graphic())
    };
    match data.token() {
        Ok(Some(token)) if is_intact(&token) => return Ok(token.to_string()),
        Ok(None) => {}
        Ok(Some(_)) | Err(data::Error::Malformed { .. }) => {
            tracing::warn!("api.token is damaged; the node replaces it with a new token");
        }
        Err(error) => return Err(error.into()),
    }
    let mut secret = [0; 32];
    getrandom::fill(&mut secret).context("no randomness")?;
    Ok(identity::Digest(secret).to_string())
}
