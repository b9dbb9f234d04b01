//! Says why the parts of a flow wait or have failed, and what will go wrong.

use crate::{info::lag, orders::ORDER_TASKS, revoked_keys, stage::EARLY_STEPS};
use api::{FlowNotice, NoticeLevel};
use dataflow::Loss;
use offline::text::{format_duration, format_number, format_size, format_time};
use protocol::{
    DAY_MS, Time,
    flow::{DEAD, SinkAddress, SourceAddress, TRIAL, side_name},
    limits,
};
use std::time::Duration;
use work::{
    Work,
    flow::{Flow, FlowOrder, RunState, Stage},
};

/// How long before the end of its order a flow warns.
const WARNING_MS: u64 = 2 * DAY_MS;
/// A sink whose oldest line has waited this long is worth a notice.
const SLOW_SINK_MS: u64 = 30_000;
/// Likewise a source of files that has found nothing for this long.
const SILENT_SOURCE_MS: u64 = 3_000;
/// Likewise a shard that is this far behind another one, in event time.
const QUIET_SHARD_MS: i64 = 300_000;
/// How long a source warns that it may have lost lines. Its dead lines stay longer.
const LOSS_MS: u64 = DAY_MS;

/// How long the lines of a running flow may lack a field, since the first ones may be of another kind.
const MISSING_FIELD_MS: u64 = 10_000;

pub(crate) const RENEWAL_ADVICE: &str = "start a machine of this cluster that has owner.key in its data \
    directory, with: polity up. The flow then renews the order by itself";
pub(crate) const STATE_ADVICE: &str =
    "let the program forget old keys, or raise 'state' in the flow's file and run that again";

/// The notices of one flow.
struct Notices<'a> {
    name: &'a str,
    flow: &'a Flow,
    now: Time,
    all: Vec<FlowNotice>,
}

