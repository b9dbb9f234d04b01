//! The validators of the fake polity. Its first node has already heard the vote of the second one.

use super::FakePolity;
use api::{ApiError, Code, Reply, ValidatorInfo, ValidatorProposal, ValidatorsInfo};
use futures::{FutureExt, future};
use identity::{Digest, PublicKey};
use protocol::{Certificate, ValidatorChange};

impl FakePolity {
    pub(crate) fn validators(&self) -> Reply<'_, ValidatorsInfo> {
        let founders = self.genesis.founders.iter();
        let info = founders.map(|founder| ValidatorInfo {
            node: founder.payload.node,
            owner: Some(founder.by),
            owner_name: founder.payload.name.clone(),
            connected: true,
        });
        let validators: Vec<_> = info.collect();
        let proposal = |change: &ValidatorChange| ValidatorProposal {
            id: change.id(self.genesis.network(), 0),
            change: change.clone(),
            approved_by: vec![self.nodes[1].public(), self.nodes[0].public()],
        };
        let info = ValidatorsInfo {
            epoch: 0,
            quorum: Certificate::quorum(validators.len()) as u32,
            proposals: self.state.lock().unwrap().change.iter().map(proposal).collect(),
            expulsions: Vec::new(),
            next: None,
            recoveries: Vec::new(),
            validators,
        };
        future::ready(Ok(info)).boxed()
    }

    /// Refuses, because all nodes are validators.
    pub(super) fn remove_node(&self, node: PublicKey) -> Reply<'_, ()> {
        let message = format!("{node} is a validator");
        future::ready(Err(ApiError::new(Code::Refused, message))).boxed()
    }

    pub(super) fn elect(&self, change: ValidatorChange) -> Reply<'_, Digest> {
        let id = change.id(self.genesis.network(), 0);
        self.state.lock().unwrap().change = Some(change);
        future::ready(Ok(id)).boxed()
    }
}
