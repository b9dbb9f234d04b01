//! Answers the requests of the list with what the fake polity holds.

use super::FakePolity;
use api::{
    Reply,
    request::{
        AnyAnswer, AnyRequest, Caller, Request, RequestHandler,
        list::{
            CancelJob, ChangeCluster, ElectValidators, EndorseOwner, FindResults, GetBlock,
            GetBlocks, GetCluster, GetEvidence, GetFinalBlock, GetHead, GetJob, GetMetrics,
            GetReceipt, GetStatus, GetStoreStats, GetTx, GetValidators, HasBlocks, Invite,
            ListDisputes, ListEvidence, ListJobs, ListNodes, ListPins, ListSanctions, LocateObject,
            PauseJob, RemoveNode, RemovePin, ResumeJob,
        },
        unsupported,
    },
};
use protocol::ValidatorChange;

impl RequestHandler for FakePolity {
    fn answer(&self, _: Caller, request: AnyRequest) -> Reply<'_, AnyAnswer> {
        use AnyRequest as Any;
        match request {
            Any::ListJobs(ListJobs {}) => ListJobs::reply(self.jobs()),
            Any::GetJob(GetJob { job, from }) => GetJob::reply(self.job(job, from)),
            Any::CancelJob(CancelJob { job }) => CancelJob::reply(self.cancel(job)),
            Any::PauseJob(PauseJob { job }) => PauseJob::reply(self.pause(job, true)),
            Any::ResumeJob(ResumeJob { job }) => ResumeJob::reply(self.pause(job, false)),
            Any::GetReceipt(GetReceipt { job }) => GetReceipt::reply(self.receipt(job)),
            Any::GetBlock(GetBlock { cid }) => GetBlock::reply(self.blob(cid)),
            Any::GetBlocks(GetBlocks { cids }) => GetBlocks::reply(self.blobs(cids)),
            Any::HasBlocks(HasBlocks { cids }) => HasBlocks::reply(self.has(cids)),
            Any::FindResults(FindResults { keys }) => FindResults::reply(self.known(keys)),
            Any::GetStatus(GetStatus {}) => GetStatus::reply(self.status()),
            Any::GetMetrics(GetMetrics {}) => GetMetrics::reply(self.metrics()),
            Any::ListNodes(_) => ListNodes::reply(self.nodes()),
            Any::GetHead(GetHead {}) => GetHead::reply(self.head()),
            Any::GetFinalBlock(GetFinalBlock { height }) => {
                GetFinalBlock::reply(self.block(height))
            }
            Any::GetTx(GetTx { digest }) => GetTx::reply(self.tx(digest)),
            Any::ListDisputes(ListDisputes {}) => ListDisputes::reply(self.disputes()),
            Any::ListSanctions(ListSanctions {}) => ListSanctions::reply(self.sanctions()),
            Any::ListEvidence(ListEvidence {}) => ListEvidence::reply(self.evidence()),
            Any::GetEvidence(GetEvidence { id }) => GetEvidence::reply(self.evidence_file(id)),
            Any::EndorseOwner(EndorseOwner { owner }) => EndorseOwner::reply(self.endorse(owner)),
            Any::RemoveNode(RemoveNode { node }) => RemoveNode::reply(self.remove_node(node)),
            Any::GetValidators(GetValidators {}) => GetValidators::reply(self.validators()),
            Any::ElectValidators(ElectValidators { add, remove }) => {
                ElectValidators::reply(self.elect(ValidatorChange { add, remove }))
            }
            Any::Invite(Invite { kind, lifetime_ms }) => {
                Invite::reply(self.invite(kind, lifetime_ms))
            }
            Any::ListPins(ListPins { label, after_label, after_root }) => {
                ListPins::reply(self.pins(label, after_label.zip(after_root)))
            }
            Any::RemovePin(RemovePin { root, label }) => RemovePin::reply(self.unpin(label, root)),
            Any::GetStoreStats(GetStoreStats {}) => GetStoreStats::reply(self.store_stats()),
            Any::LocateObject(LocateObject { object }) => LocateObject::reply(self.locate(object)),
            Any::GetCluster(GetCluster { current: false }) => GetCluster::reply(self.cluster()),
            Any::GetCluster(GetCluster { current: true }) => {
                GetCluster::reply(self.cluster_current())
            }
            Any::ChangeCluster(ChangeCluster { change }) => {
                ChangeCluster::reply(self.manage(change))
            }
            // Like a node of an earlier version. Tests with real nodes cover the other requests.
            _ => unsupported(),
        }
    }
}
