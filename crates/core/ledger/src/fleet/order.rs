//! Takes the order of a command.

use super::{
    COMMAND_GRACE_MS,
    command::{DeviceProgress, LedgerCommand},
};
use crate::{
    Ledger, Refusal, handle::order::check_kind_and_times, jobs::key, quota::PARTY_RULES, trie::Trie,
};
use identity::{Digest, PublicKey, Signed, canonical};
use protocol::{
    Height, Job, JobId, Time,
    fleet::{Command, DEVICE_OWNER_RULES, Follows, Halt, Rollout, has_labels},
};
use std::{collections::BTreeSet, num::NonZeroU64, sync::Arc};

/// Devices in all commands that the ledger keeps for the homes of one account.
const DEVICES_PER_OWNER: u64 = 300_000;
/// A separate quota for all holders of its grants, so that they cannot use up the owner's.
const DEVICES_OF_HOLDERS: u64 = 100_000;
/// Each command counts as this many extra devices.
const COMMAND_OVERHEAD_DEVICES: u64 = 50;
/// This many bytes of an order count as one device. Decoded, they take about as much memory.
const ORDER_BYTES_PER_DEVICE: u64 = 32;
/// Reruns and rollbacks of one command. The second half is for the owner of its home.
const FOLLOW_UPS: usize = 64;
/// Further rollbacks for each other owner of its devices, so that nobody uses up another's share.
const ROLLBACKS_PER_DEVICE_OWNER: usize = 8;

pub(crate) fn apply(
    ledger: &mut Ledger,
    height: Height,
    time: Time,
    job: &JobId,
    order: &Signed<Job>,
    command: &Command,
) -> Result<(), Refusal> {
    if ledger.fleet.command(job).is_some() {
        return Err(Refusal::Ordered(*job));
    }
    check_kind_and_times(ledger, &order.payload, time)?;
    command.grants.iter().try_for_each(|chain| ledger.check_rules_of(chain))?;
    check_rights(ledger, order, command, time)?;
    let surcharge = surcharge(ledger, order, command);
    check_room(ledger, order, quota_size(command, surcharge))?;
    let mut kept_until = order.payload.expires.after_ms(COMMAND_GRACE_MS);
    // A command whose original is dropped already is like any other.
    if let Some(original) = command.follows.and_then(|it| ledger.fleet.command(&it.original())) {
        check_follow_up(ledger, original, order, command)?;
        kept_until = kept_until.max(original.kept_until);
        let ends_all = command.is_rollback() && is_in_charge(ledger, original, order);
        let original = original.job;
        join_family(ledger, &original, job, ends_all, kept_until);
    }
    let mut devices = Trie::default();
    for (device, wave) in command.devices_by_wave() {
        devices.insert(Digest(device.0), DeviceProgress { wave, started: None, recorded: None });
    }
    let rollout = Rollout {
        open_waves: 1,
        halt: None,
        last_control: height,
        last_control_time: time,
        recorded: 0,
        failed: 0,
        failed_before_resume: 0,
        resumed_at: None,
        version: 1,
    };
    let record = LedgerCommand {
        job: *job,
        order: Arc::new(order.clone()),
        ordered: height,
        sequence: ledger.fleet.command_count,
        rollout,
        kept_until,
        follow_ups: Vec::new(),
        devices,
        surcharge,
        cancelled_by: BTreeSet::new(),
    };
    ledger.fleet.command_count += 1;
    ledger.fleet.commands.insert(key(job), record);
    Ok(())
}

fn check_rights(
    ledger: &Ledger,
    order: &Signed<Job>,
    command: &Command,
    time: Time,
) -> Result<(), Refusal> {
    ledger.check_submitter(order)?;
    for chain in &command.grants {
        ledger.check_may_run(order, chain, time)?;
    }
    let authority = ledger.authority(order, time);
    let check = |device: &PublicKey| {
        let (owner, labels) =
            ledger.owner_and_labels(device).ok_or(Refusal::NotADevice(*device))?;
        if !has_labels(labels, &order.payload.terms.needs.labels) {
            return Err(Refusal::OtherLabels(*device));
        }
        if authority.covers(&owner, labels) { Ok(()) } else { Err(Refusal::NoRight(*device)) }
    };
    command.devices.iter().try_for_each(check)?;
    // The home works for the command, and the command counts against the home's owner.
    let home = order.payload.home;
    if authority.comes_from(&ledger.represented_owner(&home)?) {
        Ok(())
    } else {
        Err(Refusal::NoRight(home))
    }
}

