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
            Any::OrderJob(_) | Any::ListResults(_) | Any::AddTasks(_) | Any::CloseJob(_) => {
                unsupported()
            }
            // Like a node of a version without flows. Tests with real nodes cover flows.
            Any::StartFlow(_)
            | Any::ListFlows(_)
            | Any::GetFlow(_)
            | Any::ChangeFlow(_)
            | Any::RemoveFlow(_)
            | Any::AppendLines(_)
            | Any::ReadStream(_)
            | Any::TraceLine(_)
            | Any::CompareTrial(_)
            | Any::ListFlowOrders(_) => unsupported(),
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
            Any::ListNodes(ListNodes {}) => ListNodes::reply(self.nodes()),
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
            // Tests with real nodes cover these.
            Any::ListRecoveries(_)
            | Any::ProposeRecovery(_)
            | Any::AgreeToRecovery(_)
            | Any::GetOwnerKeys(_)
            | Any::OrderCommand(_)
            | Any::ListCommands(_)
            | Any::GetCommand(_)
            | Any::ChangeCommand(_)
            | Any::ListDevices(_)
            | Any::AddEdgeDevices(_)
            | Any::RemoveEdgeDevice(_)
            | Any::CheckGrants(_)
            | Any::RevokeGrant(_)
            | Any::SetName(_)
            | Any::CheckName(_)
            | Any::RemoveName(_)
            | Any::GetName(_)
            | Any::SearchNames(_)
            | Any::GetCatalog(_)
            | Any::SyncCatalog(_)
            | Any::ListRecords(_)
            | Any::MergeRecord(_)
            | Any::AddSigner(_)
            | Any::RemoveSigner(_)
            | Any::Attest(_)
            | Any::RunService(_)
            | Any::ListServices(_)
            | Any::GetService(_)
            | Any::ChangeService(_)
            | Any::RemoveService(_)
            | Any::GetServiceLog(_)
            | Any::GetBoxes(_)
            | Any::RepeatJob(_)
            | Any::ListBlocks(_)
            | Any::ListCompilations(_)
            | Any::GetRights(_)
            | Any::ListProtected(_)
            | Any::GrantReading(_)
            | Any::GetSimulation(_)
            | Any::SetFaults(_)
            | Any::ChangeKey(_) => {
                let error =
                    api::ApiError::new(api::Code::NotFound, "this polity has no such request");
                Box::pin(async { Err(error) })
            }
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
        }
    }
}
