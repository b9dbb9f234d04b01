//! Keeps the box of an instance running, and frozen whenever it must not write its state.

use super::{box_api::BoxApi, box_config::configure_box, hosted::Endpoint, life::PreparedInstance};
use anyhow::{Context, bail, ensure};
use client::{Failure, text::format_size};
use concurrency::blocking;
use containers::{BoxEnd, BoxSpec, LimitsReached, RunningBox};
use protocol::service::{Phase, message::Assignment};
use snapshot::Freeze;
use std::{
    collections::BTreeMap,
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::AsyncReadExt,
    net::unix::pipe,
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

/// The first and the longest pause before a program that has ended is started again.
const FIRST_RESTART: Duration = Duration::from_millis(200);
const LONGEST_RESTART: Duration = Duration::from_secs(30);
/// How long open connections may take to end, and then the program.
const GRACE: Duration = Duration::from_secs(10);
/// The shortest time between two checks of the disk and the limits of a box. A check takes at most
/// a twentieth of the time.
const LIMITS_POLL: Duration = Duration::from_secs(1);

/// Asks to freeze a box. The answer comes when it is frozen, and thaws it when it is dropped.
type Pause = oneshot::Sender<oneshot::Receiver<()>>;

/// A box with its program started.
pub(super) struct Run<'a> {
    pub(super) prepared: &'a PreparedInstance,
    pub(super) running: &'a RunningBox,
    /// Odd while the box is frozen.
    pub(super) freezes: AtomicU64,
}

impl PreparedInstance {
    /// Returns when the instance is to end, and has.
    pub(super) async fn keep_box_running(self: Arc<Self>) {
        let hosted = &self.hosted;
        let mut pause = FIRST_RESTART;
        loop {
            let began = Instant::now();
            tokio::select! {
                biased;
                () = hosted.until_ending() => return,
                () = hosted.until_leased() => {}
            }
            let ended = self.run_box().await;
            hosted.update(|status| status.children.clear());
            let Err(error) = ended else { continue };
            hosted.note(Some(Phase::Failing), format!("{error:#}"));
            pause = if began.elapsed() > 2 * LONGEST_RESTART { FIRST_RESTART } else { pause };
            if timeout(pause, hosted.until_ending()).await.is_ok() {
                return;
            }
            pause = (2 * pause).min(LONGEST_RESTART);
        }
    }

