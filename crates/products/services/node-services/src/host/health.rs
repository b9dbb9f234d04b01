//! Finds out whether the program in a box works: every slot listens, and answers its health path.

use super::{boxed::Run, http};
use crate::wire::as_stream;
use anyhow::{Context, bail, ensure};
use client::text::format_duration;
use http_body_util::Full;
use hyper::{Request, header::HOST};
use protocol::service::{Slot, Transport};
use std::{sync::atomic::Ordering, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// The first and the longest pause between two probes of a program that starts.
const FIRST_START_PROBE: Duration = Duration::from_millis(2);
const LONGEST_START_PROBE: Duration = Duration::from_millis(100);
/// The pause between later probes, and how long each may take.
const PROBE: Duration = Duration::from_secs(5);
/// The program is restarted after this many failed probes in a row.
const FAILURES: u32 = 3;

impl Run<'_> {
    pub(super) async fn until_healthy(&self) -> anyhow::Result<()> {
        let limit = Duration::from_millis(self.prepared.service.timeout_ms);
        let mut waited = Duration::ZERO;
        let mut pause = FIRST_START_PROBE;
        loop {
            let began = Instant::now();
            let (probed, counts) = self.probe_all(|_| true).await;
            let Err(error) = probed else { return Ok(()) };
            ensure!(
                waited < limit,
                "it was not healthy within {} (timeout in service.toml): {error:#}",
                format_duration(limit)
            );
            sleep(pause).await;
            waited += if counts { began.elapsed() } else { Duration::ZERO };
            pause = (pause * 5 / 4).min(LONGEST_START_PROBE);
        }
    }

    /// Returns only with the reason to end the box.
    pub(super) async fn watch_health(&self) -> anyhow::Result<()> {
        let mut failures = 0;
        loop {
            sleep(PROBE).await;
            match self.probe_all(|slot| slot.health.is_some()).await {
                (Ok(()), _) => failures = 0,
                (Err(error), true) if failures + 1 == FAILURES => {
                    bail!("it is not healthy: {error:#}")
                }
                (Err(_), counts) => failures += u32::from(counts),
            }
        }
    }

    /// The result, and whether it counts: the box was not frozen meanwhile.
    async fn probe_all(&self, is_wanted: impl Fn(&Slot) -> bool) -> (anyhow::Result<()>, bool) {
        let freezes = self.freezes.load(Ordering::Relaxed);
        let slots = self.prepared.service.slots.values();
        let result = self
            .probe_slots(
                slots.filter(|it| it.transport == Transport::Tcp && is_wanted(it)).collect(),
            )
            .await;
        (result, freezes.is_multiple_of(2) && self.freezes.load(Ordering::Relaxed) == freezes)
    }

    /// At least one must work, and all that are not optional.
    async fn probe_slots(&self, slots: Vec<&Slot>) -> anyhow::Result<()> {
        let mut failures = Vec::new();
        for slot in &slots {
            let probed = timeout(PROBE, self.probe(slot)).await;
            match probed
                .with_context(|| format!("its port {} does not answer", slot.port))
                .flatten()
            {
                Err(error) if slot.is_optional => failures.push(error),
                probed => probed?,
            }
        }
        let all_failed = failures.len() == slots.len();
        failures.into_iter().next().filter(|_| all_failed).map_or(Ok(()), Err)
    }

    async fn probe(&self, slot: &Slot) -> anyhow::Result<()> {
        // Not from the address of callers: sshd and MySQL block one that keeps hanging up.
        let Ok(stream) = self.running.sockets().connect_locally(slot.port).await else {
            bail!("nothing listens on its port {}", slot.port)
        };
        let Some(path) = &slot.health else { return Ok(()) };
        let request =
            Request::get(path).header(HOST, "localhost").body(http::Body::Left(Full::default()))?;
        let (response, _connection) = http::send(as_stream(stream), request).await?;
        ensure!(response.status().as_u16() < 400, "{path} answers with {}", response.status());
        Ok(())
    }
}
