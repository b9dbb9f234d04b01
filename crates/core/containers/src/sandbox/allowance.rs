//! Hands out the cores and the memory of one borrower's share, counts their use, and ends its boxes.

use super::{BoundedFetch, DiskShare, Share};
use crate::{
    RunningBox, UnpackedImage,
    cgroup::{Cgroup, OwnGroups},
    cores::Cores,
    helper::{BoxPlan, MAX_PROCESSES},
    ids::Ids,
    linux,
};
use concurrency::{blocking, lock};
use protocol::{NoResult, service::Resources};
use std::{
    collections::BTreeMap,
    io,
    net::Shutdown,
    os::unix::net::UnixStream,
    sync::{Arc, Mutex, Weak},
    time::{Duration, Instant},
};
use tokio::sync::{OnceCell, OwnedSemaphorePermit, watch};

/// The threads of the machine for each box, and for each core of a share. gVisor needs several for
/// each process of a task.
const HOST_THREADS: u64 = 6 * MAX_PROCESSES as u64;
/// When several tasks come this close to the share's memory, the node stops the largest. The kernel
/// could choose another one.
const MEMORY_MARGIN_BYTES: u64 = 256 << 20;

pub(crate) struct ShareTracker {
    pub(crate) cores: Arc<Cores>,
    pub(crate) disk: Arc<DiskShare>,
    pub(crate) fetch: BoundedFetch,
    state: watch::Sender<AllowanceState>,
    /// Tasks get their cores in the order in which they asked.
    turn: tokio::sync::Mutex<()>,
    /// Set after gVisor has passed the self-test.
    has_gvisor: OnceCell<()>,
    /// Empty until they are found. Each check looks again.
    groups: OnceCell<OwnGroups>,
    /// The control group above those of the boxes that began under the present share.
    group: Mutex<Weak<Cgroup>>,
}

struct AllowanceState {
    share: Share,
    is_stopped: bool,
    stops: u64,
    holders: BTreeMap<u64, Holder>,
    next_id: u64,
    core_time: Duration,
    counted_until: Instant,
}

#[derive(Default)]
struct Holder {
    cores: u16,
    /// Tasks and installations wait for each other. A service has no end to wait for.
    is_task: bool,
    pinned: Vec<usize>,
    memory_bytes: u64,
    /// The supervisor ends its box when this closes.
    channel: Option<UnixStream>,
}

/// The cores of one task, installation or service. Its boxes run one after the other.
pub(crate) struct CoreLease {
    allowance: Arc<ShareTracker>,
    id: u64,
    pub(crate) cores: u16,
    /// That of the whole share, when the lease began.
    pub(crate) memory_bytes: u64,
    stops: u64,
    _of_machine: Option<OwnedSemaphorePermit>,
}

/// The control groups below which boxes can get limits, or why there are none.
pub(super) async fn find_groups() -> Result<OwnGroups, String> {
    let found = async { blocking(OwnGroups::find_usable).await? };
    found.await.map_err(|error| error.to_string())
}

impl ShareTracker {
    pub(super) fn new(
        share: Share,
        cores: Arc<Cores>,
        disk: Arc<DiskShare>,
        fetch: BoundedFetch,
    ) -> Self {
        let state = watch::Sender::new(AllowanceState {
            share,
            is_stopped: false,
            stops: 0,
            holders: BTreeMap::new(),
            next_id: 0,
            core_time: Duration::ZERO,
            counted_until: Instant::now(),
        });
        let turn = tokio::sync::Mutex::default();
        Self {
            cores,
            disk,
            fetch,
            state,
            turn,
            has_gvisor: OnceCell::new(),
            groups: OnceCell::new(),
            group: Mutex::default(),
        }
    }

    /// Whether control groups bound the borrower's boxes.
    ///
    /// # Errors
    /// Why it can run none.
    pub(crate) async fn check(&self) -> Result<bool, String> {
        self.has_gvisor.get_or_try_init(|| async { linux::test_gvisor().await.map(drop) }).await?;
        match self.groups.get_or_try_init(find_groups).await {
            Ok(_) => Ok(true),
            Err(_) if self.state.borrow().share.without_limits => Ok(false),
            Err(error) => Err(format!(
                "memory and processes cannot be limited ({error}); run the node as root or with \
                 delegated control groups"
            )),
        }
    }