/// The number of extra devices that an order is charged for its size.
fn surcharge(ledger: &Ledger, order: &Signed<Job>, command: &Command) -> Option<NonZeroU64> {
    if ledger.rules() < PARTY_RULES {
        return None;
    }
    let size_bytes = canonical::encode(order).len() - canonical::encode(&command.devices).len();
    let devices = size_bytes as u64 / ORDER_BYTES_PER_DEVICE;
    NonZeroU64::new(devices.saturating_sub(COMMAND_OVERHEAD_DEVICES))
}

fn quota_size(command: &Command, surcharge: Option<NonZeroU64>) -> u64 {
    u64::from(command.device_count()) + COMMAND_OVERHEAD_DEVICES + surcharge.map_or(0, u64::from)
}

fn check_room(ledger: &Ledger, order: &Signed<Job>, size: u64) -> Result<(), Refusal> {
    let owner = |order: &Signed<Job>| ledger.owner_ever(&order.payload.home).ok();
    let account = |order: &Signed<Job>| {
        Some(ledger.account_on_behalf(&Job::submitter(order), &owner(order)?))
    };
    let own = account(order);
    let others = ledger.commands().filter(|record| account(&record.order) == own);
    let used: u64 = others.map(|record| quota_size(record.command(), record.surcharge)).sum();
    let is_owner = owner(order) == Some(Job::submitter(order));
    let most = if is_owner { DEVICES_PER_OWNER } else { DEVICES_OF_HOLDERS };
    if used + size > most { Err(Refusal::TooManyDevices(most)) } else { Ok(()) }
}

/// Whether an order comes from the submitter of a command, or from the owner of its home.
fn is_in_charge(ledger: &Ledger, original: &LedgerCommand, order: &Signed<Job>) -> bool {
    let submitter = Job::submitter(order);
    submitter == Job::submitter(&original.order)
        || ledger.owner_ever(&original.order.payload.home) == Ok(submitter)
}

fn check_follow_up(
    ledger: &Ledger,
    original: &LedgerCommand,
    order: &Signed<Job>,
    command: &Command,
) -> Result<(), Refusal> {
    let refuse = |reason| Err(Refusal::CannotFollow { original: original.job, reason });
    let (first, submitter) = (&original.order.payload, Job::submitter(order));
    let is_owner = ledger.owner_ever(&first.home) == Ok(submitter);
    let family: Vec<_> = ledger.family(&original.job).collect();
    let has_owner_rights = ledger.rules() >= DEVICE_OWNER_RULES;
    let (of_own_devices, of_all_devices): (Vec<&LedgerCommand>, Vec<_>) = family
        .iter()
        .skip(1)
        .copied()
        .partition(|it| has_owner_rights && !is_in_charge(ledger, original, &it.order));
    let is_full = if is_in_charge(ledger, original, order) {
        original.follow_ups.len() - of_own_devices.len()
            >= if is_owner { FOLLOW_UPS } else { FOLLOW_UPS / 2 }
    } else {
        let owns = |device| ledger.owner_and_labels(device).is_some_and(|it| it.0 == submitter);
        let is_affected =
            family.iter().any(|it| ledger.device_owners(it).any(|it| it == submitter));
        if !(command.is_rollback() && is_affected && command.devices.iter().all(owns)) {
            return refuse("only its submitter and the owner of its home may do that");
        }
        if !has_owner_rights {
            return Err(Refusal::OlderRules(DEVICE_OWNER_RULES));
        }
        let own = of_own_devices.iter().filter(|it| Job::submitter(&it.order) == submitter);
        own.count() >= ROLLBACKS_PER_DEVICE_OWNER
    };
    if original.command().follows.is_some() {
        return refuse("it follows another command itself");
    }
    if is_full {
        return refuse("it has too many reruns and rollbacks; give a new command");
    }
    let program = (order.payload.program, order.payload.table, &command.launch);
    if matches!(command.follows, Some(Follows::Reruns(_))) {
        if of_all_devices.iter().any(|member| member.command().is_rollback()) {
            return refuse("it was rolled back");
        }
        let is_same = program == (first.program, first.table, &original.command().launch);
        return if is_same { Ok(()) } else { refuse("it has another program") };
    }
    let undo = original.command().undo.as_ref();
    if undo.map(|undo| (undo.program, undo.table, &undo.launch)) != Some(program) {
        return refuse("it does not name this undo program");
    }
    let may_have_completed = |device: &PublicKey| {
        let mut runs = family.iter().filter(|member| !member.command().is_rollback());
        runs.any(|run| run.has_completed(device) || run.is_running_on(device))
    };
    match command.devices.iter().find(|device| !may_have_completed(device)) {
        Some(device) => Err(Refusal::NothingToUndo(*device)),
        None => Ok(()),
    }
}

