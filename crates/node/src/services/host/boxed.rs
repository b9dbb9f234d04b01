//! Keeps the box of an instance running, and frozen whenever it must not write its state.

use super::{box_api::BoxApi, hosted::Endpoint, life::Prepared, state::blocking};
use anyhow::{Context, bail};
use client::text::format_size;
use containers::{BoxEnd, BoxSpec, RunningBox};
use protocol::service::Phase;
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::AsyncReadExt,
    net::unix::pipe,
    task::JoinSet,
    time::{Instant, sleep, sleep_until, timeout},
};

/// The first and the longest pause before a program that has ended is started again.
const RESTART: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(30));
/// How long a program may take to end after SIGTERM.
const GRACE: Duration = Duration::from_secs(10);
/// The shortest time between two looks at the disk and the limits of a box. A look takes at most a
/// twentieth of the time.
const LOOK: Duration = Duration::from_secs(1);

/// A box with its program started.
pub(super) struct Run<'a> {
    pub(super) prepared: &'a Prepared,
    pub(super) running: &'a RunningBox,
    /// Odd while the box is frozen.
    pub(super) freezes: AtomicU64,
}

impl Prepared {
    /// Returns when the instance is to end, and has.
    pub(super) async fn keep_box_running(self: Arc<Self>) {
        let (hosted, mut pause) = (&self.hosted, RESTART.0);
        loop {
            let began = Instant::now();
            tokio::select! {
                biased;
                () = hosted.until_ending() => return,
                () = hosted.until_leased() => {}
            }
            let ended = self.run_box().await;
            hosted.update(|status| status.children.clear());
            let Err(error) = ended else { return };
            hosted.note(Some(Phase::Failing), format!("{error:#}"));
            pause = if began.elapsed() > 2 * RESTART.1 { RESTART.0 } else { pause };
            if timeout(pause, hosted.until_ending()).await.is_ok() {
                return;
            }
            pause = (2 * pause).min(RESTART.1);
        }
    }

    /// An error says why the program has ended by itself, or had to be ended.
    async fn run_box(self: &Arc<Self>) -> anyhow::Result<()> {
        let (hosted, log_start) = (&self.hosted, self.hosted.log.position());
        hosted.update(|status| {
            status.starts += 1;
            // A program that keeps failing stays so until it is healthy.
            status.phase =
                if status.phase == Phase::Failing { Phase::Failing } else { Phase::Starting };
        });
        let (program, image) =
            self.service.as_box().zip(self.image.as_ref()).context("it is no box")?;
        let state = self.services.state_mounts(hosted, &self.service);
        let mut spec =
            BoxSpec { env: self.environment()?, state, limits: self.limits, ..BoxSpec::default() };
        let setup = BoxApi::describe_in(self, &mut spec)?;
        let mut running = self.services.parts.boxes.create(program, image, spec).await?;
        let mut tasks = JoinSet::new();
        tasks.spawn(BoxApi::listen(self.clone(), setup, running.sockets()).await?);
        let (stdout, stderr) = running.start()?;
        let run = Run { prepared: self, running: &running, freezes: AtomicU64::new(0) };
        let supervised = async {
            let ended = run.supervise().await;
            hosted.set_endpoint(None);
            self.withdraw_offers().await;
            ended
        };
        let mut logging = std::pin::pin!(futures::future::join(
            self.copy_to_log(stdout),
            self.copy_to_log(stderr)
        ));
        let (mut supervised, mut is_logging) = (Box::pin(supervised), true);
        let ended = loop {
            tokio::select! {
                ended = &mut supervised => break ended,
                _ = &mut logging, if is_logging => is_logging = false,
            }
        };
        drop(supervised);
        running.remove().await;
        if is_logging {
            logging.await;
        }
        ended.map_err(|error| match hosted.log.last_line(log_start) {
            Some(line) => {
                anyhow::anyhow!("{error:#}; its last line: {}", line.trim_start_matches("polity: "))
            }
            None => error,
        })
    }

    async fn copy_to_log(&self, mut pipe: pipe::Receiver) {
        let mut buffer = vec![0; 16 << 10];
        while let Ok(count @ 1..) = pipe.read(&mut buffer).await {
            self.hosted.log.append(&buffer[..count]);
            // A program that prints without end gets 16 MB a second, and not a core of the node.
            if count == buffer.len() {
                sleep(Duration::from_millis(1)).await;
            }
        }
    }
}

