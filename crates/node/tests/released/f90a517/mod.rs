//! Data that the release of commit f90a517 wrote, with commands, names, snapshots, a service and a flow.

mod background;
mod owners;

use super::User;
use crate::test_network::until;
use tempfile::TempDir;

/// The job of the node in the background, whose results are in `out`.
pub(super) const JOB: &str = "bafyreihhpglq6rc6z7b4vkvjhcvkdeajbrmtv4iwkz2af6x46tcae4dypi";
/// The directory `keep`, which that node has pinned as `kept`.
pub(super) const KEPT: &str = "bafybeigd4kwkpj6oardosdyin5p2sclsrdkrtasbsglqewt5f2sdqxtcim";

fn unpacked(archive: &str) -> TempDir {
    super::unpacked(&[&format!("../f90a517/{archive}")])
}

/// A user whose node in the background was of this release.
pub(super) fn user() -> User {
    User { home: unpacked("background") }
}

/// The answer of the service `echo`. The node first renews its order, if that has expired.
pub(super) fn call_service(user: &User) -> String {
    until("the service to answer", || {
        let answer = user.polity(&["service", "call", "echo"]);
        (answer.code != Some(122)).then(|| answer.ok().out)
    })
}

#[test]
fn every_setting_is_still_read() {
    toml::from_str::<node::Config>(include_str!("config.example.toml")).unwrap();
}