pub(crate) fn notices(work: &Work, name: &str, flow: &Flow, now: Time) -> Vec<FlowNotice> {
    let mut notices = Notices { name, flow, now, all: Vec::new() };
    if flow.state == RunState::Running {
        notices.problems();
        notices.orders(work);
        notices.stages();
        notices.sources();
        notices.buffers();
        notices.sinks();
    } else if flow.problems.values().any(|problem| problem.message == revoked_keys::STOPPED) {
        notices.problems();
    } else if !flow.is_finished() {
        let state = if flow.state == RunState::Paused { "paused" } else { "stopped" };
        let next = format!("let it go on with: polity stream resume {name}");
        notices.add(NoticeLevel::Waiting, None, format!("the flow is {state}"), Some(next));
    }
    notices.losses();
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
    fn orders(&mut self, work: &Work) {
        let tasks =
            |order: &FlowOrder| work.job(&order.job).map_or(0, |record| record.task_count());
        let warning = |terms| match self.flow.order(terms) {
            None if self.flow.closed_orders.is_empty() => {
                Some((NoticeLevel::Waiting, "the flow opens its standing order".into()))
            }
            None => Some((NoticeLevel::Retrying, NO_ORDER.into())),
            Some(order) => order_warning(order, tasks(order), self.now),
        };
        if let Some((level, message)) = self.flow.needed_terms().iter().filter_map(warning).min() {
            self.add(
                level,
                None,
                message,
                (level != NoticeLevel::Waiting).then(|| RENEWAL_ADVICE.into()),
            );
        }
    }

    fn remarks(&mut self, name: &str, stage: &Stage) {
        if let Some(warning) = &stage.remarks.warning {
            let mut lines = warning.lines().map(String::from);
            let message = lines.next().unwrap_or_default();
            self.add(NoticeLevel::Warning, Some(name), message, lines.next());
        }
        let fields: Vec<_> =
            stage.remarks.missing_fields.iter().map(|field| format!("{field:?}")).collect();
        let has_read = stage.cursors.iter().all(|cursor| cursor.lines > 0);
        let is_due = self.flow.streams[name].ended
            || self.now.since_ms(self.flow.started) >= MISSING_FIELD_MS;
        if has_read && is_due && !fields.is_empty() {
            let message = format!("no line has had the field {}", fields.join(" or "));
            let next = "check the spelling; upper and lower case differ";
            self.add(NoticeLevel::Warning, Some(name), message, Some(next.into()));
        }
    }

    fn stages(&mut self) {
        for (name, spec) in &self.flow.spec.stages {
            let stage = &self.flow.stages[name];
            let largest = stage.states.iter().flatten().map(|state| state.size_bytes).max();
            if let Some(size_bytes) = largest.filter(|size| *size > spec.state_bytes / 2) {
                let (size, limit) = (format_size(size_bytes), format_size(spec.state_bytes));
                let message =
                    format!("the state of a shard has {size}; the stage fails above {limit}");
                self.add(NoticeLevel::Warning, Some(name), message, Some(STATE_ADVICE.into()));
            }
            if let Some(path) = &stage.ignored_file {
                let message = format!(
                    "its program writes the file {path:?}, which the next step does not get"
                );
                let next = "keep what the program must remember in the file 'state'";
                self.add(NoticeLevel::Warning, Some(name), message, Some(next.into()));
            }
            self.remarks(name, stage);
            if has_quiet_shard(stage) && !self.flow.streams[name].ended {
                let message =
                    "some shards have had no recent lines, so their windows stay open".into();
                let next = "send lines for their keys, or use fewer shards";
                self.add(NoticeLevel::Waiting, Some(name), message, Some(next.into()));
            }
            if self.flow.awaits_swap(name) {
                let message = format!("it waits until {} has caught up", side_name(name, TRIAL));
                let next =
                    format!("to give up: polity stream try {} --stage {name} --remove", self.name);
                self.add(NoticeLevel::Waiting, Some(name), message, Some(next));
            }
            if self.flow.streams[name].batches - stage.confirmed >= EARLY_STEPS {
                let message = "it waits until replicas have confirmed its early results".into();
                self.add(NoticeLevel::Waiting, Some(name), message, None);
            }
        }
    }

    fn sources(&mut self) {
        for (name, spec) in &self.flow.spec.sources {
            let SourceAddress::Files { path, follow: true } = &spec.from else { continue };
            let has_nothing =
                self.flow.streams[name].batches == 0 && !self.flow.problems.contains_key(name);
            if has_nothing && self.now.since_ms(self.flow.started) >= SILENT_SOURCE_MS {
                let message = format!("it has found no line in {path}");
                let next = "check the path. A last line counts once it ends with a newline";
                self.add(NoticeLevel::Waiting, Some(name), message, Some(next.into()));
            }
        }
    }

    fn losses(&mut self) {
        for (name, spec) in &self.flow.spec.sources {
            if matches!(spec.from, SourceAddress::Files { .. })
                && let Some(position) = &self.flow.sources[name].position
                && let Some(Loss { path, time }) = Loss::in_position(position)
                && self.now.since_ms(time) < LOSS_MS
            {
                let message = format!("it may have lost lines of {path} at {}", format_time(time));
                let next = format!(
                    "see why with: polity stream read {}/{}",
                    self.name,
                    side_name(name, DEAD)
                );
                self.add(NoticeLevel::Warning, Some(name), message, Some(next));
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
                SinkAddress::Api {} => Some(
                    "no client reads this sink; for to = \"stdout\", run: polity stream run FILE"
                        .into(),
                ),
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

/// Whether the watermark of a shard with a state is far behind that of another one.
fn has_quiet_shard(stage: &Stage) -> bool {
    let Some(latest) = stage.watermarks.iter().flatten().max() else { return false };
    let mut shards =
        stage.watermarks.iter().zip(&stage.states).filter(|(_, state)| state.is_some());
    shards.any(|(watermark, _)| {
        watermark.is_none_or(|own| latest.saturating_sub(own) > QUIET_SHARD_MS)
    })
}

const NO_ORDER: &str = "the stages wait for a new standing order; no line is lost";

/// Warns if an order with that many tasks should have been renewed.
fn order_warning(order: &FlowOrder, tasks: u32, now: Time) -> Option<(NoticeLevel, String)> {
    let halt = if now >= order.last_use() {
        return Some((NoticeLevel::Retrying, NO_ORDER.into()));
    } else if tasks > 2 * ORDER_TASKS {
        format!("after {} steps", format_number(limits::ADDITIONS as u64))
    } else if order.expires.since_ms(now) <= WARNING_MS.min(order.lifetime_ms() * 2 / 5) {
        format!("at {}", format_time(order.last_use()))
    } else {
        return None;
    };
    let message = format!("the flow's standing order is not renewed, so its stages halt {halt}");
    Some((NoticeLevel::Warning, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::{Cid, Codec};
    use protocol::{JobId, Verification, flow::OrderTerms};

    #[test]
    fn an_order_that_is_not_renewed_is_warned_of_two_days_ahead_or_when_it_fills() {
        const HOUR: u64 = 3_600_000;
        let program = Cid::of(Codec::Raw, b"");
        let (verification, limits, needs) =
            (Verification::SINGLE, Default::default(), Default::default());
        let order = FlowOrder {
            job: JobId(program),
            terms: OrderTerms { program, verification, limits, needs, price: None },
            issued: Time(0),
            expires: Time(168 * HOUR),
            finished: None,
            receipt: None,
        };
        let level =
            |tasks, hours| order_warning(&order, tasks, Time(hours * HOUR)).map(|found| found.0);
        let (warning, halted) = (Some(NoticeLevel::Warning), Some(NoticeLevel::Retrying));
        assert_eq!(
            [119, 120, 166, 167].map(|hours| level(0, hours)),
            [None, warning, warning, halted]
        );
        assert_eq!([ORDER_TASKS, 3 * ORDER_TASKS].map(|tasks| level(tasks, 1)), [None, warning]);
    }
}