impl Run<'_> {
    async fn supervise(&self) -> anyhow::Result<()> {
        let (hosted, has_state) = (&self.prepared.hosted, !self.prepared.service.state.is_empty());
        let healthy = async {
            self.until_healthy().await?;
            let slots = Arc::new(self.prepared.service.slots.clone());
            hosted.set_endpoint(Some(Endpoint::Slots(self.running.sockets().clone(), slots)));
            hosted.update(|status| status.phase = Phase::Running);
            self.prepared.announce_offers().await;
            self.watch_health().await
        };
        tokio::select! {
            end = self.running.ended() => bail!("{}", self.end_text(end?)),
            failed = healthy => return failed,
            failed = self.watch_limits() => return failed,
            ended = self.guard_state(), if has_state => ended?,
            () = hosted.until_ending(), if !has_state => {}
        }
        // If the home has not asked for a last snapshot, another instance may have the state by now.
        if !has_state || (hosted.is_assigned() && hosted.assignment().stop) {
            hosted.set_endpoint(None);
            hosted.update(|status| status.phase = Phase::Stopping);
            let lease_ends = async {
                if has_state {
                    hosted.until_lease_ends().await
                } else {
                    std::future::pending().await
                }
            };
            let end = async {
                self.running.set_frozen(false).await.and_then(|()| self.running.terminate())?;
                timeout(GRACE, self.running.ended()).await?
            };
            tokio::select! {
                biased;
                () = lease_ends => {}
                ended = end => if let Err(error) = ended {
                    hosted.note(None, format!("it was killed after SIGTERM: {error}"));
                },
            }
        }
        Ok(())
    }

    fn end_text(&self, BoxEnd { code, lacked_memory, lacked_processes }: BoxEnd) -> String {
        let limits = self.prepared.limits;
        match code {
            _ if lacked_memory => format!(
                "it needed more than its {} of memory; raise --memory",
                format_size(limits.memory_bytes)
            ),
            _ if lacked_processes => {
                format!("it ended at its limit of {} processes", limits.processes)
            }
            129.. => format!("it ended with the signal {}", code - 128),
            _ => format!("it ended with the code {code}"),
        }
    }

    /// Takes the snapshots, and keeps the box frozen while it has no lease. Returns when the instance is to
    /// end.
    async fn guard_state(&self) -> anyhow::Result<()> {
        let Prepared { hosted, services, node, .. } = self.prepared;
        let interval = Duration::from_millis(hosted.assignment().settings.snapshot_ms());
        let mut due = Instant::now() + interval;
        loop {
            tokio::select! {
                biased;
                () = hosted.until_ending() => return Ok(()),
                () = hosted.until_lease_ends() => hosted.log.append(b"polity: frozen, because its home does not answer\n"),
                () = sleep_until(due) => {}
            }
            self.set_frozen(true).await?;
            if due <= Instant::now() {
                // A program that has not started yet has nothing worth more than the last snapshot.
                if hosted.status().phase == Phase::Running
                    && let Err(error) = services.save_state(hosted, node).await
                {
                    hosted.note(None, format!("a snapshot failed: {error:#}"));
                }
                due = Instant::now() + interval;
            }
            tokio::select! {
                biased;
                () = hosted.until_ending() => return Ok(()),
                () = hosted.until_leased() => self.set_frozen(false).await?,
            }
        }
    }

    async fn set_frozen(&self, frozen: bool) -> anyhow::Result<()> {
        self.freezes.fetch_add(1, Ordering::Relaxed);
        Ok(self.running.set_frozen(frozen).await?)
    }

    /// Returns only with the reason to end the box.
    async fn watch_limits(&self) -> anyhow::Result<()> {
        let Prepared { hosted, services, limits, .. } = self.prepared;
        let (mut pause, mut noted) = (LOOK, (false, false));
        loop {
            sleep(pause).await;
            let (began, dir) = (Instant::now(), services.state_dir(hosted));
            if blocking(move || containers::measure_state(&dir, None)).await? > limits.disk_bytes {
                bail!(
                    "its directories that last have more than {}; raise --disk",
                    format_size(limits.disk_bytes)
                );
            }
            pause = LOOK.max(20 * began.elapsed());
            let reached = self.running.reached_limits()?;
            if reached.0 && !noted.0 {
                hosted.note(
                    None,
                    format!(
                        "a process was killed at the limit of {} of memory",
                        format_size(limits.memory_bytes)
                    ),
                );
            }
            if reached.1 && !noted.1 {
                hosted.note(
                    None,
                    format!("it has reached its limit of {} processes", limits.processes),
                );
            }
            noted = reached;
        }
    }
}
