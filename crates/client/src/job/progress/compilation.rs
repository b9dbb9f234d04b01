//! Tells a waiting user that nodes are compiling a program or installing its packages.

use super::names::OwnerNames;
use crate::text;
use api::{
    CompilationInfo, NodeApi,
    request::{call, list::ListCompilations},
};
use protocol::{JobId, Kind, TaskIndex};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The time between two lines about one compilation.
pub const LINE_INTERVAL: Duration = Duration::from_secs(15);
/// The pause before the node is asked.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// The node may wait for other nodes before it answers.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of nodes that a line names.
const NAMED: usize = 2;

/// Progress for people. It stays below 100, because the compiler has only begun the last function.
pub fn percent(permille: u16) -> u16 {
    (permille / 10).min(99)
}

/// Says where the program of a job is being compiled; without a job, whether the node compiles any.
/// `None` if nothing is known, which is not an error: a node of an earlier version cannot tell.
pub async fn describe(node: &impl NodeApi, job: Option<JobId>) -> Option<String> {
    let listed = timeout(ANSWER_TIMEOUT, call(node, ListCompilations { job })).await;
    let listed = listed.ok()?.ok().filter(|listed| !listed.is_empty())?;
    let names = timeout(ANSWER_TIMEOUT, OwnerNames::of_machines(node)).await.unwrap_or_default();
    let places = progress_text(&listed, &names)?;
    if let Some(job) = job
        && let Ok(Ok(detail)) = timeout(ANSWER_TIMEOUT, node.job(job, TaskIndex(0))).await
    {
        match detail.order.payload.kind {
            Kind::Linux => return Some(format!("installing the packages: {places}")),
            Kind::Image => return Some(format!("fetching the image: {places}")),
            _ => {}
        }
    }
    Some(format!("compiling the program: {places}"))
}

/// Like [`describe`], after a pause.
pub(super) async fn poll(node: &impl NodeApi, job: Option<JobId>) -> Option<String> {
    sleep(POLL_INTERVAL).await;
    describe(node, job).await
}

/// Waits for `work`, and passes an occasional line to `print` while the node is compiling.
pub async fn report_during<T>(
    node: &impl NodeApi,
    work: impl Future<Output = T>,
    print: impl Fn(&str),
) -> T {
    let mut work = std::pin::pin!(work);
    let mut lines = LinePace::default();
    loop {
        tokio::select! {
            done = &mut work => return done,
            found = poll(node, None) => {
                if let Some(line) = found.filter(|_| lines.is_due()) {
                    print(&line);
                }
            }
        }
    }
}

/// Allows one line in each [`LINE_INTERVAL`].
#[derive(Debug, Default)]
pub struct LinePace {
    next: Option<Instant>,
    pause: Duration,
    max_pause: Duration,
}

impl LinePace {
    /// For something that can take hours: the pause doubles after each line, up to `max_pause`.
    pub(crate) fn slowing_to(max_pause: Duration) -> Self {
        Self { max_pause, ..Self::default() }
    }

    /// Whether the caller should print a line now.
    pub fn is_due(&mut self) -> bool {
        let now = Instant::now();
        let is_due = self.next.is_none_or(|next| now >= next);
        if is_due {
            self.pause = LINE_INTERVAL.max(self.max_pause.min(self.pause * 2));
            self.next = Some(now + self.pause);
        }
        is_due
    }
}

fn progress_text(compilations: &[CompilationInfo], names: &OwnerNames) -> Option<String> {
    let place = |CompilationInfo { node, permille, .. }: &CompilationInfo| {
        let node = node.map_or("your node".into(), |node| format!("node {}", names.machine(&node)));
        format!("{}% on {node}", percent(*permille))
    };
    let mut places: Vec<_> = compilations.iter().take(NAMED).map(place).collect();
    if compilations.len() > NAMED {
        places.push(format!("and on {}", text::plural(compilations.len() - NAMED, "more node")));
    }
    (!places.is_empty()).then(|| places.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::PublicKey;
    use objects::{Cid, Codec};

    #[test]
    fn a_line_names_some_nodes_and_never_says_that_they_are_done() {
        let (program, other) = (Cid::of(Codec::Raw, b"program"), PublicKey([3; 32]));
        let all = [(None, 379), (Some(other), 1_000), (Some(other), 0)]
            .map(|(node, permille)| CompilationInfo { program, node, permille });
        let names = OwnerNames::default().with_machines([(other, "pi".into())].into());
        assert_eq!(progress_text(&[], &names), None);
        let own = "37% on your node";
        assert_eq!(progress_text(&all[..1], &names).unwrap(), own);
        let whole = format!("{own}, 99% on node …{} pi, and on 1 more node", other.short());
        assert_eq!(progress_text(&all, &names).unwrap(), whole);
    }
}
