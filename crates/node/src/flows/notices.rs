//! Says why the parts of a flow wait or stand, and what will go wrong.

use super::{info::lag, stage::EARLY_STEPS};
use api::{FlowNotice, NoticeLevel};
use client::text::{format_duration, format_size, format_time};
use protocol::{
    Time,
    flow::{SinkAddress, TRIAL, side_name},
};
use std::time::Duration;
use work::flow::{Flow, RunState};

/// How long before the end of its order a flow warns.
const WARNING_MS: u64 = 2 * 86_400_000;
/// A sink whose oldest line has waited so long is worth a notice.
const SLOW_SINK_MS: u64 = 30_000;

/// The notices of one flow.
struct Notices<'a> {
    name: &'a str,
    flow: &'a Flow,
    now: Time,
    all: Vec<FlowNotice>,
}

pub(super) fn notices(name: &str, flow: &Flow, now: Time) -> Vec<FlowNotice> {
    let mut notices = Notices { name, flow, now, all: Vec::new() };
    if flow.state == RunState::Running {
        notices.problems();
        notices.orders();
        notices.stages();
        notices.buffers();
        notices.sinks();
    } else if !flow.is_finished() {
        let state = if flow.state == RunState::Paused { "paused" } else { "stopped" };
        let next = format!("let it go on with: polity stream resume {name}");
        notices.add(NoticeLevel::Waiting, None, format!("the flow is {state}"), Some(next));
    }
    notices.all.sort_by_key(|notice| notice.level);
    notices.all
}

impl Notices<'_> {
    fn add(
        &mut self,
        level: NoticeLevel,
        part: Option<&str>,
        message: String,
        next: Option<String>,
    ) {
        self.all.push(FlowNotice { level, part: part.map(Into::into), message, next });
    }

    fn problems(&mut self) {
        for (part, problem) in &self.flow.problems {
            let level =
                if problem.is_permanent { NoticeLevel::Failed } else { NoticeLevel::Retrying };
            let part = Some(part.as_str()).filter(|part| !part.starts_with('.'));
            self.add(level, part, problem.message.clone(), problem.next.clone());
        }
    }

    /// A machine with the owner's key renews an order at half of its time.
    fn orders(&mut self) {
        let next = "start a machine of this cluster that has owner.key in its data directory, with: \
                    polity up. The flow then renews the order by itself";
        let needed = self.flow.needed_terms();
        let orders = needed.iter().map(|terms| self.flow.order(terms));
        let Some(first_to_end) = orders.min_by_key(|order| order.map(|order| order.last_use()))
        else {
            return;
        };
        let (level, message) = match first_to_end.filter(|order| self.now < order.last_use()) {
            Some(order)
                if order.expires.since_ms(self.now)
                    > WARNING_MS.min(order.lifetime_ms() * 2 / 5) =>
            {
                return;
            }
            Some(order) => (
                NoticeLevel::Warning,
                format!(
                    "the flow's standing order is not renewed, so its stages stand from {} on",
                    format_time(order.last_use())
                ),
            ),
            None if self.flow.closed_orders.is_empty() && first_to_end.is_none() => {
                let message = "the flow opens its standing order".into();
                return self.add(NoticeLevel::Waiting, None, message, None);
            }
            None => (
                NoticeLevel::Retrying,
                "the stages wait for a new standing order; no line is lost".to_string(),
            ),
        };
        self.add(level, None, message, Some(next.into()));
    }

    fn stages(&mut self) {
        for (name, spec) in &self.flow.spec.stages {
            let stage = &self.flow.stages[name];
            let largest = stage.states.iter().flatten().map(|state| state.size_bytes).max();
            if let Some(size_bytes) = largest.filter(|size| *size > spec.state_bytes / 2) {
                let (size, limit) = (format_size(size_bytes), format_size(spec.state_bytes));
                let message =
                    format!("the state of a shard has {size}, and the stage stands at {limit}");
                let next = "let the program forget old keys, or raise 'state' in the flow's file and run \
                            that again";
                self.add(NoticeLevel::Warning, Some(name), message, Some(next.into()));
            }
            if self.flow.awaits_swap(name) {
                let message = format!("it waits until {} has caught up", side_name(name, TRIAL));
                let next =
                    format!("to give up: polity stream try {} --stage {name} --drop", self.name);
                self.add(NoticeLevel::Waiting, Some(name), message, Some(next));
            }
            if self.flow.streams[name].batches - stage.confirmed >= EARLY_STEPS {
                let message = "it waits until replicas have confirmed its early results".into();
                self.add(NoticeLevel::Waiting, Some(name), message, None);
            }
        }
    }

    fn buffers(&mut self) {
        for part in self.flow.sources.keys().chain(self.flow.spec.stages.keys()) {
            let full =
                self.flow.full_stream(part).filter(|stream| !self.flow.streams[stream].ended);
            let Some(stream) = full else { continue };
            let Some((reader, bytes)) = self.flow.slowest_reader(&stream) else { continue };
            let message = format!(
                "it waits for {reader}, which is {} behind in {stream}",
                format_size(bytes)
            );
            self.add(NoticeLevel::Waiting, Some(part), message, None);
        }
    }

    fn sinks(&mut self) {
        for (name, spec) in &self.flow.spec.sinks {
            let cursor = self.flow.sinks[name].cursor;
            let (_, waited_ms) = lag(&self.flow.streams[&spec.input], cursor, self.now);
            let has_lines = cursor.lines < self.flow.offered_lines(&spec.input, spec.wait);
            if !has_lines || waited_ms < SLOW_SINK_MS || self.flow.problems.contains_key(name) {
                continue;
            }
            let next = match &spec.to {
                SinkAddress::Api {} => Some("read them with: polity stream run FILE".into()),
                to if to.is_local() => Some(format!(
                    "it writes on the node {}; see whether that runs: polity cluster status",
                    self.flow.machine.short()
                )),
                _ => None,
            };
            let message = format!(
                "lines have waited for {}",
                format_duration(Duration::from_millis(waited_ms))
            );
            self.add(NoticeLevel::Waiting, Some(name), message, next);
        }
    }
}
