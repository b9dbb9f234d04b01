//! Leads each request of the list to the function that answers it.

use super::ApiService;
use crate::home::blob_error;
use api::{
    CommandChange, Reply,
    request::{
        AnyAnswer, AnyRequest, Caller, Request, RequestHandler,
        list::{
            AddEdgeDevices, AddSigner, AddTasks, AgreeToRecovery, AppendLines, Attest, CancelJob,
            ChangeCluster, ChangeCommand, ChangeFlow, ChangeKey, ChangeService, CheckGrants,
            CheckName, CloseJob, CompareTrial, ElectValidators, EndorseOwner, FindResults,
            GetBlock, GetBlocks, GetBoxes, GetCatalog, GetCluster, GetCommand, GetEvidence,
            GetFinalBlock, GetFlow, GetHead, GetJob, GetMetrics, GetName, GetOwnerKeys, GetReceipt,
            GetRights, GetService, GetServiceLog, GetSimulation, GetStatus, GetStoreStats, GetTx,
            GetValidators, GrantReading, HasBlocks, Invite, ListBlocks, ListCommands,
            ListCompilations, ListDevices, ListDisputes, ListEvidence, ListFlowOrders, ListFlows,
            ListJobs, ListNodes, ListPins, ListProtected, ListRecords, ListRecoveries, ListResults,
            ListSanctions, ListServices, LocateObject, MergeRecord, OrderCommand, OrderJob,
            PauseJob, ProposeRecovery, ReadStream, RemoveEdgeDevice, RemoveFlow, RemoveName,
            RemoveNode, RemovePin, RemoveService, RemoveSigner, RepeatJob, ResumeJob, RevokeGrant,
            RunService, SearchNames, SetFaults, SetName, StartFlow, SyncCatalog, TraceLine,
        },
    },
};
use protocol::{ValidatorChange, port::Blobs};

