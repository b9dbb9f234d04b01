//! The service `Node`.

use crate::{
    fields::timestamp,
    pb::{self, node_server::Node},
    session::{RpcResult, Session},
};
use api::request::list::GetStatus;
use tonic::{Request, Response};

#[tonic::async_trait]
impl Node for Session {
    async fn get_status(&self, _: Request<pb::GetStatusRequest>) -> RpcResult<pb::NodeStatus> {
        let status = self.call(GetStatus {}).await?;
        Ok(Response::new(pb::NodeStatus {
            blocks_behind: status.blocks_behind(),
            ledger_stalled: status.ledger_is_stalled(),
            node: status.node.to_string(),
            owner: status.owner.to_string(),
            network: status.network.to_string(),
            network_name: status.network_name,
            version: status.version,
            addresses: status.addresses,
            validator: status.validator,
            admitted: status.admitted,
            validators: status.validators,
            peers: status.peers,
            parties: status.parties,
            height: status.height.0,
            head_time: Some(timestamp(status.head_time)),
            clock: Some(timestamp(status.clock)),
            uptime_ms: status.uptime_ms.unwrap_or_default(),
            fingerprint: status.fingerprint.to_string(),
        }))
    }
}
