//! Has the fake node's answers about commands, and tests what the holder of a grant may request.

use super::{
    fake::{self, TestServer, job},
    send_raw,
};
use api::{
    CommandInfo, CommandSummary, GrantStatus, GrantToken, Reply,
    request::{
        AnyAnswer, AnyRequest as Any, Request,
        list::{CheckGrants, GetCommand, ListCommands, ListDevices, OrderCommand},
    },
};
use identity::{Digest, NetworkId, PublicKey, SecretKey, Signed};
use protocol::{
    End, Height, Job, Kind, Time,
    fleet::{
        Command, CommandStatus, DeviceCount, DeviceEnd, DeviceInfo, DeviceRecord, DeviceStatus,
        Follows, Grant, GrantChain, Halt, Hold, HolderProof, Launch, PauseCause, Permission,
        Recorded, Rollout, Started,
    },
};

const NETWORK: NetworkId = NetworkId(Digest([2; 32]));
const DEVICE: PublicKey = PublicKey([3; 32]);

pub(crate) fn chain() -> GrantChain {
    let (may, labels) = ([Permission::Run].into(), [("site".into(), "lab1".into())].into());
    let grant = Grant {
        holder: DEVICE,
        may,
        labels,
        issued: Time(1),
        until: Time(2),
        parent: None,
        limits: Default::default(),
    };
    GrantChain::sign(None, grant, NETWORK, &SecretKey::from_seed([1; 32])).unwrap()
}

pub(crate) fn order() -> Signed<Job> {
    let command = Command {
        devices: vec![DEVICE],
        waves: vec![1],
        pause_on: Some(DeviceCount::PerMille(20)),
        launch: Launch::Script("check.py".into()),
        follows: Some(Follows::Reruns(job())),
        grants: vec![chain()],
        ..Command::default()
    };
    let job = Job { kind: Kind::Fleet, command: Some(command.into()), ..fake::order().payload };
    Signed::new(job, NETWORK, &SecretKey::from_seed([1; 32]))
}

fn info() -> CommandInfo {
    let (height, time) = (Height(4), Time(5));
    let rollout = Rollout {
        open_waves: 1,
        halt: Some(Halt::Paused(PauseCause::Failures)),
        last_control: height,
        last_control_time: time,
        recorded: 1,
        failed: 1,
        failed_before_resume: 0,
        resumed_at: None,
        version: 3,
    };
    let record = DeviceRecord::new(job(), DeviceEnd::Ended(End::Exit(3)), "no space").into();
    let device = DeviceStatus {
        device: DEVICE,
        wave: 1,
        started: Some(Started { attempt: 1, nonce: Digest([7; 32]), height, time }),
        recorded: Some(Recorded { record, height, time, position: 0 }),
        hold: Some(Hold::WaitsFor(job())),
        online: Some(true),
    };
    let (order, devices) = (order().into(), vec![device]);
    let status = CommandStatus { job: job(), order, ordered: height, rollout, devices };
    CommandInfo { status, time, follow_ups: vec![job()] }
}

/// Answers a request about commands, devices or grants.
pub(crate) fn answer(request: &Any) -> Option<Reply<'static, AnyAnswer>> {
    Some(match request {
        Any::ListCommands(_) => ListCommands::reply(async {
            Ok(vec![CommandSummary::new(job(), &order(), info().status.rollout, false)])
        }),
        Any::GetCommand(_) => GetCommand::reply(async { Ok(info()) }),
        Any::ListDevices(_) => ListDevices::reply(async {
            let (labels, via) = (chain().last().payload.labels.clone(), Some(DEVICE));
            Ok(vec![DeviceInfo { device: DEVICE, owner: DEVICE, labels, via, online: None }])
        }),
        Any::CheckGrants(_) => CheckGrants::reply(async {
            Ok(vec![GrantStatus {
                calls_left: Some(1),
                bytes_left: Some(2),
                spent: Some(Default::default()),
                owner: DEVICE,
                holder: DEVICE,
                refusal: Some("revoked".into()),
                revoked: true,
            }])
        }),
        Any::OrderCommand(_)
        | Any::ChangeCommand(_)
        | Any::AddEdgeDevices(_)
        | Any::RemoveEdgeDevice(_)
        | Any::RevokeGrant(_) => OrderCommand::reply(async { Ok(()) }),
        _ => return None,
    })
}

#[tokio::test]
async fn the_holder_of_a_grant_reads_and_uploads_and_does_nothing_in_the_name_of_the_owner() {
    let server = TestServer::start().await;
    let proof = HolderProof { chain: chain(), issued: Time(1) };
    let token = GrantToken(Signed::new(proof, NETWORK, &SecretKey::from_seed([3; 32])));
    for (line, status) in [
        ("GET /v1/commands", 200),
        ("POST /v1/files", 200),
        ("POST /v1/jobs", 401),
        ("POST /v1/storage/chores", 401),
        ("POST /v1/flows", 401),
        ("POST /v1/devices", 401),
        ("POST /v1/invitations", 401),
        ("GET /v1/cluster/backup", 401),
    ] {
        let head = format!("host: 127.0.0.1\r\nconnection: close\r\nauthorization: Bearer {token}");
        let request = format!("{line} HTTP/1.1\r\n{head}\r\ncontent-length: 0\r\n\r\n");
        let answer = send_raw(server.addr(), request.as_bytes()).await;
        assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{line}: {answer}");
    }
}
