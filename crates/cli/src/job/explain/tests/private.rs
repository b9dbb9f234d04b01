//! Tests of explanations of private jobs.

use super::*;

#[test]
fn the_advice_for_a_private_job_is_about_the_named_owner() {
    let refused = Ineligible::Skipped { reason: SkipReason::Refused };
    for (misfit, cause, next) in [
        (refused, "may have blocked you", "once that is fixed: polity job cancel"),
        (
            Ineligible::Blocked,
            "your blocks and trust settings leave only 1",
            "polity trust unblock",
        ),
        (Ineligible::Offline, "Not connected", "polity up"),
    ] {
        let mut places = vec![scored(1, 900), ineligible(2, misfit)];
        places.extend([3, 4].map(|n| ineligible(n, Ineligible::Class)));
        let mut detail = queued(places);
        detail.order.payload.kind = protocol::Kind::Private;
        detail.order.payload.terms.needs.owners.insert(key(12));
        let job = JobFacts::new(&detail, &nodes(), &status()).job();
        check(&job, &[cause, "Of owners that the job does not name"], Some(next));
    }
}