    /// Returns when the instance is to end, or has new secrets. An error says why the program has ended by
    /// itself, or had to be ended.
    async fn run_box(self: &Arc<Self>) -> anyhow::Result<()> {
        let hosted = &self.hosted;
        let log_start = self.hosted.log.position();
        hosted.update(|status| {
            status.starts += 1;
            // A program that keeps failing stays so until it is healthy.
            status.phase =
                if status.phase == Phase::Failing { Phase::Failing } else { Phase::Starting };
        });
        self.check_disk(None).await?;
        let secrets = hosted.assignment().secrets.clone();
        let (program, (boxes, image)) =
            self.service.as_box().zip(self.image.as_ref()).context("it is no box")?;
        let state = self.services.state_mounts(hosted, &self.service);
        let mut spec = BoxSpec {
            env: self.environment()?,
            state,
            limits: self.limits,
            stop_signal: self.service.stop_signal.clone(),
            gpus: self.gpus.clone(),
            ..BoxSpec::default()
        };
        let setup = configure_box(self, &mut spec)?;
        let mut running = boxes.create(program, image, spec).await?;
        let mut tasks = JoinSet::new();
        tasks.spawn(BoxApi::listen(self.clone(), setup, running.sockets()).await?);
        let (stdout, stderr) = running.start()?;
        let run = Run { prepared: self, running: &running, freezes: AtomicU64::new(0) };
        let supervised = async {
            let ended = run.supervise(&secrets).await;
            hosted.set_endpoint(None);
            self.withdraw_offers().await;
            ended
        };
        let mut logging = std::pin::pin!(futures::future::join(
            self.copy_to_log(stdout),
            self.copy_to_log(stderr)
        ));
        let mut supervised = Box::pin(supervised);
        let mut is_logging = true;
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

    async fn check_disk(&self, running: Option<&RunningBox>) -> anyhow::Result<()> {
        let dir = self.services.state_dir(&self.hosted);
        let max_bytes = self.limits.disk_bytes;
        let deleted = match running {
            Some(running) => running.deleted_bytes(dir.clone()).await?,
            None => 0,
        };
        let used = deleted + blocking(move || containers::state_bytes(&dir)).await??;
        ensure!(
            used <= max_bytes,
            "its state has {}, more than {}; raise --disk",
            format_size(used),
            format_size(max_bytes)
        );
        Ok(())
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
    async fn supervise(&self, secrets: &BTreeMap<String, String>) -> anyhow::Result<()> {
        let hosted = &self.prepared.hosted;
        let has_state = !self.prepared.service.state.is_empty();
        let healthy = async {
            self.until_healthy().await?;
            let slots = Arc::new(self.prepared.service.slots.clone());
            hosted.set_endpoint(Some(Endpoint::Slots(self.running.sockets().clone(), slots)));
            hosted.update(|status| status.phase = Phase::Running);
            self.prepared.announce_offers().await;
            self.watch_health().await
        };
        // A leader that lacks a secret sends none, which is no reason to end the program.
        let has_new_secrets =
            |it: &Assignment| it.secrets.len() == secrets.len() && it.secrets != *secrets;
        tokio::select! {
            end = self.running.ended() => bail!("{}", self.end_text(end?)),
            failed = healthy => return failed,
            failed = self.watch_limits() => return failed,
            ended = self.guard_state(), if has_state => ended?,
            () = hosted.until_ending(), if !has_state => {}
            () = hosted.until(|it, _| has_new_secrets(it).then_some(())) => {
                hosted.log.append(b"polity: it starts again, because a secret has changed\n");
            }
        }
        hosted.set_endpoint(None);
        hosted.update(|status| status.phase = Phase::Stopping);
        // Without a lease, another instance may have the state by now.
        tokio::select! {
            biased;
            () = hosted.until_lease_ends(), if has_state => {}
            ended = self.end_program() => if let Err(error) = ended {
                hosted.note(None, format!("it was killed, because it did not end: {error}"));
            },
        }
        Ok(())
    }

    async fn end_program(&self) -> std::io::Result<()> {
        self.running.set_frozen(false).await?;
        let hosted = &self.prepared.hosted;
        if timeout(GRACE, hosted.until_connections_end()).await.is_err() {
            hosted.log.append(b"polity: connections are still open at its end\n");
        }
        self.running.terminate()?;
        timeout(GRACE, self.running.ended()).await?.map(drop)
    }

    fn end_text(&self, BoxEnd { code, reached }: BoxEnd) -> String {
        let limits = self.prepared.limits;
        match code {
            _ if reached.memory => format!(
                "it needed more than its {} of memory; raise --memory",
                format_size(limits.memory_bytes)
            ),
            _ if reached.processes => {
                format!("it ended at its limit of {} processes", limits.processes)
            }
            129.. => format!("it ended with the signal {}", code - 128),
            _ => format!("it ended with the code {code}"),
        }
    }

    /// Takes the snapshots, and keeps the box frozen while it has no lease. Returns when the instance is to
    /// end.
    async fn guard_state(&self) -> anyhow::Result<()> {
        let (pauses, requests) = mpsc::channel(1);
        tokio::select! {
            biased;
            () = self.prepared.hosted.until_ending() => Ok(()),
            failed = self.freeze_when_needed(requests) => failed,
            never = self.take_snapshots(pauses) => match never {},
        }
    }

    /// Returns only with an error.
    async fn freeze_when_needed(&self, mut requests: mpsc::Receiver<Pause>) -> anyhow::Result<()> {
        let hosted = &self.prepared.hosted;
        loop {
            let pause = tokio::select! {
                biased;
                () = hosted.until_lease_ends() => {
                    hosted.log.append(b"polity: frozen, because its home does not answer\n");
                    None
                }
                Some(pause) = requests.recv() => Some(pause),
            };
            self.set_frozen(true).await?;
            let (mut thaw, frozen) = oneshot::channel();
            if pause.is_some_and(|pause| pause.send(frozen).is_ok()) {
                thaw.closed().await;
            }
            hosted.until_leased().await;
            self.set_frozen(false).await?;
        }
    }

    async fn take_snapshots(&self, pauses: mpsc::Sender<Pause>) -> Infallible {
        let PreparedInstance { hosted, services, node, .. } = self.prepared;
        loop {
            sleep(Duration::from_millis(hosted.assignment().settings.snapshot_ms())).await;
            hosted.until_leased().await;
            let (pauses, dir) = (pauses.clone(), services.state_dir(hosted));
            let freeze: Freeze = Box::new(move || {
                let (pause, answer) = oneshot::channel();
                pauses.blocking_send(pause).map_err(Failure::internal)?;
                let frozen = answer.blocking_recv().map_err(Failure::internal)?;
                containers::make_tree_readable(&dir).map_err(Failure::internal)?;
                Ok(Box::new(frozen) as Box<dyn Send>)
            });
            // A program that has not started yet has nothing worth more than the last snapshot.
            if hosted.status().phase == Phase::Running
                && let Err(error) = services.save_state(hosted, node, Some(freeze)).await
            {
                hosted.note(None, format!("a snapshot failed: {error:#}"));
            }
        }
    }

    async fn set_frozen(&self, frozen: bool) -> anyhow::Result<()> {
        self.freezes.fetch_add(1, Ordering::Relaxed);
        Ok(self.running.set_frozen(frozen).await?)
    }

    /// Returns only with the reason to end the box.
    async fn watch_limits(&self) -> anyhow::Result<()> {
        let PreparedInstance { hosted, limits, .. } = self.prepared;
        let mut pause = LIMITS_POLL;
        let mut noted = LimitsReached::default();
        loop {
            sleep(pause).await;
            let began = Instant::now();
            self.prepared.check_disk(Some(self.running)).await?;
            pause = LIMITS_POLL.max(20 * began.elapsed());
            let reached = self.running.reached_limits()?;
            if reached.memory && !noted.memory {
                hosted.note(
                    None,
                    format!(
                        "a process was killed at the limit of {} of memory",
                        format_size(limits.memory_bytes)
                    ),
                );
            }
            if reached.processes && !noted.processes {
                hosted.note(
                    None,
                    format!("it has reached its limit of {} processes", limits.processes),
                );
            }
            noted = reached;
        }
    }
}
