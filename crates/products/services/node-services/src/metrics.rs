//! The metrics of this cluster's services.

use node_core::metrics::MetricsText;
use protocol::service::{Phase, ServiceRecord};
use work::Work;

/// A gauge: its name, its help, and its value for one service.
type Gauge = (&'static str, &'static str, fn(&ServiceRecord) -> u64);

const GAUGES: [Gauge; 6] = [
    ("polity_service_instances_wanted", "Instances that a service should have", |service| {
        u64::from(service.wanted)
    }),
    ("polity_service_instances_running", "Its healthy instances, without children", |service| {
        let all = service.current.instances.iter();
        let running = all.filter(|(_, instance)| instance.status.phase == Phase::Running);
        running.filter(|(path, _)| path.parent().is_none()).count() as u64
    }),
    ("polity_service_instances_stuck", "Its instances and children that need help", |service| {
        service.current.instances.values().filter(|it| it.status.phase.is_stuck()).count() as u64
    }),
    ("polity_service_starts", "Starts of its programs on their present hosts", |service| {
        service.current.instances.values().map(|it| u64::from(it.status.starts)).sum()
    }),
    ("polity_service_update_failed", "1 if its last update was given up", |service| {
        u64::from(service.failed_update.is_some())
    }),
    ("polity_service_order_expiry_timestamp_seconds", "When its order ends", |service| {
        service.current.order.payload.expires.0 / 1_000
    }),
];

pub(crate) fn text(work: &Work) -> String {
    let mut text = MetricsText::default();
    for (name, help, value_of) in GAUGES {
        let lines = work.services().map(|(service, record)| (service.as_str(), value_of(record)));
        text.gauges(name, help, "service", lines);
    }
    text.into_string()
}