    /// Changes the state, after it has counted the time under the old one.
    fn change(&self, change: impl FnOnce(&mut AllowanceState)) {
        self.state.send_modify(|state| {
            let now = Instant::now();
            state.core_time = state.core_time_at(now);
            state.counted_until = now;
            change(state);
        });
    }

    pub(super) fn set_share(&self, share: Share) {
        let mut group = lock(&self.group);
        if self.state.borrow().share != share {
            *group = Weak::new();
        }
        self.disk.set_limit(share.disk_bytes);
        self.change(|state| state.share = share);
    }

    pub(super) fn stop(&self) {
        self.change(|state| {
            state.is_stopped = true;
            state.stops += 1;
            for channel in state.holders.values_mut().filter_map(|holder| holder.channel.take()) {
                if let Err(error) = channel.shutdown(Shutdown::Both) {
                    tracing::warn!(%error, "a box of a borrower may go on");
                }
            }
        });
    }

    pub(super) fn resume(&self) {
        self.change(|state| state.is_stopped = false);
    }

    pub(super) fn core_ms(&self) -> u64 {
        self.state.borrow().core_time_at(Instant::now()).as_millis() as u64
    }

    pub(super) fn busy_cores(&self) -> u16 {
        self.state.borrow().busy_cores()
    }

    async fn until(&self, condition: impl Fn(&AllowanceState) -> bool) {
        drop(self.state.subscribe().wait_for(condition).await.expect("`self` has the sender"));
    }

    /// Returns when no task and no installation runs.
    pub(super) async fn idle(&self) {
        self.until(|state| state.task_cores() == 0).await;
    }

    /// Drops a borrower's `work` at a stop, and also its result if the stop may have caused that.
    pub(crate) async fn unless_stopped<T>(
        allowance: Option<&Self>,
        work: impl Future<Output = T>,
    ) -> Result<T, NoResult> {
        let Some(allowance) = allowance else { return Ok(work.await) };
        let stops = allowance.state.borrow().stops;
        let has_stopped = |state: &AllowanceState| state.is_stopped || state.stops != stops;
        let done = tokio::select! {
            biased;
            () = allowance.until(has_stopped) => return Err(NoResult::Refused),
            done = work => done,
        };
        if has_stopped(&allowance.state.borrow()) { Err(NoResult::Refused) } else { Ok(done) }
    }

    /// Waits for free cores of the share and of the machine. A task that wants more than there are
    /// gets all.
    pub(crate) async fn lease_for_task(self: &Arc<Self>, wanted: u32) -> Arc<CoreLease> {
        let _turn = self.turn.lock().await;
        let wanted = wanted.min(self.cores.count);
        self.until(|state| state.task_cores() + state.granted(wanted) <= state.share.cores.max(1))
            .await;
        let cores = self.state.borrow().granted(wanted);
        self.lease(cores, Some(self.cores.take(cores.into()).await))
    }

    pub(crate) fn lease_for_service(self: &Arc<Self>, millicores: u64) -> Arc<CoreLease> {
        let wanted = millicores.div_ceil(1_000).min(self.cores.count.into()) as u32;
        let cores = self.state.borrow().granted(wanted);
        self.lease(cores, None)
    }

    fn lease(
        self: &Arc<Self>,
        cores: u16,
        of_machine: Option<OwnedSemaphorePermit>,
    ) -> Arc<CoreLease> {
        let holder = Holder { cores, is_task: of_machine.is_some(), ..Holder::default() };
        let mut id = 0;
        self.change(|state| {
            id = state.next_id;
            state.next_id += 1;
            state.holders.insert(id, holder);
        });
        let state = self.state.borrow();
        Arc::new(CoreLease {
            allowance: self.clone(),
            id,
            cores,
            memory_bytes: state.share.memory_bytes,
            stops: state.stops,
            _of_machine: of_machine,
        })
    }

