//! Keeps the judgement current, and passes it to `work` and to the owner's other machines.

use crate::{
    TrustService, own_records,
    records::{OBSERVATION_MS, OBSERVATIONS, Observation},
    state::LedgerVersion,
};
use api::Code;
use cluster::Leading;
use identity::PublicKey;
use protocol::{
    Time,
    trust::{Judgement, TRUST_RULES},
};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};

const SAMPLE_INTERVAL: Duration = Duration::from_secs(60);
/// A round is followed by a pause of four times its length, within these bounds. So a flood of
/// records neither occupies a core nor holds up a finding.
const PAUSES: [Duration; 2] = [Duration::from_millis(50), Duration::from_secs(2)];
/// How long a round waits for the cluster's log, and the pause before it tries again.
const RETRY_MS: u64 = 1_000;

impl TrustService {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let home = &self.context.home;
        let (mut head, mut records) = (home.chain.head(), self.catalog.watch_trust());
        let mut leadership = home.cluster.watch_leadership();
        // A request updates the judgement too.
        let mut restrictions = self.context.restrictions.watch();
        let mut samples = interval_at(Instant::now() + SAMPLE_INTERVAL, SAMPLE_INTERVAL);
        samples.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut takes_sample = false;
        loop {
            let (began, version) = (Instant::now(), LedgerVersion::of(&home.chain.ledger()));
            let leads = matches!(leadership.now(), Leading::Yes(_));
            let deadline = self.round(std::mem::take(&mut takes_sample), leads).await?;
            sleep((began.elapsed() * 4).clamp(PAUSES[0], PAUSES[1])).await;
            let ledger_changed = async {
                while LedgerVersion::of(&home.chain.ledger()) == version {
                    head.changed().await?;
                }
                anyhow::Ok(())
            };
            tokio::select! {
                changed = ledger_changed => changed?,
                changed = records.changed() => changed?,
                changed = restrictions.changed() => changed?,
                true = leadership.changed() => {}
                _ = samples.tick() => takes_sample = true,
                () = home.clock.until(deadline.unwrap_or(Time(0))), if deadline.is_some() => {}
            }
        }
    }

    /// Returns when the next round is due even if nothing happens.
    async fn round(&self, takes_sample: bool, leads: bool) -> anyhow::Result<Option<Time>> {
        let (service, clock) = (self.clone(), &self.context.home.clock);
        let now = clock.now();
        let read = self.read(move |state| {
            let mut suspects = Vec::new();
            if takes_sample {
                state.sample(&service);
                state.update(&service);
                suspects = state.unshared_suspects(now.after_ms(OBSERVATION_MS / 2));
            }
            (state.judge.judgements(), suspects, state.judge.next_deadline())
        });
        let (judgements, suspects, deadline) = match read.await {
            Err(error) if error.code == Code::NotAdmitted => return Ok(None),
            read => read?,
        };
        let observation = Observation {
            machine: self.context.me(),
            since: now,
            until: now.after_ms(OBSERVATION_MS),
        };
        let may_write = !self.context.home.chain.is_temporary(&self.context.me());
        for node in suspects.into_iter().filter(|_| may_write) {
            let name = format!("{OBSERVATIONS}{node}");
            if let Err(error) = own_records::write(&self.catalog, &name, &observation).await {
                tracing::warn!(%error, "cannot tell this owner's other machines of an observation");
            }
        }
        if leads && let Err(error) = self.pass_to_work(judgements).await {
            tracing::debug!(%error, "the queue of jobs does not have the new levels yet");
            return Ok(Some(clock.now().after_ms(RETRY_MS)));
        }
        Ok(deadline)
    }

    async fn pass_to_work(&self, all: BTreeMap<PublicKey, Judgement>) -> anyhow::Result<()> {
        let home = &self.context.home;
        // A member of an earlier version would stop at this input.
        if home.chain.ledger().rules() < TRUST_RULES {
            return Ok(());
        }
        if home.cluster.read_local(|work| work.judgements() != Some(&all)).0 {
            let input = work::Input::Judgements(all.into_iter().collect());
            timeout(Duration::from_millis(RETRY_MS), home.cluster.propose(input)).await??;
        }
        Ok(())
    }
}
