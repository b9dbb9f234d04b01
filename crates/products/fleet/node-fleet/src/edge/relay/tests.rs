//! Tests of the relay with a broker that loses, repeats and reorders, and with strangers on it.

use super::*;
use bytes::Bytes;
use identity::{SecretKey, canonical};
use objects::{Cid, Codec};
use protocol::{
    Height, Time,
    fleet::{
        DeviceEnd, Hold, Started,
        edge::{OUTPUT_BYTES, Program},
    },
};

const NETWORK: NetworkId = NetworkId(Digest([9; 32]));

fn key(seed: u8) -> SecretKey {
    SecretKey::from_seed([seed; 32])
}

fn job(number: u8) -> JobId {
    JobId(Cid::of_value(&number))
}

/// The relay of node 0 with device 1, which is online in session 1.
fn relay() -> Relay {
    let mut relay = Relay::new(key(0).public(), NETWORK);
    relay.set_devices(&[key(1).public()].into());
    relay.receive(&presence(1, true));
    relay
}

fn presence(session: u8, online: bool) -> Vec<u8> {
    let presence = Presence { node: key(0).public(), session: Digest([session; 32]), online };
    canonical::encode(&DeviceMessage::Presence(Signed::new(presence, NETWORK, &key(1))))
}

fn start(number: u8, attempt: u8) -> Vec<u8> {
    let start = Start { job: job(number), attempt, nonce: Digest([7; 32]) };
    canonical::encode(&DeviceMessage::Start(Signed::new(start, NETWORK, &key(1))))
}

fn report(number: u8, signer: u8, stdout: Vec<u8>) -> Report {
    let record = DeviceRecord {
        stdout: Some(Cid::of(Codec::Raw, &stdout)),
        ..DeviceRecord::new(job(number), DeviceEnd::Failed, "")
    };
    let record = Signed::new(record, NETWORK, &key(signer));
    Report { record, stdout: stdout.into(), stderr: Bytes::new() }
}

fn encode(report: Report) -> Vec<u8> {
    canonical::encode(&DeviceMessage::Report(report.into()))
}

fn command(number: u8, has_started: bool, hold: Option<Hold>) -> OpenCommand {
    let started = Started { attempt: 1, nonce: Digest([7; 32]), height: Height(1), time: Time(1) };
    let (device, started) = (key(1).public(), has_started.then_some(started));
    OpenCommand {
        job: job(number),
        submitter: key(5).public(),
        wants_access: false,
        attempts: 1,
        program: ProgramState::Ready(Program::Other("WebAssembly".into())),
        statuses: vec![DeviceStatus {
            device,
            wave: 1,
            started,
            recorded: None,
            hold,
            online: None,
        }],
    }
}

#[test]
fn an_instruction_is_repeated_until_the_device_answers() {
    let (mut relay, now) = (relay(), Instant::now());
    let seconds_with_instructions = |relay: &mut Relay, seconds: std::ops::Range<u64>| {
        let due = |at: &u64| !relay.due_instructions(now + Duration::from_secs(*at)).is_empty();
        seconds.filter(due).collect::<Vec<_>>()
    };
    assert_eq!(seconds_with_instructions(&mut relay, 0..10), [0; 0]);
    relay.set_commands(vec![command(1, false, None)]);
    assert_eq!(seconds_with_instructions(&mut relay, 10..35), [10, 12, 16, 24, 32]);
    relay.receive(&start(1, 1));
    assert_eq!(seconds_with_instructions(&mut relay, 35..60), [0; 0]);
    assert_eq!(relay.changed_txs().unwrap().len(), 1);
    relay.set_commands(vec![command(1, true, None)]);
    assert_eq!(relay.changed_txs(), Some(Vec::new()));
    assert_eq!(seconds_with_instructions(&mut relay, 60..63), [60, 62]);
}

