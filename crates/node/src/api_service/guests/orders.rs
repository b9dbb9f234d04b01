//! Checks the orders of a guest, which this node's owner signs and pays for.

use super::{GuestView, at_limit};
use api::{
    AddedTasks, ApiError, JobOrder, OrderedJob, ProgramName, Submission, TaskOrder, blobs_of,
    request::{call, list::AddTasks},
};
use concurrency::lock;
use identity::Signed;
use ledger::Quota;
use node_core::errors::refused;
use objects::Cid;
use protocol::{Job, JobId, Kind, TaskTable};

impl GuestView {
    /// The checks of files come first, because later errors would show which files the node has.
    pub(super) async fn order(&self, mut order: JobOrder) -> Result<OrderedJob, ApiError> {
        check_kind(if order.upload.is_some() { Kind::Private } else { order.kind })?;
        let mut files = files_of(&order.inputs, order.tasks.as_deref().unwrap_or_default());
        if let ProgramName::Cid(program) = order.program {
            files.push(program);
        }
        self.check_files(files).await?;
        // An equal key must not lead to the job of somebody else.
        order.idempotency_key =
            order.idempotency_key.map(|key| format!("{}/{key}", self.guest.holder));
        self.service().order_job(order, Some(self)).await
    }

    /// Replaces the signature of an order. The id of the job stays, so the guest can verify that the
    /// receipt is for what it asked.
    pub(super) async fn sign_and_admit(&self, submission: Submission) -> Result<JobId, ApiError> {
        let (service, job) = (self.service(), submission.order.payload.clone());
        let (_, key) = service.context.owner_key()?;
        if work::is_keyed_nonce(&job.nonce) {
            return Err(refused("the nonce of this order is not random"));
        }
        if job.is_for_witness() {
            return Err(refused("a guest cannot ask for witnesses").next("ask a member to do it"));
        }
        self.check_order(&job, &submission.after).await?;
        self.store_blocks(submission.blobs).await?;
        self.check_files(vec![job.program, job.table]).await?;
        let table = TaskTable::decode(&service.fetch_block(job.table).await?).map_err(refused)?;
        if table.common().cover.is_some() {
            return Err(refused("a guest cannot order the steps of a flow"));
        }
        self.check_files(table.roots().into_iter().collect()).await?;
        let order = Signed::new(job, service.home().chain.network(), &key);
        let submission = Submission { order, blobs: blobs_of(Vec::new()), ..submission };
        service.admit_and_log(submission, Some(self)).await
    }

    /// Admits an order whose files belong to the guest.
    pub(in crate::api_service) async fn admit(
        &self,
        submission: Submission,
    ) -> Result<JobId, ApiError> {
        let home = self.service().home();
        // The table that the node has built counts as an upload.
        self.store_blocks(submission.blobs).await?;
        let submission = Submission { blobs: blobs_of(Vec::new()), ..submission };
        let _charging = self.state.charging.lock().await;
        self.check_order(&submission.order.payload, &submission.after).await?;
        self.charge_ledger_quota(1, submission.order.payload.tasks.into())?;
        let job = home.admit_for(submission, Some(self.guest.clone())).await?;
        tracing::info!(%job, guest = %self.guest.holder, "a guest has ordered a job");
        Ok(job)
    }

    async fn check_order(&self, job: &Job, after: &[JobId]) -> Result<(), ApiError> {
        check_kind(job.kind)?;
        client::run::check_guest_terms(&job.terms)?;
        let max_ms = self.service().guests.max_task_ms;
        if job.limits.wall_ms > max_ms {
            let max = client::text::duration_arg(std::time::Duration::from_millis(max_ms));
            return Err(refused("this node does not give a guest's task so much time")
                .next(format!("the maximum is: --time {max}")));
        }
        // The home refuses a longer list before it looks at any job.
        for other in after.iter().take(protocol::limits::AFTER) {
            self.check_job(*other).await?;
        }
        let now = self.service().home().clock.now();
        let checked = self.read(|work| {
            work.guests().check_task(&self.guest, job, now)?;
            work.check_guest_room(&self.guest, 1, job.tasks.into())
        });
        checked.await?.map_err(at_limit)
    }

    pub(super) async fn add_tasks(&self, request: AddTasks) -> Result<AddedTasks, ApiError> {
        self.check_job(request.job).await?;
        self.check_files(files_of(&request.inputs, &request.tasks)).await?;
        let _charging = self.state.charging.lock().await;
        let checked = self.read(|work| {
            let payer = work.guests().of_job(&request.job).unwrap_or(&self.guest);
            work.check_guest_room(payer, 0, request.tasks.len() as u64)
        });
        checked.await?.map_err(at_limit)?;
        self.charge_ledger_quota(0, request.tasks.len() as u64)?;
        call(&self.router, request).await
    }

    fn charge_ledger_quota(&self, jobs: u64, tasks: u64) -> Result<(), ApiError> {
        let home = self.service().home();
        let ledger = home.chain.ledger();
        let owner = ledger.roster().owner_of(&self.service().me()).ok_or_else(|| {
            refused("this node is not a member of the network").next("ask the owner of the node")
        })?;
        let left_bytes = ledger.quota_left(&owner, &owner, Quota::JobBytes);
        lock(&self.state.daily_orders).charge(jobs, tasks, left_bytes, home.clock.now())
    }
}

fn check_kind(kind: Kind) -> Result<(), ApiError> {
    if matches!(kind, Kind::Sweep | Kind::Standing) {
        return Ok(());
    }
    Err(refused("a guest cannot order private jobs, Linux tasks, boxes, services or commands")
        .next("run a script or a WebAssembly program, without --private"))
}

fn files_of(shared: &[(String, Cid)], tasks: &[TaskOrder]) -> Vec<Cid> {
    let inputs = shared.iter().chain(tasks.iter().flat_map(|task| &task.inputs));
    inputs.map(|(_, cid)| *cid).chain(tasks.iter().filter_map(|task| task.stdin)).collect()
}
