//! The HTTP forms of the requests about devices, commands and grants.

use super::{cid, order, signed};
use api::{
    CommandChange,
    request::{
        AnyRequest, Request,
        list::{
            AddEdgeDevices, ChangeCommand, CheckGrants, GetCommand, ListCommands, ListDevices,
            OrderCommand, RemoveEdgeDevice, RevokeGrant,
        },
    },
};
use identity::PublicKey;
use protocol::{
    JobId, Time,
    fleet::{Grant, GrantChain, Permission, Revocation},
};

/// `ORDER` stands for [`order`].
pub(crate) fn forms() -> Vec<(AnyRequest, &'static str, &'static str)> {
    let (job, device) = (JobId(cid()), PublicKey([3; 32]));
    let (may, labels) = ([Permission::Run].into(), Default::default());
    let grant = Grant {
        holder: device,
        may,
        labels,
        issued: Time(1),
        until: Time(2),
        parent: None,
        limits: Default::default(),
    };
    let chain = GrantChain::try_from(vec![signed(grant)]).unwrap();
    vec![
        (
            OrderCommand { order: order().into(), dry_run: true }.into_any(),
            "POST /v1/commands",
            r#"{"order":ORDER,"dry_run":true}"#,
        ),
        (ListCommands { all: true }.into_any(), "GET /v1/commands?all=true", ""),
        (
            GetCommand { job, after: Some(2), wait_ms: Some(5) }.into_any(),
            "GET /v1/commands/CID?after=2&wait_ms=5",
            "",
        ),
        (
            ChangeCommand { job, change: CommandChange::Cancel }.into_any(),
            "POST /v1/commands/CID/changes",
            r#"{"change":"cancel"}"#,
        ),
        (ListDevices {}.into_any(), "GET /v1/devices", ""),
        (
            AddEdgeDevices { devices: vec![device], labels: [("a".into(), "b".into())].into() }
                .into_any(),
            "POST /v1/devices",
            r#"{"devices":["KEY"],"labels":{"a":"b"}}"#,
        ),
        (RemoveEdgeDevice { device }.into_any(), "DELETE /v1/devices/KEY", ""),
        (
            CheckGrants { chains: Vec::new() }.into_any(),
            "POST /v1/grants/checks",
            r#"{"chains":[]}"#,
        ),
        (
            RevokeGrant { revocation: signed(Revocation { chain }) }.into_any(),
            "POST /v1/grants/revocations",
            concat!(
                r#"{"revocation":{"payload":{"chain":[{"payload":{"holder":"KEY","may":["run"],"#,
                r#""issued":1,"until":2},"by":"KEY","signature":SIGNATURE}]},"#,
                r#""by":"KEY","signature":SIGNATURE}}"#
            ),
        ),
    ]
}