#[test]
fn a_late_last_will_does_not_end_a_newer_session_and_an_offline_device_is_called() {
    let mut relay = relay();
    relay.set_commands(vec![command(1, false, None)]);
    relay.receive(&presence(2, true));
    relay.receive(&presence(1, false));
    assert_eq!(relay.changed_presence(), Some([key(1).public()].into()));
    assert_eq!(relay.due_instructions(Instant::now())[0].session, Some(Digest([2; 32])));
    relay.receive(&presence(2, false));
    assert_eq!(relay.changed_presence(), Some(BTreeSet::new()));
    let call = Instruction { device: key(1).public(), session: None, command: None };
    assert_eq!(relay.due_instructions(Instant::now()), [call]);
}

#[test]
fn only_the_first_valid_report_of_a_device_that_has_started_is_kept() {
    let mut relay = relay();
    relay.set_commands(vec![command(1, true, None), command(2, false, Some(Hold::Wave))]);
    let valid = report(1, 1, b"first".to_vec());
    let mut forged = report(1, 2, b"forged".to_vec());
    forged.record.by = key(1).public();
    for refused in [
        b"\xffno CBOR".to_vec(),
        encode(report(1, 2, b"a stranger".to_vec())),
        encode(forged),
        encode(report(2, 1, b"not started".to_vec())),
        encode(report(3, 1, b"no such command".to_vec())),
        encode(report(1, 1, vec![0; OUTPUT_BYTES + 1])),
        encode(Report { stdout: "other bytes".into(), ..valid.clone() }),
        encode(Report { stderr: "not in the record".into(), ..valid.clone() }),
        start(1, 1),
        start(1, 2),
        start(2, 1),
    ] {
        relay.receive(&refused);
    }
    assert_eq!((relay.take_reports(), relay.changed_txs()), (Vec::new(), Some(Vec::new())));
    let second = encode(report(1, 1, b"second".to_vec()));
    relay.receive(&encode(valid.clone()));
    relay.receive(&second);
    assert_eq!(relay.take_reports(), std::slice::from_ref(&valid));
    relay.add_records([valid.record.clone()].into_iter());
    relay.receive(&second);
    assert_eq!(relay.take_reports(), []);
    assert_eq!(relay.changed_txs(), Some(vec![FleetTx::Record(valid.record)]));
}

#[test]
fn a_device_gets_one_command_at_a_time_and_none_blocks_it_for_long() {
    let chosen = |commands| {
        let mut relay = relay();
        relay.set_commands(commands);
        relay.due_instructions(Instant::now()).pop().map(|it| it.command.unwrap().job)
    };
    let (free, paused) = (|number| command(number, false, None), Some(Hold::Paused));
    let with = |program, command| OpenCommand { program, ..command };
    assert_eq!(chosen(vec![free(1), free(2)]), Some(job(1)));
    assert_eq!(chosen(vec![free(1), command(2, true, paused)]), Some(job(2)));
    assert_eq!(chosen(vec![command(1, false, paused), free(2)]), Some(job(2)));
    assert_eq!(chosen(vec![with(ProgramState::Fetching, free(1)), free(2)]), None);
    assert_eq!(chosen(vec![with(ProgramState::Unavailable, free(1)), free(2)]), Some(job(2)));
    let may_repeat = || OpenCommand { attempts: 3, ..command(1, true, paused) };
    assert_eq!(chosen(vec![may_repeat(), free(2)]), Some(job(2)));
    assert_eq!(chosen(vec![may_repeat()]), Some(job(1)));
}

#[test]
fn a_device_that_has_started_an_aborted_command_gets_the_reason_and_no_program() {
    let mut relay = relay();
    relay.set_commands(vec![command(1, true, Some(Hold::Cancelled))]);
    let told = relay.due_instructions(Instant::now()).pop().unwrap().command.unwrap();
    let expected = (Some(Hold::Cancelled.to_string()), None, NextAttempt::Never);
    assert_eq!((told.stop, told.program, told.next), expected);
}