/// Adds a follow-up. All members of a family stay equally long, because they depend on each other's
/// records. `ends_all` cancels the command and its reruns on all devices.
fn join_family(
    ledger: &mut Ledger,
    original: &JobId,
    follow_up: &JobId,
    ends_all: bool,
    kept_until: Time,
) {
    let members: Vec<_> = ledger.family(original).map(|member| member.job).collect();
    for member in members {
        ledger.fleet.change(&member, |record| {
            record.kept_until = kept_until;
            if ends_all && !record.command().is_rollback() && !record.has_all_records() {
                record.rollout.halt = Some(Halt::Cancelled);
            }
            if member == *original {
                record.follow_ups.push(*follow_up);
            }
        });
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use identity::{NetworkId, SecretKey};
    use objects::{Cid, Codec};
    use protocol::{Founder, Genesis, Kind, Params, Placement, RULES, Verification};

    fn key_of(n: u8) -> SecretKey {
        SecretKey::from_seed([n; 32])
    }

    /// Owner `n` commands its node, which has the key `100 + n`.
    fn give(ledger: &mut Ledger, n: u8, nonce: u8) -> Result<JobId, Refusal> {
        let (home, program) = (key_of(100 + n).public(), Cid::of(Codec::Raw, b"program"));
        let command = Command { devices: vec![home], ..Command::default() };
        let job = Job {
            network: ledger.network(),
            home,
            program,
            table: program,
            tasks: 1,
            engine: Digest::default(),
            seed: Digest::default(),
            limits: Default::default(),
            placement: Placement::Fast,
            verification: Verification::SINGLE,
            issued: Time(0),
            expires: Time(1_000),
            nonce: Digest([nonce; 32]),
            terms: Default::default(),
            kind: Kind::Fleet,
            owner: None,
            command: Some(command.clone().into()),
        };
        let (id, order) = (job.id(), Signed::new(job, ledger.network(), &key_of(n)));
        apply(ledger, Height(1), Time(1), &id, &order, &command).map(|()| id)
    }

    #[test]
    fn the_devices_in_the_commands_of_one_owner_are_bounded() {
        let founder = |n: u8| {
            let (node, name) = (key_of(100 + n).public(), format!("owner {n}"));
            let founder = Founder { node, name, addresses: Vec::new() };
            Signed::new(founder, NetworkId::FOUNDING, &key_of(n))
        };
        let (founders, params) =
            ([1, 2].map(founder), Params { rules: RULES, ..Params::default() });
        let genesis = Genesis::found("test".into(), Time(0), founders.into(), 1, params).unwrap();
        let mut ledger = Ledger::genesis(&genesis);
        let first = give(&mut ledger, 1, 0).unwrap();
        // Real orders for that many devices would take ten seconds. This leaves room for one more.
        let devices = DEVICES_PER_OWNER - 2 * COMMAND_OVERHEAD_DEVICES - 1;
        ledger.fleet.change(&first, |record| {
            let command = Arc::make_mut(&mut record.order).payload.command.as_mut().unwrap();
            command.devices = vec![PublicKey([0; 32]); devices as usize];
        });
        give(&mut ledger, 1, 1).unwrap();
        assert_eq!(give(&mut ledger, 1, 2), Err(Refusal::TooManyDevices(DEVICES_PER_OWNER)));
        give(&mut ledger, 2, 2).unwrap();
    }
}
