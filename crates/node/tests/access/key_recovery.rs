//! Services and flows after the recovery of a stolen key.

use crate::{
    storage::TestNetwork,
    test_network::{NOTHING, Node, api_client::ApiClient, until},
};
use api::{
    FlowState,
    request::list::{GetFlow, GetService, ListFlowOrders},
};
use std::fs;

/// The second flow has no stage, and so no order.
const FLOWS: [(&str, &str); 2] = [
    ("staged", "stage.all = { run = 'shop.wasm', in = 'in', verify = 'single' }"),
    ("plain", "sink.out = { in = 'in', to = 'out.txt' }"),
];

fn answers(node: &Node) -> bool {
    node.polity(&["service", "call", "shop"]).code == Some(0)
}

#[test]
fn a_recovery_stops_and_lists_services_and_flows_until_the_owner_starts_them() {
    let mut network = TestNetwork::up(2, |_| String::new());
    let dir = network.path("");
    let node = &*network.node(0);
    let api = ApiClient::of(&node.data);
    fs::write(dir.join("drawer.txt"), node.polity(&["key", "recovery"]).ok().out).unwrap();
    fs::write(dir.join("shop.wasm"), wat::parse_str(NOTHING).unwrap()).unwrap();
    node.polity(&["service", "run", "shop.wasm", "--owner", "owner 2"]).ok();
    for (name, part) in FLOWS {
        let file = format!("{name}.toml");
        fs::write(dir.join(&file), format!("source.in.from = 'http'\n{part}")).unwrap();
        node.polity(&["stream", "run", &file, "--detach"]).ok();
    }
    let service = || api.call(GetService { service: "shop".into() }).unwrap();
    let flows = || FLOWS.map(|(name, _)| api.call(GetFlow { flow: name.into() }).unwrap());
    let orders = || api.call(ListFlowOrders { flow: "staged".into() }).unwrap().len();
    until("the first order", || (orders() == 1).then_some(()));
    node.polity(&["key", "rotate"]).ok();
    assert!(answers(node));
    assert_eq!(flows().map(|flow| flow.state), [FlowState::Running; 2]);

    let told = node.polity(&["key", "rotate", "--recovery", "drawer.txt"]).ok().err;
    assert!(["shop", "staged", "plain"].iter().all(|name| told.contains(name)), "{told}");
    until("the service to stop", || service().instances.is_empty().then_some(()));
    assert!(!answers(node) && service().notices.concat().contains("revoked"));
    until("the flows to say why they stopped", || {
        let says = flows().map(|flow| flow.notices.iter().any(|it| it.message.contains("revoked")));
        (says == [true; 2]).then_some(())
    });
    assert_eq!((flows().map(|flow| flow.state), orders()), ([FlowState::Stopped; 2], 1));

    node.polity(&["service", "scale", "shop", "1"]).ok();
    assert!(answers(node));
    node.polity(&["stream", "resume", "plain"]).ok();
    network.kill(0);
    network.restart(0);
    network.polity(0, &["stream", "resume", "staged"]).ok();
    until("an order under the new key", || (orders() == 2).then_some(()));
    assert_eq!(flows().map(|flow| flow.state), [FlowState::Running; 2]);
}
