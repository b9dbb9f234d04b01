//! An order that lasts while its network adopts new rules.

use super::{join, open_order, report_of, settle_next_task};
use crate::test_network::{api_client::ApiClient, found, program, until, up_all};
use api::request::list::{CloseJob, GetHead};
use protocol::{PROOF_RULES, Params, TaskIndex};

#[test]
fn one_receipt_holds_results_from_before_and_after_homes_sign() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let homes = found(dir, 2, 1, Params { rules: PROOF_RULES - 1, ..Params::default() });
    program(dir);
    let mut nodes = up_all(dir, &homes);
    nodes.iter_mut().for_each(|node| node.ready(2));
    // The genesis does not name this home, so the receipt must prove that it is a member.
    let home = join(&nodes[0], &["invite"], "guest");
    let (client, job) = (ApiClient::of(&home.data), open_order(&home));
    settle_next_task(&home, job, TaskIndex(0));
    until("the new rules", || client.call(GetHead {}).unwrap().rules);
    settle_next_task(&home, job, TaskIndex(1));
    client.call(CloseJob { job }).unwrap();
    assert_eq!(report_of(&home, job).settled.len(), 2);
}
