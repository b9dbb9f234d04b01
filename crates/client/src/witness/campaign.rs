//! Asks as few owners as make a majority, and others when one refuses, stalls or dissents.
//!
//! Each owner runs one ordinary job at a time. The data directory lists the running jobs, so that
//! a later call collects their results.

use super::{
    Trouble, WitnessCost, WitnessObserver, WitnessOptions, WitnessSummary, add_recent_job,
    files::TaskFiles,
    installation::{CHECK_INTERVAL, Installation},
    original::{OriginalJob, tables_for},
    preconditions,
    receipts_file::{self, prove_validators, read_if_present, unusable, unverified},
    wall_time::WallTime,
};
use crate::{
    DataDir, Exit, Failure, Session,
    job::{follow::reconnecting_events, layout, order::JobOptions, upload},
    machine, text, whole_file,
};
use api::{
    ApiError, Code, JobEvents, NodeApi, NodeInfo,
    request::{call, list::ForgetJob},
};
use futures::{StreamExt, future::select_all, stream::BoxStream};
use identity::{Digest, PublicKey, canonical};
use protocol::{
    Job, JobEvent, JobId, Limits, Placement, Profile, Receipt, ReceiptError, Report, Scheduling,
    TaskIndex, TaskTable, Time, Verification, Witnesses, Witnessing, accounts::Amount,
    draw::SkipReason, limits, proofs::ProvenMembers, temporary_until,
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, VecDeque},
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

/// The time that a witness gets at least.
const PATIENCE_MS: u64 = 20_000;
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(86_400);

struct Campaign<'a, N> {
    session: &'a Session<N>,
    observer: &'a mut dyn WitnessObserver,
    data: &'a DataDir,
    options: WitnessOptions,
    wall: Option<Duration>,
    /// A later deadline would leave substitutes too little time.
    last_due: Time,
    originals: Vec<OriginalJob>,
    /// One for each original.
    states: Vec<Witnessing>,
    witnesses: Witnesses,
    owners: BTreeMap<PublicKey, WitnessOwner<'a>>,
    files: TaskFiles,
    witnesses_path: PathBuf,
    running_path: PathBuf,
}

/// An owner that may be asked.
#[derive(Default)]
struct WitnessOwner<'a> {
    name: String,
    nodes: Vec<NodeInfo>,
    trouble: Option<Trouble>,
    /// Tasks, each with the index of its original.
    asked: BTreeSet<(usize, TaskIndex)>,
    queue: VecDeque<(usize, TaskTable, Vec<TaskIndex>)>,
    running: Option<RunningJob<'a>>,
    last_job: Option<JobId>,
    done: usize,
}

struct RunningJob<'a> {
    job: JobId,
    due: Time,
    events: BoxStream<'a, Result<JobEvent, ApiError>>,
    is_resumed: bool,
    skipped: BTreeSet<PublicKey>,
    installation: Installation,
}

/// Has the results at `place`, a directory or a receipt, witnessed until `interrupted` resolves.
///
/// # Errors
/// If the results cannot be witnessed at all, a file is missing, or the node fails. A missing
/// majority is not an error: see [`WitnessSummary::exit`].
pub async fn witness<N: NodeApi>(
    session: &Session<N>,
    data: &DataDir,
    place: &Path,
    options: WitnessOptions,
    interrupted: impl Future<Output = ()>,
    observer: &mut dyn WitnessObserver,
) -> Result<WitnessSummary, Failure> {
    witness_with_wall(session, data, place, options, None, interrupted, observer).await
}

