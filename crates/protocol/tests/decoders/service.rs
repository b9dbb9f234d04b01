//! Specimens of a service in a box, and of what its home and its host tell each other.

use identity::{Digest, PublicKey};
use objects::{Cid, Codec};
use protocol::service::{
    BoxProgram, Cost, ImageItem, ItemContent, LicenceOrder, Program, Service,
    message::{Assignments, HostCapacity, HostReply, HostRequest, Poll, Report, ReportAck},
};

pub(super) fn service() -> Service {
    let program =
        BoxProgram::new(Cid::of_value(&image_page()), "x86_64".into(), vec!["/bin/run".into()]);
    let variables = [("MODE".into(), Some("fast".into()))].into();
    Service { variables, ..Service::of(Program::Box(program)) }
}

pub(super) fn image_page() -> Vec<ImageItem> {
    let item = |path: &str, content| ImageItem {
        path: path.into(),
        content,
        mode: 0o755,
        uid: 0,
        gid: 7,
        modified: 0,
    };
    vec![
        item("bin", ItemContent::Directory),
        item("bin/run", ItemContent::File(Cid::of(Codec::Raw, b"run"), 3)),
        item("sbin", ItemContent::Link("bin".into())),
    ]
}

pub(super) fn request() -> HostRequest {
    let standby = [Cid::of_value(&service())].into();
    HostRequest::Poll(Poll {
        cluster: Digest([1; 32]),
        revision: 2,
        digest: Digest([3; 32]),
        assignments: Some(Assignments { instances: Vec::new(), standby }),
        seen: Some(ReportAck { stamp: 4, change_count: 5 }),
        wait_ms: 1_000,
    })
}

pub(super) fn reply() -> HostReply {
    let digest = Some(Digest([3; 32]));
    let capacity = HostCapacity::default();
    HostReply::Report(Report { stamp: 4, change_count: 5, digest, capacity, instances: Vec::new() })
}

pub(super) fn licence_order() -> LicenceOrder {
    let [buyer, seller, node] = [1, 2, 3].map(|n| PublicKey([n; 32]));
    let limits = protocol::fleet::GrantLimits {
        calls: Some(9),
        paths: ["/v1".into()].into(),
        ..Default::default()
    };
    let cost = Cost { call: protocol::accounts::Amount::from_units(2), ..Cost::default() };
    LicenceOrder {
        buyer,
        seller,
        node,
        service: "a".into(),
        limits,
        time: protocol::Time(1),
        minutes: 60,
        cost,
    }
}
