//! Checks that this machine can run the programs of other owners under gVisor.

use super::Check;
use api::{
    Code, NodeApi,
    lending::GvisorInfo,
    request::{
        call,
        list::{ListBorrowers, TestGvisor},
    },
};

const NAME: &str = "gvisor";

/// The test by the node, whose search path and control groups are those that count. `None` if the
/// node is too old for it, or if only its owner may ask.
pub(super) async fn of_node(node: &impl NodeApi, accepts_all_boxes: bool) -> Option<Check> {
    let tested = match call(node, TestGvisor {}).await {
        Err(error) if error.code != Code::Refused => return None,
        tested => tested.map_err(|error| error.message),
    };
    let borrowers = call(node, ListBorrowers {}).await.ok()?;
    let lends = borrowers.iter().any(|borrower| borrower.offer.is_some());
    let relies_on_limits = borrowers
        .iter()
        .any(|borrower| borrower.offer.is_some() && !borrower.without_control_groups);
    Some(match tested {
        Err(reason) if lends => {
            Check::bad(NAME, "This machine lends, but runs nothing for its borrowers.").next(reason)
        }
        Err(reason) if accepts_all_boxes => {
            let text = "With accept_boxes = \"all\", the services of other owners run here \
                        without gVisor, so one fault of the kernel exposes your keys.";
            Check::warn(NAME, text).next(reason)
        }
        Ok(GvisorInfo { lacks_control_groups: Some(reason), .. }) if relies_on_limits => {
            let text = format!("The node has lost its control groups ({reason}).");
            Check::bad(NAME, text).next("to lend without them, repeat: polity lend OWNER")
        }
        tested => of_machine(tested),
    })
}

/// Most machines never lend, so a missing gVisor is no fault.
pub(super) fn of_machine(tested: Result<GvisorInfo, String>) -> Check {
    match tested {
        Ok(GvisorInfo { version, lacks_control_groups }) => {
            let limits = lacks_control_groups
                .map(|reason| format!(" No control groups would bound a borrower ({reason})."));
            let limits = limits.unwrap_or_default();
            Check::good(NAME, format!("gVisor {version} works, so this machine can lend.{limits}"))
        }
        Err(reason) => Check::good(NAME, "This machine cannot lend to other owners.").next(reason),
    }
}
