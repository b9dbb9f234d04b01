//! Sample answers about measured boot and the key schedule.

use api::{BootInfo, BootState, BootValue, KeySchedule, TpmInfo};
use identity::PublicKey;
use protocol::Time;

const NODE: PublicKey = PublicKey([3; 32]);

fn values(byte: &str) -> Vec<BootValue> {
    vec![BootValue { pcr: 4, sha256: byte.repeat(32) }]
}

pub(crate) fn tpm() -> TpmInfo {
    TpmInfo {
        node: NODE,
        fingerprint: "01".repeat(32),
        has_certificate: true,
        values: values("02"),
    }
}

pub(crate) fn checked() -> BootInfo {
    BootInfo {
        node: NODE,
        fingerprint: tpm().fingerprint,
        maker: Some("CN=Maker".into()),
        state: BootState::Changed,
        reason: Some("PCR 4 changed".into()),
        pinned: values("03"),
        values: values("02"),
    }
}

pub(crate) fn key_schedule() -> KeySchedule {
    KeySchedule { node: NODE, every_ms: 1, next: Some(Time(2)), rotations_left: 3, problem: None }
}
