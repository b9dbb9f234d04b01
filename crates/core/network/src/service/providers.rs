//! Handles provider records: requests from the handle, and the results of searches.

use super::driver::Driver;
use crate::{
    address::{plausible_addresses, public_key},
    providers::{self, ProviderRequest},
};
use concurrency::lock;
use libp2p::{
    Multiaddr, PeerId,
    kad::{self, GetProvidersOk, InboundRequest, ProviderRecord, QueryResult},
    swarm::dial_opts::{DialOpts, PeerCondition},
};
use protocol::port::ProvideError;
use std::time::{Duration, Instant};

impl Driver {
    /// Handles a request from the handle.
    pub(super) fn on_provider_request(&mut self, ask: ProviderRequest) {
        let limit = self.shared.config.providers.max_provided;
        let kad = self.swarm.behaviour_mut().providers.as_mut();
        match (ask, kad) {
            (ProviderRequest::Provide(cid, reply), Some(kad)) => {
                let key = providers::key(&cid);
                let has_room = self.provided.len() < limit || self.provided.contains(&key);
                let provided = has_room && kad.start_providing(key.clone()).is_ok();
                if provided {
                    self.provided.insert(key);
                }
                // The caller may have stopped waiting. The object is announced all the same.
                let result = if provided { Ok(()) } else { Err(ProvideError::Full { limit }) };
                let _left = reply.send(result);
            }
            (ProviderRequest::Provide(_, reply), None) => {
                let _left = reply.send(Err(ProvideError::Off));
            }
            (ProviderRequest::Withdraw(cid), Some(kad)) => {
                let key = providers::key(&cid);
                kad.stop_providing(&key);
                self.provided.remove(&key);
            }
            (ProviderRequest::Find(cid, reply), Some(kad)) if self.searches.has_room() => {
                let id = kad.get_providers(providers::key(&cid));
                let timeout = Duration::from_millis(self.shared.config.providers.search_ms);
                self.searches.begin(id, Instant::now() + timeout, reply);
            }
            // Dropping the request also drops its reply channel, so the caller gets an empty
            // result.
            (ProviderRequest::Find(..) | ProviderRequest::Withdraw(_), _) => {}
        }
    }

    /// Ends the searches whose time is over.
    pub(super) fn end_searches(&mut self, now: Instant) {
        let Some(kad) = self.swarm.behaviour_mut().providers.as_mut() else { return };
        for id in self.searches.expired(now) {
            if let Some(mut query) = kad.query_mut(&id) {
                query.finish();
            }
            self.searches.end(&id);
        }
    }

    /// Answers questions about the table only while others can reach this node.
    pub(super) fn update_dht_mode(&mut self) {
        let external: Vec<_> = self.swarm.external_addresses().collect();
        let mode = providers::mode(self.shared.config.providers.table, &external);
        if let Some(kad) = self.swarm.behaviour_mut().providers.as_mut() {
            kad.set_mode(Some(mode));
        }
    }

    pub(super) fn on_dht_event(&mut self, event: kad::Event) {
        let (id, result, step) = match event {
            kad::Event::OutboundQueryProgressed { id, result, step, .. } => (id, result, step),
            kad::Event::InboundRequest {
                request: InboundRequest::AddProvider { record: Some(record) },
            } => return self.keep_record(record),
            _ => return,
        };
        match result {
            QueryResult::GetProviders(Ok(GetProvidersOk::FoundProviders { providers, .. })) => {
                self.searches.found(&id, providers.iter().filter_map(public_key));
                providers.into_iter().for_each(|peer| self.dial_provider(peer));
            }
            QueryResult::StartProviding(Err(error)) => {
                tracing::debug!(%error, "an object could not be announced; it is tried again");
            }
            QueryResult::GetProviders(_) => {}
            other => tracing::trace!(?other, "the table"),
        }
        if step.last {
            self.searches.end(&id);
        }
    }

    /// Keeps a provider record of another node, if there is room. Others find the provider here while
    /// it cannot be asked itself.
    fn keep_record(&mut self, record: ProviderRecord) {
        let Some(kad) = self.swarm.behaviour_mut().providers.as_mut() else { return };
        let (limit, now) = (self.shared.config.providers.max_records, Instant::now());
        if let Err(error) = self.foreign_keys.store(kad.store_mut(), record, limit, now) {
            tracing::debug!(%error, "no room for the provider record of another node");
        }
    }

    /// Connects to a provider that was found. libp2p knows its address only while the search is
    /// running.
    fn dial_provider(&mut self, id: PeerId) {
        let Some(peer) = public_key(&id) else { return };
        if peer == self.shared.me || self.links.has_link(&id) {
            return;
        }
        let dial =
            DialOpts::peer_id(id).condition(PeerCondition::DisconnectedAndNotDialing).build();
        match self.swarm.dial(dial) {
            Ok(()) => lock(&self.shared.guests).dialling(peer),
            Err(error) => {
                tracing::debug!(%peer, %error, "a provider that was found cannot be dialled")
            }
        }
    }

    /// Adds the addresses of a peer that takes part in the hash table.
    pub(super) fn add_to_dht(
        &mut self,
        id: PeerId,
        protocols: &[libp2p::StreamProtocol],
        listen: Vec<Multiaddr>,
        loopback: bool,
    ) {
        let Some(kad) = self.swarm.behaviour_mut().providers.as_mut() else { return };
        if kad.protocol_names().iter().any(|own| protocols.contains(own)) {
            let table = self.shared.config.providers.table;
            for address in plausible_addresses(listen, loopback) {
                if providers::belongs_in(table, &address) {
                    kad.add_address(&id, address);
                }
            }
        }
    }
}

#[cfg(test)]
#[path = "tests/providers.rs"]
mod tests;