/// As [`witness`], with the time that a witness gets for one task.
pub async fn witness_with_wall<N: NodeApi>(
    session: &Session<N>,
    data: &DataDir,
    place: &Path,
    options: WitnessOptions,
    wall: Option<Duration>,
    interrupted: impl Future<Output = ()>,
    observer: &mut dyn WitnessObserver,
) -> Result<WitnessSummary, Failure> {
    preconditions::refuse_guest(data)?;
    let main = if place.is_dir() { place.join(layout::RECEIPT) } else { place.to_path_buf() };
    let dir = disk::parent_dir(&main);
    let originals = OriginalJob::read_all(dir, &main, session.home.status.network, &options)?;
    let is_linux = OriginalJob::are_for_labs(&originals);
    let witnesses_path = receipts_file::path_for(&originals, dir);
    let jobs: Vec<_> = originals.iter().map(|original| original.report.job).collect();
    let name = Digest::of("polity witnessed jobs", &[&canonical::encode(&jobs)]);
    let timeout = options.timeout.unwrap_or(DEFAULT_TIMEOUT);
    let available_ms = text::as_ms(timeout).min(session.home.status.job_lifetime_ms);
    let genesis = session.home.genesis.clone();
    let members = ProvenMembers { genesis, hand_overs: Vec::new(), membership: None };
    let states = Some(crate::job::segments::dir_in(dir)).filter(|states| states.is_dir());
    let mut campaign = Campaign {
        session,
        observer: &mut *observer,
        data,
        files: TaskFiles::new(options.inputs.iter().cloned().chain(states).collect())?,
        options,
        wall,
        last_due: machine::now().after_ms(available_ms / 4),
        originals,
        states: Vec::new(),
        witnesses: Witnesses { members, receipts: Vec::new() },
        owners: BTreeMap::new(),
        witnesses_path,
        running_path: data.root().join(format!("witnessing-{name}.json")),
    };
    campaign.load()?;
    let mut stopped = None;
    // A later change of validators does not undo what is witnessed.
    if !campaign.states.iter().all(|state| state.has_majority() && state.doubt.is_none()) {
        campaign.update_validators().await?;
        campaign.check_is_possible()?;
        stopped = tokio::select! {
            ended = campaign.run() => ended.map(|()| None)?,
            () = tokio::time::sleep(timeout) => Some(Exit::Timeout),
            () = interrupted => Some(Exit::Interrupted),
        };
        if stopped.is_some() {
            campaign.recount().map_err(unverified)?;
        }
    }
    let mut summary = WitnessSummary::of(&campaign.originals, &campaign.states, stopped);
    let differs =
        |owner| is_linux && summary.dissent.iter().any(|dissent| dissent.witness.1 == owner);
    for row in summary.owners.iter_mut().filter(|row| row.missing > 0 || differs(row.owner)) {
        let Some(owner) = campaign.owners.get(&row.owner) else { continue };
        row.trouble = owner.trouble;
        row.job = owner.last_job;
    }
    if stopped != Some(Exit::Interrupted) && !summary.dissent.is_empty() && !is_linux {
        let suspects = campaign.into_suspects().map_err(unverified)?;
        summary.file_disputes(&suspects, &session.node, observer).await;
    }
    Ok(summary)
}

