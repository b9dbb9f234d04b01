//! Checks the flows of the node's cluster.

use super::Check;
use crate::diagnosis::flow_summary;
use api::{FlowInfo, FlowState};
use client::text;

/// One check for each flow with a problem, or one for all if none has any.
pub(super) fn checks(flows: &[FlowInfo]) -> Vec<Check> {
    let mut checks: Vec<_> = flows.iter().filter_map(problem).collect();
    let running = flows.iter().filter(|flow| flow.state == FlowState::Running).count();
    if checks.is_empty() && running > 0 {
        let flows = text::plural(running, "running flow");
        checks.push(Check::good("flows", format!("All is well with {flows}.")));
    }
    checks
}

fn problem(flow: &FlowInfo) -> Option<Check> {
    let failure = flow_summary::failure(flow);
    let notice = failure.or_else(|| flow_summary::problems(flow).next())?;
    let text = format!("Flow {}: {}.", flow.name, flow_summary::headline(notice));
    let check =
        if failure.is_some() { Check::bad("flows", text) } else { Check::warn("flows", text) };
    let explain = || format!("polity stream explain {}", flow.name);
    Some(check.next(notice.next.clone().unwrap_or_else(explain)))
}