impl RequestHandler for ApiService {
    /// Every request of `api::request::list` has its arm here.
    fn answer(&self, caller: Caller, request: AnyRequest) -> Reply<'_, AnyAnswer> {
        use AnyRequest as Any;
        match request {
            Any::RunService(RunService { service, order }) => {
                RunService::reply(self.run_service(service, *order))
            }
            Any::ListServices(ListServices {}) => ListServices::reply(self.services.list()),
            Any::GetService(GetService { service }) => {
                GetService::reply(async move { self.services.describe(&service).await })
            }
            Any::ChangeService(ChangeService { service, change }) => {
                ChangeService::reply(self.change_service(service, change))
            }
            Any::RemoveService(RemoveService { service }) => {
                RemoveService::reply(self.services.remove(self, service))
            }
            Any::GetServiceLog(request) => GetServiceLog::reply(self.services.log(request)),
            Any::GetBoxes(GetBoxes {}) => GetBoxes::reply(self.services.box_support()),
            Any::ListBlocks(ListBlocks { below }) => ListBlocks::reply(self.list_blocks(below)),
            Any::ListCompilations(ListCompilations { job }) => {
                ListCompilations::reply(async move { Ok(self.list_compilations(job).await) })
            }
            Any::GetRights(GetRights {}) => {
                GetRights::reply(async move { Ok(api::Rights::of(&caller)) })
            }
            Any::GrantReading(GrantReading {}) => {
                GrantReading::reply(async { self.grant_reading() })
            }
            Any::GetSimulation(GetSimulation {}) => GetSimulation::reply(async { Ok(None) }),
            Any::SetFaults(_) => SetFaults::reply(async {
                Err(api::ApiError::new(api::Code::NotFound, "this network is not simulated"))
            }),
            Any::RepeatJob(RepeatJob { job }) => RepeatJob::reply(self.repeat_job(job)),
            Any::ListJobs(ListJobs {}) => ListJobs::reply(self.list_jobs()),
            Any::OrderJob(OrderJob { order }) => OrderJob::reply(self.order_job(order)),
            Any::AddTasks(request) => AddTasks::reply(self.add_tasks(request)),
            Any::CloseJob(CloseJob { job }) => CloseJob::reply(self.close_job(job)),
            Any::ListResults(ListResults { job, from }) => {
                ListResults::reply(self.list_results(job, from))
            }
            Any::GetJob(GetJob { job, from }) => GetJob::reply(self.job_detail(job, from)),
            Any::CancelJob(CancelJob { job }) if self.fleet.knows(&job) => {
                CancelJob::reply(self.change_command(caller, job, CommandChange::Cancel))
            }
            Any::PauseJob(PauseJob { job }) if self.fleet.knows(&job) => {
                PauseJob::reply(self.change_command(caller, job, CommandChange::Pause))
            }
            Any::ResumeJob(ResumeJob { job }) if self.fleet.knows(&job) => {
                ResumeJob::reply(self.change_command(caller, job, CommandChange::Resume))
            }
            Any::GetReceipt(GetReceipt { job }) if self.fleet.knows(&job) => {
                GetReceipt::reply(async move { self.fleet.receipt(&job).await })
            }
            Any::CancelJob(CancelJob { job }) => {
                CancelJob::reply(self.change_job(job, work::Input::Cancel { job }))
            }
            Any::PauseJob(PauseJob { job }) => {
                PauseJob::reply(self.change_job(job, work::Input::Pause { job }))
            }
            Any::ResumeJob(ResumeJob { job }) => {
                ResumeJob::reply(self.change_job(job, work::Input::Resume { job }))
            }
            Any::GetReceipt(GetReceipt { job }) => GetReceipt::reply(self.receipt_of(job)),
            Any::GetBlock(GetBlock { cid }) => GetBlock::reply(self.fetch_block(cid)),
            Any::GetBlocks(GetBlocks { cids }) => GetBlocks::reply(self.fetch_blocks(cids)),
            Any::HasBlocks(HasBlocks { cids }) => {
                HasBlocks::reply(async { self.home.store.has(cids).await.map_err(blob_error) })
            }
            Any::FindResults(FindResults { keys }) => {
                FindResults::reply(async move { self.home.find_results(&keys).await })
            }
            Any::GetStatus(GetStatus {}) => GetStatus::reply(async {
                // This reads the local state, because a node has a status also while its cluster
                // has no leader.
                let (totals, _) = self.home.cluster.read_local(work::Work::totals);
                Ok(self.current_status(totals))
            }),
            Any::GetMetrics(GetMetrics {}) => {
                GetMetrics::reply(async { Ok(self.render_metrics().await) })
            }
            Any::ListNodes(ListNodes {}) => ListNodes::reply(async { Ok(self.list_nodes()) }),
            Any::GetHead(GetHead {}) => {
                GetHead::reply(async { Ok(self.home.chain.ledger().tip().clone()) })
            }
            Any::GetFinalBlock(GetFinalBlock { height }) => {
                GetFinalBlock::reply(self.final_block(height))
            }
            Any::GetTx(GetTx { digest }) => GetTx::reply(self.find_tx(digest)),
            Any::ListDisputes(ListDisputes {}) => {
                ListDisputes::reply(async { Ok(self.list_disputes()) })
            }
            Any::ListSanctions(ListSanctions {}) => {
                ListSanctions::reply(async { Ok(self.list_sanctions()) })
            }
            Any::ListEvidence(ListEvidence {}) => {
                ListEvidence::reply(async { Ok(self.list_evidence()) })
            }
            Any::GetEvidence(GetEvidence { id }) => GetEvidence::reply(self.build_evidence(id)),
            Any::RemoveNode(RemoveNode { node }) => RemoveNode::reply(self.remove_node(node)),
            Any::GetValidators(GetValidators {}) => {
                GetValidators::reply(async { Ok(self.list_validators()) })
            }
            Any::ElectValidators(ElectValidators { add, remove }) => {
                let change = ValidatorChange { add, remove };
                ElectValidators::reply(self.vote_for_validators(change))
            }
            Any::ListRecoveries(ListRecoveries {}) => ListRecoveries::reply(self.list_recoveries()),
            Any::ProposeRecovery(ProposeRecovery { validators, dry_run }) => {
                ProposeRecovery::reply(self.propose_recovery(validators, dry_run))
            }
            Any::AgreeToRecovery(AgreeToRecovery { id }) => {
                AgreeToRecovery::reply(self.agree_to_recovery(id))
            }
            Any::GetOwnerKeys(GetOwnerKeys { key }) => {
                GetOwnerKeys::reply(async move { self.find_owner_keys(key) })
            }
            Any::ChangeKey(ChangeKey { change }) => ChangeKey::reply(self.change_key(change)),
            Any::EndorseOwner(EndorseOwner { owner }) => {
                EndorseOwner::reply(self.endorse_owner(owner))
            }
            Any::Invite(Invite { kind, lifetime_ms }) => {
                Invite::reply(async move { self.create_invitation(kind, lifetime_ms) })
            }
            Any::ListPins(request) => ListPins::reply(self.list_pins(request)),
            Any::RemovePin(RemovePin { root, label }) => {
                RemovePin::reply(self.remove_pin(root, label))
            }
            Any::GetStoreStats(GetStoreStats {}) => GetStoreStats::reply(self.store_statistics()),
            Any::ListProtected(ListProtected { after }) => {
                ListProtected::reply(async move { Ok(self.list_protected(after)) })
            }
            Any::LocateObject(LocateObject { object }) => {
                LocateObject::reply(self.locate_object(object))
            }
            Any::GetCluster(GetCluster { current }) => {
                GetCluster::reply(self.describe_cluster(current))
            }
            Any::ChangeCluster(ChangeCluster { change }) => {
                ChangeCluster::reply(self.apply_change(change))
            }
            Any::StartFlow(StartFlow { flow, spec }) => {
                StartFlow::reply(self.start_flow(flow, *spec))
            }
            Any::ListFlows(ListFlows {}) => ListFlows::reply(self.flows.list()),
            Any::GetFlow(GetFlow { flow }) => {
                GetFlow::reply(async move { self.flows.find(&flow).await?.describe() })
            }
            Any::ChangeFlow(ChangeFlow { flow, change }) => {
                ChangeFlow::reply(self.change_flow(flow, change))
            }
            Any::RemoveFlow(RemoveFlow { flow }) => {
                RemoveFlow::reply(async move { self.flows.find(&flow).await?.remove().await })
            }
            Any::AppendLines(request) => AppendLines::reply(async {
                self.flows.find(&request.flow).await?.append_lines(request).await
            }),
            Any::ReadStream(request) => ReadStream::reply(async {
                self.flows.find(&request.flow).await?.read_page(request).await
            }),
            Any::TraceLine(request) => TraceLine::reply(async {
                self.flows.find(&request.flow).await?.trace(request).await
            }),
            Any::CompareTrial(CompareTrial { flow, stage }) => CompareTrial::reply(async move {
                self.flows.find(&flow).await?.compare_trial(&stage).await
            }),
            Any::ListFlowOrders(ListFlowOrders { flow }) => {
                ListFlowOrders::reply(async move { self.flows.find(&flow).await?.orders() })
            }
            Any::OrderCommand(OrderCommand { order, dry_run }) => {
                OrderCommand::reply(self.order_command(*order, dry_run))
            }
            Any::ListCommands(ListCommands { all }) => {
                ListCommands::reply(async move { Ok(self.list_commands(caller, all)) })
            }
            Any::GetCommand(request) => GetCommand::reply(self.describe_command(request)),
            Any::ChangeCommand(ChangeCommand { job, change }) => {
                ChangeCommand::reply(self.change_command(caller, job, change))
            }
            Any::ListDevices(ListDevices {}) => {
                ListDevices::reply(async { Ok(self.list_devices()) })
            }
            Any::AddEdgeDevices(AddEdgeDevices { devices, labels }) => {
                AddEdgeDevices::reply(self.add_edge_devices(devices, labels))
            }
            Any::RemoveEdgeDevice(RemoveEdgeDevice { device }) => {
                RemoveEdgeDevice::reply(self.remove_edge_device(device))
            }
            Any::CheckGrants(CheckGrants { chains }) => {
                CheckGrants::reply(async move { Ok(self.check_grants(&chains)) })
            }
            Any::RevokeGrant(RevokeGrant { revocation }) => {
                RevokeGrant::reply(self.revoke_grant(revocation))
            }
            Any::SetName(request) => SetName::reply(self.set_name(caller, request)),
            Any::RemoveName(RemoveName { name }) => {
                RemoveName::reply(self.remove_name(caller, name))
            }
            Any::CheckName(CheckName { name }) => CheckName::reply(self.check_name(caller, name)),
            Any::GetName(request) => GetName::reply(async move { self.find_name(&request) }),
            Any::SearchNames(request) => SearchNames::reply(async { self.search_names(request) }),
            Any::GetCatalog(GetCatalog {}) => {
                GetCatalog::reply(async { Ok(self.catalog.status()) })
            }
            Any::SyncCatalog(SyncCatalog {}) => SyncCatalog::reply(async {
                self.catalog.reconcile_with_all().await;
                Ok(self.catalog.status())
            }),
            Any::ListRecords(request) => {
                ListRecords::reply(async move { self.list_records(request) })
            }
            Any::MergeRecord(MergeRecord { record }) => {
                MergeRecord::reply(self.merge_record(record))
            }
            Any::AddSigner(request) => AddSigner::reply(self.add_signer(request)),
            Any::RemoveSigner(RemoveSigner { name }) => {
                RemoveSigner::reply(self.remove_signer(name))
            }
            Any::Attest(request) => Attest::reply(self.attest(caller, request)),
        }
    }
}
