//! Shows that a lab is installing packages, which does not count towards its deadline.

use crate::job::compilation::{self, LINE_INTERVAL, LinePace};
use api::NodeApi;
use protocol::JobId;
use std::time::Duration;

/// How often the node is asked.
pub(super) const CHECK_INTERVAL: Duration = LINE_INTERVAL;
/// Nobody can check a lab's claim, so it gains no more time than this.
const MAX_WAIT: Duration = Duration::from_secs(3_600);
const MAX_LINE_PAUSE: Duration = Duration::from_secs(120);

pub(super) struct Installation {
    waited: Duration,
    lines: LinePace,
}

impl Installation {
    pub(super) fn new() -> Self {
        Self { waited: Duration::ZERO, lines: LinePace::slowing_to(MAX_LINE_PAUSE) }
    }

    /// Returns the time that the lab gains for the last interval, and an occasional line to print.
    pub(super) async fn check(
        &mut self,
        node: &impl NodeApi,
        job: JobId,
    ) -> (Duration, Option<String>) {
        match compilation::describe(node, Some(job)).await {
            Some(line) => (self.extension(), self.lines.is_due().then_some(line)),
            None => (Duration::ZERO, None),
        }
    }

    fn extension(&mut self) -> Duration {
        let extension = CHECK_INTERVAL.min(MAX_WAIT - self.waited);
        self.waited += extension;
        extension
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lab_that_never_finishes_installing_gains_an_hour() {
        let mut installation = Installation::new();
        let gained: Duration = (0..1_000).map(|_| installation.extension()).sum();
        assert_eq!(gained, Duration::from_secs(3_600));
    }
}
