//! Applies the statements of devices, homes and owners.

use super::{
    command::{DeviceProgress, LedgerCommand},
    holds::StartRules,
};
use crate::{Ledger, Refusal};
use identity::{Digest, PublicKey, Signed};
use protocol::{
    Height, JobId, Time,
    fleet::{
        Action, Control, DEVICE_OWNER_RULES, DeviceRecord, FLEET_RULES, FleetTx, Halt, PauseCause,
        Recorded, Rollout, Start, Started,
    },
};
use std::sync::Arc;

pub(crate) fn apply(
    ledger: &mut Ledger,
    height: Height,
    time: Time,
    tx: &FleetTx,
) -> Result<(), Refusal> {
    if ledger.rules() < FLEET_RULES {
        return Err(Refusal::OlderRules(FLEET_RULES));
    }
    match tx {
        FleetTx::Start(signed) => start(ledger, height, time, signed),
        FleetTx::Record(signed) => record(ledger, height, time, signed),
        FleetTx::Control(signed) if signed.payload.action == Action::CancelOnOwnDevices => {
            cancel_on_own_devices(ledger, height, signed)
        }
        FleetTx::Control(signed) => control(ledger, height, time, signed),
        FleetTx::Labels(signed) => ledger.set_labels(signed, time),
        FleetTx::Edge(signed) => ledger.set_edge(signed, time),
        FleetTx::Revoke(signed) => ledger.revoke(signed, time),
    }
}

/// A command that names a device, if the device has no record yet.
fn unrecorded<'a>(
    ledger: &'a Ledger,
    job: &JobId,
    device: &PublicKey,
) -> Result<(&'a LedgerCommand, &'a DeviceProgress), Refusal> {
    let command = ledger.command(job).ok_or(Refusal::UnknownCommand(*job))?;
    let progress = command.progress(device).ok_or(Refusal::NotNamed(*device))?;
    if progress.recorded.is_some() {
        Err(Refusal::Recorded(*device))
    } else {
        Ok((command, progress))
    }
}

fn start(
    ledger: &mut Ledger,
    height: Height,
    time: Time,
    signed: &Signed<Start>,
) -> Result<(), Refusal> {
    let (Start { job, attempt, nonce }, device) = (signed.payload, signed.by);
    let (command, progress) = unrecorded(ledger, &job, &device)?;
    let last = progress.started.map_or(0, |started| started.attempt);
    if attempt != last + 1 || attempt > command.command().attempts() {
        return Err(Refusal::AlreadyStarted(device));
    }
    if let Some(hold) = StartRules::new(ledger, command, time).hold(&device, progress.wave) {
        return Err(Refusal::Held(device, hold));
    }
    let started = Some(Started { attempt, nonce, height, time });
    ledger.fleet.change(&job, |command| {
        command.devices.update(&Digest(device.0), |progress| progress.started = started);
    });
    Ok(())
}

fn record(
    ledger: &mut Ledger,
    height: Height,
    time: Time,
    signed: &Signed<DeviceRecord>,
) -> Result<(), Refusal> {
    let (DeviceRecord { job, end, .. }, device) = (&signed.payload, signed.by);
    let (command, progress) = unrecorded(ledger, job, &device)?;
    progress.started.ok_or(Refusal::NotStarted(device))?;
    ledger.owner_and_labels(&device).ok_or(Refusal::NotADevice(device))?;
    let (record, position) = (Arc::new(signed.payload.clone()), command.rollout.recorded);
    let recorded = Some(Recorded { record, height, time, position });
    ledger.fleet.change(job, |command| {
        command.devices.update(&Digest(device.0), |progress| progress.recorded = recorded);
        command.rollout.recorded += 1;
        command.rollout.failed += u32::from(!end.is_completed());
        pause_on_failures(command);
    });
    Ok(())
}

fn pause_on_failures(record: &mut LedgerCommand) {
    let (command, rollout) = (record.command(), &record.rollout);
    let (failures, open) =
        (rollout.failed - rollout.failed_before_resume, command.devices_in(rollout.open_waves));
    let is_reached = command.pause_on.is_some_and(|threshold| threshold.is_reached(failures, open));
    if is_reached && rollout.halt.is_none() && !record.has_all_records() {
        record.rollout.halt = Some(Halt::Paused(PauseCause::Failures));
    }
}

fn control(
    ledger: &mut Ledger,
    height: Height,
    time: Time,
    signed: &Signed<Control>,
) -> Result<(), Refusal> {
    let Control { job, after, action } = signed.payload;
    let record = ledger.command(&job).ok_or(Refusal::UnknownCommand(job))?;
    let home = record.order.payload.home;
    if signed.by == home {
        ledger.owner_of(&home)?;
    } else if ledger.owner_signing_with(&signed.by).ok() != Some(ledger.owner_ever(&home)?) {
        return Err(Refusal::NotInCharge(signed.by));
    }
    if after != record.rollout.last_control || after >= height {
        return Err(Refusal::Outdated);
    }
    let (command, mut rollout) = (record.command(), record.rollout);
    let has_next_wave = command.has_wave_after(rollout.open_waves);
    match (action, rollout.halt) {
        (Action::OpenNextWave, None) if has_next_wave => rollout.open_waves += 1,
        (Action::Pause(cause), None) => rollout.halt = Some(Halt::Paused(cause)),
        (Action::Resume, Some(Halt::Paused(_))) => {
            (rollout.halt, rollout.failed_before_resume, rollout.resumed_at) =
                (None, rollout.failed, Some(time));
        }
        (Action::Cancel, None | Some(Halt::Paused(_))) => rollout.halt = Some(Halt::Cancelled),
        _ => return Err(Refusal::NothingNew),
    }
    (rollout.last_control, rollout.last_control_time) = (height, time);
    ledger.fleet.change(&job, |record| {
        record.rollout = Rollout { version: record.rollout.version, ..rollout };
    });
    Ok(())
}

fn cancel_on_own_devices(
    ledger: &mut Ledger,
    height: Height,
    signed: &Signed<Control>,
) -> Result<(), Refusal> {
    if ledger.rules() < DEVICE_OWNER_RULES {
        return Err(Refusal::OlderRules(DEVICE_OWNER_RULES));
    }
    let Control { job, after, .. } = signed.payload;
    let record = ledger.command(&job).ok_or(Refusal::UnknownCommand(job))?;
    let owner = ledger.owner_signing_with(&signed.by).ok();
    let owner = ledger.device_owners(record).find(|other| Some(*other) == owner);
    let owner = owner.ok_or(Refusal::NotInCharge(signed.by))?;
    if record.cancelled_by.contains(&owner) {
        return Err(Refusal::NothingNew);
    }
    // This stays outside the home's sequence of controls. Otherwise a home that pauses and resumes
    // in every block could keep the owner out.
    if after != record.ordered || after >= height {
        return Err(Refusal::Outdated);
    }
    ledger.fleet.change(&job, |record| {
        record.cancelled_by.insert(owner);
    });
    Ok(())
}