impl<N: NodeApi> Campaign<'_, N> {
    fn load(&mut self) -> Result<(), Failure> {
        let path = self.witnesses_path.clone();
        let invalid = |error| unusable(&path, &error);
        if let Some(bytes) = read_if_present(&self.witnesses_path)? {
            self.witnesses = Witnesses::decode(&bytes).map_err(invalid)?;
        }
        self.recount().map_err(invalid)
    }

    fn save(&mut self) -> Result<(), Failure> {
        let count = self.witnesses.receipts.len();
        if count == 0 && self.witnesses.members.hand_overs.is_empty() {
            return Ok(());
        }
        let bytes = self.witnesses.encode_within(limits::RECEIPT_BYTES);
        if self.witnesses.receipts.len() < count {
            self.observer.message("The receipts exceed 3 GiB, so the largest ones are left out");
        }
        let path = &self.witnesses_path;
        whole_file::write_over(path, &bytes).map_err(|error| Failure::file(path, &error))
    }

    fn recount(&mut self) -> Result<(), ReceiptError> {
        let network = self.session.home.status.network;
        self.states = OriginalJob::count_witnesses(&self.originals, &self.witnesses, network)?;
        Ok(())
    }

    /// Counts the receipts against the present validators, and saves the proof of who they are.
    async fn update_validators(&mut self) -> Result<(), Failure> {
        self.witnesses.members = prove_validators(&self.session.node).await?.members;
        self.recount().map_err(unverified)?;
        self.save()
    }

    /// The budget must cover all owners, or a liar could use up the share of its substitute.
    fn check_is_possible(&self) -> Result<(), Failure> {
        let me = self.session.home.owner();
        let needed =
            WitnessCost::of(&self.originals, &self.states, me, self.options.price)?.max_amount;
        if self.options.budget.is_some_and(|budget| budget < needed) {
            return Err(Failure::usage("the budget may not cover the witnesses").next(format!(
                "run 'polity witness' with the same --price and --budget {needed}"
            )));
        }
        Ok(())
    }

    /// The receipts that may have lies: the originals, or other owners' if those are confirmed.
    fn into_suspects(self) -> Result<Vec<(Receipt, Report, Witnessing)>, ReceiptError> {
        if !self.states.iter().all(Witnessing::has_majority) {
            let all = self.originals.into_iter().zip(self.states);
            return Ok(all.map(|(job, state)| (job.receipt, job.report, state)).collect());
        }
        let home = &self.session.home;
        let mut checked = self.witnesses.verify(home.status.network)?;
        self.originals.iter().try_for_each(|job| checked.add(&job.receipt, &job.report))?;
        let mut suspects = Vec::new();
        for receipt in self.witnesses.receipts {
            if !receipt.body.order.payload.terms.needs.owners.contains(&home.owner()) {
                let report = receipt.verify(None)?;
                let state = Witnessing::of(&receipt, &report, &checked, |_| true)?;
                suspects.push((receipt, report, state));
            }
        }
        Ok(suspects)
    }

    async fn run(&mut self) -> Result<(), Failure> {
        self.find_owners().await?;
        // Each round ends an owner's work or finds its first trouble, and nobody is asked twice.
        while !self.states.iter().all(Witnessing::has_majority)
            && !self.states.iter().any(Witnessing::is_refuted)
        {
            (0..self.states.len()).for_each(|original| self.plan(original));
            if !self.owners.values().any(WitnessOwner::is_busy) {
                break;
            }
            self.work().await?;
            self.update_validators().await?;
        }
        for running in self.owners.values_mut().filter_map(|owner| owner.running.take()) {
            if let Err(error) = self.session.node.cancel(running.job).await {
                self.observer.message(&format!("Job {} was not cancelled: {error}", running.job));
            }
        }
        self.save_running()
    }

    /// Lists the owners, with the jobs that an earlier call left running.
    async fn find_owners(&mut self) -> Result<(), Failure> {
        let me = self.session.home.owner();
        let is_linux = OriginalJob::are_for_labs(&self.originals);
        let mut connected = BTreeSet::new();
        for node in self.session.node.nodes().await? {
            if node.connected {
                connected.insert(node.owner);
            }
            let owner = self.owners.entry(node.owner).or_default();
            owner.name = text::escape(&node.owner_name).into_owned();
            // Other machines of a lab would never take the task.
            let lends = |profile: &Profile| profile.offer_to(&me).is_some();
            if is_linux && node.owner != me && !node.profile.as_ref().is_some_and(lends) {
                continue;
            }
            if node.barred_until.is_some() {
                owner.trouble = Some(Trouble::Sanctioned);
            } else if node.profile.iter().all(|profile| temporary_until(&profile.labels).is_none())
            {
                owner.nodes.push(node);
            }
        }
        for (key, owner) in &mut self.owners {
            owner.nodes.sort_by_key(|node| (!node.connected, !node.validator));
            owner.nodes.truncate(limits::NAMED);
            if !owner.nodes.iter().any(|node| node.connected) {
                let lends_nothing = is_linux && owner.nodes.is_empty() && connected.contains(key);
                owner.trouble.get_or_insert(if lends_nothing {
                    Trouble::Declined
                } else {
                    Trouble::Offline
                });
            }
        }
        let Some(bytes) = read_if_present(&self.running_path)? else { return Ok(()) };
        let jobs: Vec<(PublicKey, JobId, Time)> = serde_json::from_slice(&bytes)
            .map_err(|error| Failure::file(&self.running_path, &error.into()).next("remove it"))?;
        for (owner, job, due) in jobs {
            let events = match self.session.node.events(job).await {
                Err(error) if error.code == Code::NotFound => continue,
                events => events?,
            };
            self.follow(owner, job, due, events, true);
        }
        Ok(())
    }

    fn follow(
        &mut self,
        key: PublicKey,
        job: JobId,
        due: Time,
        events: JobEvents,
        is_resumed: bool,
    ) {
        let due = limit_deadline(due, machine::now(), self.last_due);
        let events = reconnecting_events(&self.session.node, job, events).boxed();
        let owner = self.owners.entry(key).or_default();
        let (skipped, installation) = (BTreeSet::new(), Installation::new());
        owner.running = Some(RunningJob { job, due, events, is_resumed, skipped, installation });
        owner.last_job = Some(job);
    }

    fn save_running(&self) -> Result<(), Failure> {
        let path = &self.running_path;
        let running = self.owners.iter().filter_map(|(key, owner)| {
            owner.running.as_ref().map(|running| (key, running.job, running.due))
        });
        let running: Vec<_> = running.collect();
        let bytes = serde_json::to_vec(&running).map_err(Failure::internal)?;
        let saved = match running.is_empty() {
            true => disk::if_present(fs::remove_file(path)).map(drop),
            false => whole_file::write_over(path, &bytes),
        };
        saved.map_err(|error| Failure::file(path, &error))
    }

    /// Queues the tasks of an original until each can expect its majority, or all owners have it.
    fn plan(&mut self, index: usize) {
        let original = &self.originals[index];
        let state = &self.states[index];
        let me = self.session.home.owner();
        let mut ranked: Vec<_> = self.owners.iter().collect();
        ranked.retain(|(key, owner)| {
            state.validators.seats.contains_key(*key)
                && (!original.is_linux() || self.options.labs.contains(*key))
                && original.is_open_to(key)
                && !owner.nodes_for(original).is_empty()
        });
        ranked.sort_by_key(|(key, owner)| {
            let profiles = owner.nodes.iter().filter_map(|node| node.profile.as_ref());
            let price = profiles.map(|profile| profile.price).min().unwrap_or(0);
            let seats = Reverse(state.validators.seats[*key]);
            (owner.trouble.is_some(), !owner.is_busy(), **key != me, seats, price)
        });
        let mut planned = BTreeMap::<PublicKey, Vec<TaskIndex>>::new();
        for (task, found) in state.short_of_majority() {
            let open = ranked.iter().copied().filter(|(key, _)| !found.is_computed_by(key));
            let (mut expected, others): (Vec<_>, Vec<_>) =
                open.partition(|(_, owner)| owner.asked.contains(&(index, *task)));
            expected.retain(|(_, owner)| owner.is_busy());
            for (key, owner) in others {
                if state.validators.is_majority(|seat| {
                    found.is_confirmed_by(seat)
                        || expected
                            .iter()
                            .any(|(key, owner)| *key == seat && owner.trouble.is_none())
                }) {
                    break;
                }
                planned.entry(*key).or_default().push(*task);
                expected.push((key, owner));
            }
        }
        for (key, tasks) in planned {
            let owner = self.owners.entry(key).or_default();
            let count = text::plural(tasks.len(), "task");
            let note = owner.trouble.map(|why| format!(", although it {why}")).unwrap_or_default();
            self.observer.message(&format!("Asking {} to repeat {count}{note}", owner.name));
            owner.asked.extend(tasks.iter().map(|task| (index, *task)));
            let tables = tables_for(&original.receipt.body.tables(), &tasks);
            owner.queue.extend(tables.into_iter().map(|(table, tasks)| (index, table, tasks)));
        }
    }

    /// Runs the queued jobs until an owner has none left, or has its first trouble.
    async fn work(&mut self) -> Result<(), Failure> {
        let standing = |owners: &BTreeMap<PublicKey, WitnessOwner<'_>>| -> Vec<_> {
            owners.values().map(|owner| (owner.is_busy(), owner.trouble)).collect()
        };
        let before = standing(&self.owners);
        while standing(&self.owners) == before {
            let waiting =
                self.owners.iter().find(|(_, owner)| owner.running.is_none() && owner.is_busy());
            if let Some(key) = waiting.map(|(key, _)| *key) {
                self.start(key).await?;
                continue;
            }
            let reliable = self.owners.iter().filter(|(_, owner)| owner.trouble.is_none());
            let next_due =
                reliable.filter_map(|(key, owner)| Some((owner.running.as_ref()?.due, *key))).min();
            let wait = next_due.map_or(DEFAULT_TIMEOUT, |(due, _)| {
                Duration::from_millis(due.since_ms(machine::now()))
            });
            let checks_labs = OriginalJob::are_for_labs(&self.originals) && wait > CHECK_INTERVAL;
            let wait = if checks_labs { CHECK_INTERVAL } else { wait };
            let event = tokio::time::timeout(wait, self.next_event()).await;
            match (event, next_due) {
                (Ok((key, event)), _) => self.apply(key, event?).await?,
                (Err(_), _) if checks_labs => self.check_installations().await,
                (Err(_), Some((_, key))) => self.note_trouble(key, Trouble::Late),
                (Err(_), None) => {}
            }
            let done = self.owners.values().map(|owner| owner.done.min(owner.asked.len())).sum();
            self.observer.progress(done, self.owners.values().map(|owner| owner.asked.len()).sum());
        }
        Ok(())
    }

    async fn check_installations(&mut self) {
        for owner in self.owners.values_mut() {
            let Some(running) = &mut owner.running else { continue };
            let (gained, line) = running.installation.check(&self.session.node, running.job).await;
            running.due = running.due.after_ms(text::as_ms(gained));
            if let Some(line) = line {
                self.observer.message(&format!("{} is {line}", owner.name));
            }
        }
    }

    /// At least one job must be running.
    async fn next_event(&mut self) -> (PublicKey, Result<JobEvent, Failure>) {
        let next = self
            .owners
            .iter_mut()
            .filter_map(|(key, owner)| Some((*key, owner.running.as_mut()?.events.next())));
        let (keys, events): (Vec<_>, Vec<_>) = next.unzip();
        let (event, index, _) = select_all(events).await;
        let cut = || Err(ApiError::new(Code::Cut, "the node stopped answering"));
        let advice = "the witnesses continue; collect their results with: polity witness DIR";
        (keys[index], event.unwrap_or_else(cut).map_err(|error| Failure::from(error).next(advice)))
    }

    async fn apply(&mut self, key: PublicKey, event: JobEvent) -> Result<(), Failure> {
        let owner = self.owners.entry(key).or_default();
        let Some(running) = &mut owner.running else { return Ok(()) };
        match event {
            JobEvent::Final { tasks, .. } => owner.done += tasks.len(),
            JobEvent::Skipped { node, reason, .. }
                if reason != SkipReason::Busy && !running.is_resumed =>
            {
                running.skipped.insert(node);
                if owner.nodes.iter().all(|node| running.skipped.contains(&node.node)) {
                    let is_away = matches!(reason, SkipReason::Offline | SkipReason::Lost);
                    self.note_trouble(
                        key,
                        if is_away { Trouble::Offline } else { Trouble::Declined },
                    );
                }
            }
            JobEvent::Finished { unsettled, .. } => {
                let job = running.job;
                let is_resumed = running.is_resumed;
                owner.running = None;
                if is_resumed {
                    // The plan did not know which tasks this job has.
                    owner.asked.clear();
                    owner.queue.clear();
                    owner.done = 0;
                } else if unsettled > 0 {
                    self.note_trouble(key, Trouble::Declined);
                }
                self.collect(job).await?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Saves the receipt of a finished job. A bad one must not stop the other witnesses.
    async fn collect(&mut self, job: JobId) -> Result<(), Failure> {
        let Session { node, home, .. } = self.session;
        let receipt = node.receipt(job).await.map_err(Failure::from).and_then(|bytes| {
            let receipt = Receipt::decode(&bytes).map_err(unverified)?;
            receipt.verify(Some(home.status.network)).map_err(unverified)?;
            Ok(receipt)
        });
        match receipt {
            Err(failure) if failure.exit == Exit::NoNode => return Err(failure),
            Err(failure) => self.observer.message(&format!("Job {job} is left out: {failure}")),
            Ok(receipt) => {
                let is_private = receipt.body.order.payload.kind.is_private();
                let is_new = self.witnesses.receipts.iter().all(|other| other.seal != receipt.seal);
                if is_new && !receipt.body.outcomes.is_empty() {
                    self.witnesses.receipts.push(receipt);
                    self.save()?;
                }
                if is_private {
                    call(node, ForgetJob { job }).await?;
                }
            }
        }
        self.save_running()
    }

    fn note_trouble(&mut self, key: PublicKey, trouble: Trouble) {
        let owner = self.owners.entry(key).or_default();
        if owner.trouble.is_none() {
            owner.trouble = Some(trouble);
            self.observer.message(&format!("{} {trouble}", owner.name));
        }
    }

    /// Orders the next job in an owner's queue. It takes no known results.
    async fn start(&mut self, key: PublicKey) -> Result<(), Failure> {
        let Session { node, home, .. } = self.session;
        let owner = self.owners.entry(key).or_default();
        let Some((index, table, tasks)) = owner.queue.pop_front() else { return Ok(()) };
        let original = &self.originals[index];
        let fuel: Vec<_> = tasks.iter().map(|task| original.fuel[task]).collect();
        let price = self.options.price.filter(|_| key != home.owner());
        let mut scheduling = Scheduling { needs: original.needs(), price, ..Scheduling::default() };
        scheduling.needs.owners = BTreeSet::from([key]);
        scheduling.needs.nodes = owner.nodes_for(original);
        // This bounds what a liar can charge. A job stops unless it can afford one more task.
        let share = cost(price, fuel.iter().chain(fuel.iter().max()));
        scheduling.budget = self.options.budget.and(Some(share)).filter(|share| !share.is_zero());
        let options = JobOptions {
            verification: Verification::SINGLE,
            placement: Placement::Fast,
            timeout: Some(Duration::from_millis(home.status.job_lifetime_ms)),
            deadline: None,
            scheduling,
        };
        let mut plan = original.plan_for(table)?;
        let ceilings = owner.nodes.iter().filter_map(|node| node.profile.as_ref());
        let max_ms = ceilings.map(Profile::max_task_ms).max();
        // The ceiling of a node does not bind its own owner.
        let max_ms = if key == home.owner() { Some(home.status.job_lifetime_ms) } else { max_ms };
        let wall = WallTime {
            original: plan.limits,
            max_fuel: fuel.iter().copied().max().unwrap_or(0),
            chosen_ms: self.wall.map(text::as_ms),
            ceiling_ms: max_ms.unwrap_or(limits::TASK_WALL_MS).min(home.status.job_lifetime_ms),
        };
        if !original.is_linux()
            && let Some(warning) = wall.warning(&owner.name)
        {
            self.observer.message(&warning);
        }
        plan.limits.wall_ms = match original.is_linux() {
            true => wall.chosen_ms.unwrap_or(Limits::UNLIMITED.wall_ms),
            false => wall.ms(),
        };
        self.files.supply(&mut plan, original, node).await?;
        let job = Job { engine: original.job().engine, ..plan.job(home, &options)? };
        let job = job.concealed_by(&plan.table).for_witness();
        add_recent_job(self.data, job.id())?;
        let missing = upload::missing(&plan, node).await?;
        let followed = self.session.submit(job, plan, &[], missing, &mut *self.observer).await?;
        let due = machine::now().after_ms(PATIENCE_MS).after_ms(original.expected_ms(&fuel));
        self.follow(key, followed.job, due, followed.events, false);
        self.save_running()
    }
}

impl WitnessOwner<'_> {
    fn is_busy(&self) -> bool {
        self.running.is_some() || !self.queue.is_empty()
    }

    fn nodes_for(&self, original: &OriginalJob) -> BTreeSet<PublicKey> {
        let allowed = original.needs().nodes;
        let nodes = self.nodes.iter().map(|node| node.node);
        nodes.filter(|node| allowed.is_empty() || allowed.contains(node)).collect()
    }
}

fn limit_deadline(due: Time, now: Time, last_due: Time) -> Time {
    due.min(last_due).max(now.after_ms(PATIENCE_MS))
}

fn cost<'a>(price: Option<Amount>, fuel: impl Iterator<Item = &'a u64>) -> Amount {
    fuel.filter_map(|fuel| Some(price?.for_fuel(*fuel))).fold(Amount::ZERO, Amount::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_job_is_late_while_there_is_time_for_a_substitute() {
        let limit = |due, now| limit_deadline(Time(due), Time(now), Time(100_000));
        assert_eq!(limit(50_000, 0), Time(50_000));
        assert_eq!(limit(u64::MAX, 0), Time(100_000));
        assert_eq!(limit(u64::MAX, 100_000), Time(100_000 + PATIENCE_MS));
    }
}