    fn share_group(&self, own: &OwnGroups) -> io::Result<Arc<Cgroup>> {
        let mut known = lock(&self.group);
        if let Some(group) = known.upgrade() {
            return Ok(group);
        }
        let share = self.state.borrow().share;
        let cores = u64::from(share.cores.max(1));
        let group = Arc::new(own.create(Resources {
            memory_bytes: share.memory_bytes,
            millicores: 1_000 * cores,
            // One box that forks leaves room for the others.
            processes: HOST_THREADS * (cores + 1),
            disk_bytes: 0,
        })?);
        group.lower_priority()?;
        *known = Arc::downgrade(&group);
        Ok(group)
    }
}

impl AllowanceState {
    fn granted(&self, wanted: u32) -> u16 {
        wanted.min(self.share.cores.into()).max(1) as u16
    }

    fn task_cores(&self) -> u16 {
        self.holders.values().filter(|holder| holder.is_task).map(|holder| holder.cores).sum()
    }

    /// Services can ask for more than the share, but do not get it.
    fn busy_cores(&self) -> u16 {
        let all = self.holders.values().map(|holder| holder.cores).fold(0, u16::saturating_add);
        all.min(self.share.cores.max(self.task_cores()))
    }

    fn core_time_at(&self, now: Instant) -> Duration {
        self.core_time + (now - self.counted_until) * self.busy_cores().into()
    }

    fn holder(&mut self, lease: &CoreLease) -> &mut Holder {
        self.holders.get_mut(&lease.id).expect("only the end of a lease removes its holder")
    }
}

impl CoreLease {
    /// The limits of a task with this much memory of its own.
    pub(crate) fn task_limits(&self, memory_bytes: u64) -> Resources {
        let millicores = 1_000 * u64::from(self.cores);
        Resources { memory_bytes, millicores, processes: HOST_THREADS, disk_bytes: 0 }
    }

    /// Creates a box within `limits` and within the share, after [`ShareTracker::check`]. It blocks.
    pub(crate) fn create_box(
        self: Arc<Self>,
        mut plan: BoxPlan,
        ids: Ids,
        limits: Resources,
        image: Option<UnpackedImage>,
    ) -> io::Result<RunningBox> {
        let allowance = &self.allowance;
        let limits = limits.zip(self.task_limits(self.memory_bytes), u64::min);
        let mut group = None;
        if let Some(own) = allowance.groups.get() {
            group = Some(allowance.share_group(own)?.create_below(limits)?);
            plan.limits = Some(limits);
        } else {
            plan.cores = self.pin()?;
        }
        let mut running = RunningBox::create(plan, ids, group, image)?;
        let channel = running.channel()?;
        let mut has_stopped = false;
        allowance.change(|state| {
            has_stopped = state.is_stopped || state.stops != self.stops;
            state.holder(&self).channel = Some(channel);
        });
        if has_stopped {
            return Err(io::Error::other("the lender has stopped lending"));
        }
        running.lease = Some(self);
        Ok(running)
    }

    fn pin(&self) -> io::Result<Vec<usize>> {
        let cores = &self.allowance.cores;
        let mut chosen = Ok(Vec::new());
        self.allowance.change(|state| {
            cores.unpin(&std::mem::take(&mut state.holder(self).pinned));
            let held = state.holders.values().flat_map(|holder| &holder.pinned).copied().collect();
            chosen = cores.pin(self.cores.into(), held, state.share.cores.max(1).into());
            state.holder(self).pinned.extend(chosen.iter().flatten());
        });
        chosen
    }

    /// Notes the memory that the box uses. Returns whether it must end to keep all within the share.
    pub(crate) fn record_memory(&self, memory_bytes: u64) -> bool {
        let mut must_stop = false;
        self.allowance.state.send_if_modified(|state| {
            state.holder(self).memory_bytes = memory_bytes;
            let used = || state.holders.values().map(|holder| holder.memory_bytes);
            let share_bytes = self.memory_bytes.max(state.share.memory_bytes);
            let total_bytes: u64 = used().sum();
            must_stop = total_bytes > memory_bytes
                && total_bytes > share_bytes - MEMORY_MARGIN_BYTES.min(share_bytes / 8)
                && used().all(|other| other <= memory_bytes);
            false
        });
        must_stop
    }
}

impl Drop for CoreLease {
    fn drop(&mut self) {
        self.allowance.change(|state| {
            self.allowance.cores.unpin(&state.holder(self).pinned);
            state.holders.remove(&self.id);
        });
    }
}
