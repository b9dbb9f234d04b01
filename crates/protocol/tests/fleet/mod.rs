//! Commands to devices: the steps of a device, the decisions of the home, and receipts.

mod journal;
mod licences;
mod receipts;
mod waves;

use crate::decoders::specimens::command as fixture;
use identity::Digest;
use protocol::{
    Height, Time,
    fleet::{DeviceStatus, Recorded, Started},
};

/// A device of the first wave that may begin.
fn free() -> DeviceStatus {
    let device = fixture::key(101).public();
    DeviceStatus { device, wave: 1, started: None, recorded: None, hold: None, online: None }
}

/// A device that began at time 0.
fn running(attempt: u8, nonce: u8) -> DeviceStatus {
    let started = Started { attempt, nonce: Digest([nonce; 32]), height: Height(4), time: Time(0) };
    DeviceStatus { started: Some(started), ..free() }
}

fn completed() -> DeviceStatus {
    let record = fixture::completion().into();
    let recorded = Recorded { record, height: Height(5), time: Time(0), position: 0 };
    DeviceStatus { recorded: Some(recorded), ..running(1, 1) }
}
