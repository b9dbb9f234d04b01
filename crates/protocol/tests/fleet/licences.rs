//! The limits of grants, the price of a licence, and what a service expects of its host.

use identity::{NetworkId, PublicKey, SecretKey};
use protocol::{
    Time,
    accounts::{ACCOUNT_RULES, Amount},
    fleet::{Grant, GrantChain, GrantLimits},
    service::{Cost, Expectations, Features, LicenceOrder},
};

fn order(limits: GrantLimits) -> LicenceOrder {
    let [call, gib, minute] = ["0.05", "2", "0.001"].map(|price| price.parse().unwrap());
    let [buyer, seller, node] = [1, 2, 3].map(|n| PublicKey([n; 32]));
    let cost = Cost { call, gib, minute, ..Cost::default() };
    LicenceOrder {
        buyer,
        seller,
        node,
        service: "a".into(),
        limits,
        time: Time(1),
        minutes: 60,
        cost,
    }
}

fn sign(
    parent: Option<&GrantChain>,
    right: &str,
    limits: GrantLimits,
) -> Result<GrantChain, String> {
    let grant = Grant { may: [right.parse().unwrap()].into(), ..order(limits).grant() };
    GrantChain::sign(parent, grant, NetworkId::FOUNDING, &SecretKey::from_seed([1; 32]))
        .map_err(|error| error.to_string())
}

fn calls(count: u64) -> GrantLimits {
    GrantLimits { calls: Some(count), bytes: Some(1 << 29), ..GrantLimits::default() }
}

#[test]
fn a_path_covers_only_what_every_server_finds_below_it() {
    let limits = GrantLimits { paths: ["/v1/".into()].into(), ..GrantLimits::default() };
    for path in ["/v1", "/v1/", "/v1/a.b/caf%C3%A9%20"] {
        assert!(limits.allows_path(path), "{path}");
    }
    for path in
        r"/ /v10 /V1 //v1 /v1/../a /v1/..;/a /v1/%2E./a /v1/a%2f..%2f.. /v1/%252e /v1/a\.. /v1/%"
            .split(' ')
    {
        assert!(!limits.allows_path(path), "{path}");
    }
}

#[test]
fn the_shares_of_an_offline_licence_add_up_to_it() {
    let limits = GrantLimits { nodes: [1, 2, 3].map(|n| PublicKey([n; 32])).into(), ..calls(1) };
    for total in [1, 2, 1_000, u64::MAX] {
        assert_eq!((0..5).map(|n| limits.share_of(&PublicKey([n; 32]), total)).sum::<u64>(), total);
    }
}

#[test]
fn no_holder_escapes_its_limits_by_passing_a_grant_on() {
    let licence = sign(None, "call:a", calls(9)).unwrap();
    assert_eq!(licence.rules(), ACCOUNT_RULES);
    for limits in [GrantLimits::default(), calls(1)] {
        assert!(sign(Some(&licence), "call:a", limits).unwrap_err().contains("passed on"));
    }
    assert!(sign(None, "run", calls(9)).unwrap_err().contains("exactly one right"));
    let budget = |units: Option<u64>| GrantLimits {
        budget: units.map(Amount::from_units),
        ..GrantLimits::default()
    };
    let guest = sign(None, "submit", budget(Some(5))).unwrap();
    let narrows = |units| sign(Some(&guest), "submit", budget(units)).is_ok();
    assert_eq!([Some(5), Some(6), None].map(narrows), [true, false, false]);
    assert!(!guest.last().payload.reads_api() && sign(Some(&guest), "read", budget(None)).is_err());
}

#[test]
fn an_order_costs_the_sum_of_its_parts_and_limits_all_that_has_a_price() {
    assert_eq!(order(calls(1_000)).amount().unwrap().to_string(), "51.06");
    let nodes = [PublicKey([3; 32])].into();
    for (limits, reason) in [
        (GrantLimits { calls: None, ..calls(1) }, "--calls"),
        (GrantLimits { bytes: None, ..calls(1) }, "--bytes"),
        (GrantLimits { offline: true, nodes, ..calls(1) }, "not for sale"),
        (calls(u64::MAX), "order less"),
    ] {
        assert!(order(limits).amount().unwrap_err().to_string().contains(reason), "{reason}");
    }
}

#[test]
fn a_host_and_a_service_use_the_newest_api_that_both_have() {
    let host = Features { box_api: [1, 2, 4].into(), ..Features::current([].into(), true) };
    let expects = Expectations { api: [1, 2, 3].into(), config: None };
    assert_eq!(host.negotiate(&expects), Ok(2));
    assert_eq!(host.negotiate(&Expectations::default()), Ok(1));
    assert!(Features::of_old_host().negotiate(&expects).unwrap_err().contains("service/2"));
}
