//! Buys licences from other owners, and connects to their services.

use super::{
    peers::{Reply, Request},
    sale::{Sale, bill_of, check_credit},
};
use crate::Services;
use api::{ApiError, Code, LicenceInfo, LicenceRequest};
use concurrency::blocking;
use identity::{Digest, PublicKey, Signed, canonical};
use node_core::errors::{internal, refused};
use protocol::{
    accounts::Entry,
    fleet::{Grant, HolderProof, Labels},
    port::Stream,
    service::{LicenceOrder, check_name},
};
use std::collections::BTreeSet;

impl Services {
    pub(crate) async fn buy(
        &self,
        service: String,
        request: LicenceRequest,
    ) -> Result<LicenceInfo, ApiError> {
        check_name(&service).map_err(refused)?;
        let _alone = self.licences.purchase.lock().await;
        // The order stays on disk until the seller has answered, so that no debt lacks its licence.
        let wanted =
            canonical::encode(&(&service, request.seller, &request.limits, request.minutes));
        let file = self.licence_file(Digest::plain(&wanted), "order");
        let is_open = |it: &LicenceOrder| {
            self.owner_of(&it.node).is_some() && it.grant().until > self.home().clock.now()
        };
        let order = match file.read().await?.filter(is_open) {
            Some(order) => order,
            None => self.draft_order(service, &request).await?,
        };
        let (amount, until) = (order.amount().map_err(refused)?, order.grant().until);
        let info = LicenceInfo { cost: order.cost.clone(), amount, until, grant: None };
        let Some(budget) = request.budget else { return Ok(info) };
        if amount > budget {
            return Err(refused(format!("the licence costs {amount}, and the budget is {budget}"))
                .next(format!("order less, or agree with: --budget {amount}")));
        }
        // Only the owner's key can use the licence.
        self.context.owner_key()?;
        file.write(canonical::encode(&order)).await?;
        match self.place_order(&order).await {
            Err(error) if !matches!(error.code, Code::Refused | Code::NotFound) => {
                Err(error.next("repeat the command: it completes this order, and you pay once"))
            }
            answered => {
                file.remove().await?;
                // A seller can refuse an order and still bill it.
                let advice = "the seller has your signed order; before you order again, see \
                              whether it has billed you: polity account list";
                let id = answered.map_err(|error| error.next(advice))?;
                Ok(LicenceInfo { grant: Some(id), ..info })
            }
        }
    }

    async fn draft_order(
        &self,
        service: String,
        request: &LicenceRequest,
    ) -> Result<LicenceOrder, ApiError> {
        let LicenceRequest { seller, limits, minutes, .. } = request.clone();
        let buyer = self.catalog.owner()?;
        if buyer == seller {
            return Err(refused("you need no licence for your own services")
                .next(format!("call it with: polity service call {service}")));
        }
        let question = Request::Offer { service: service.clone(), slot: limits.slot.clone() };
        let (node, reply, _) = self.ask_issuer(seller, &BTreeSet::new(), &question).await?;
        let Reply::Offer(offer) = reply else { return Err(wrong_answer(node)) };
        let (limits, time) = (offer.complete(limits), self.home().clock.now());
        let order =
            LicenceOrder { buyer, seller, node, service, limits, time, minutes, cost: offer.cost };
        let amount = order.amount().map_err(refused)?;
        // A quote, or an order above the budget, is not signed and so needs no credit.
        if request.budget.is_some_and(|budget| amount <= budget) {
            check_credit(offer.credit, amount)?;
        }
        Ok(order)
    }

    /// Returns the id of the licence.
    async fn place_order(&self, order: &LicenceOrder) -> Result<Digest, ApiError> {
        let (network, bill) = (self.home().chain.network(), bill_of(order)?);
        let debtor = bill.sign(network, &self.home().key);
        let request = Request::Order(Box::new(order.clone()), debtor);
        let (reply, _) = self.ask_issuer_node(order.node, &request).await?;
        let Reply::Sold(Sale { licence, creditor }) = reply else {
            return Err(wrong_answer(order.node));
        };
        let is_as_ordered = licence.check(network).is_ok()
            && self.home().chain.ledger().principal(&licence.root_key()) == order.seller
            && Grant { labels: Labels::new(), ..licence.last().payload.clone() } == order.grant()
            && creditor.by == order.node
            && bill.check_signature(creditor, network).is_ok();
        if !is_as_ordered {
            return Err(wrong_answer(order.node));
        }
        let id = licence.id();
        self.record_sale(Entry::Bill { bill, debtor, creditor }, licence).await.map(|()| id)
    }

    /// Connects to the service of a licence that this machine holds. `slot` may be empty.
    pub(crate) async fn connect_to_issuer(&self, id: &str, slot: &str) -> Result<Stream, ApiError> {
        let (data, id) = (self.context.data.clone(), id.parse::<Digest>().ok());
        let grants = blocking(move || data.grants()).await.map_err(internal)?.map_err(internal)?;
        let chain = grants.into_iter().find(|chain| Some(chain.id()) == id).ok_or_else(|| {
            ApiError::new(Code::NotFound, "this machine has no such licence")
                .next("list its licences with: polity grant list")
        })?;
        let issuer = self.context.check_grants(&chain).map_err(|refusal| {
            refused(refusal).next("get another licence from the service's owner")
        })?;
        let nodes = chain.last().payload.limits.nodes.clone();
        let proof = HolderProof { chain, issued: self.home().clock.now() };
        let proof = Signed::new(proof, self.home().chain.network(), &self.context.owner_key()?.1);
        let slot = (!slot.is_empty()).then(|| slot.into());
        match self
            .ask_issuer(issuer, &nodes, &Request::Connect { proof: Box::new(proof), slot })
            .await?
        {
            (_, Reply::Connected, stream) => Ok(stream),
            (node, ..) => Err(wrong_answer(node)),
        }
    }
}

fn wrong_answer(node: PublicKey) -> ApiError {
    ApiError::new(Code::Unavailable, format!("the node …{} gave an invalid answer", node.short()))
}
