//! Starts the listeners of the API.

use crate::{certificates, startup::StartupContext, task_set::TaskSet};
use anyhow::Context;
use api::NodeApi;
use network::Network;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Starts the listener on loopback, which this returns, and the one with TLS if there is to be one.
pub(super) async fn start(
    startup: &StartupContext,
    api: Arc<dyn NodeApi>,
    network: &Network,
    tasks: &mut TaskSet,
) -> anyhow::Result<(gateway::ServerHandle, oneshot::Sender<()>)> {
    let data = &startup.options.data;
    let config = &startup.config.gateway;
    let token = match data.token()? {
        Some(token) => token.to_string(),
        None => {
            let mut secret = [0; 32];
            getrandom::fill(&mut secret).context("no randomness")?;
            identity::Digest(secret).to_string()
        }
    };
    if let Some(tls) = config.tls.clone() {
        let (addr, network) = (tls.addr, network.clone());
        let addresses = Box::new(move || ip_addresses(&network));
        let tls = certificates::server_config(tls, data.clone(), startup.clock.clone(), addresses)?;
        let (stop, stopped) = oneshot::channel();
        let mut running =
            gateway::serve_tls(config, (addr, tls), api.clone(), &token, stopped).await?;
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

/// The IP addresses at which other nodes reach this one, without those of its relays.
pub(super) fn ip_addresses(network: &Network) -> Vec<String> {
    let all = network.addresses().into_iter().map(|address| address.to_string());
    let direct = all.filter(|text| text.starts_with("/ip") && !text.contains("/p2p-circuit"));
    direct.filter_map(|text| text.split('/').nth(2).map(String::from)).collect()
}
