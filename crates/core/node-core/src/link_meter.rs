//! Measures the round trip to a member, and the rate in each direction.
//!
//! The receiver measures a rate, because a sender only sees its buffer fill. The receiver also
//! opens the stream, because unrequested bytes would make it suspect the sender.

use crate::chain::Chain;
use anyhow::{Context, ensure};
use api::{ApiError, Code, LinkInfo};
use concurrency::{StreamLimits, lock};
use futures::{AsyncReadExt, AsyncWriteExt, future::BoxFuture};
use identity::{PublicKey, canonical};
use protocol::port::{Incoming, Protocol, Stream, StreamError, Streams, read_frame, write_frame};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    io,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::time::{Instant, timeout, timeout_at};

const LINK: Protocol = Protocol("/polity/link/1");
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 16, strangers: 0, per_peer: 8 };
const MESSAGE_BYTES: usize = 16;
const PINGS: u8 = 5;
/// A transfer has two phases: the ramp-up, and the one that is timed. Each ends at either limit.
const PHASE_BYTES: usize = 8 << 20;
const PHASE_TIME: Duration = Duration::from_secs(2);
const CHUNK_BYTES: usize = 64 << 10;
const MEASUREMENT_TIMEOUT: Duration = Duration::from_secs(30);
/// The measurements that all peers together, and each one, may ask for in [`QUOTA_PERIOD`]. At
/// 32 MiB each, others can cause at most 512 MiB of traffic.
const QUOTA: usize = 16;
const PEER_QUOTA: usize = 4;
const QUOTA_PERIOD: Duration = Duration::from_secs(24 * 3_600);

#[derive(Serialize, Deserialize)]
enum LinkRequest {
    /// The asked node says whether it accepts, echoes the pings, fetches filler on a second stream,
    /// reports the rate, and sends filler.
    Measure,
    /// Begins that second stream.
    Filler,
}

pub struct LinkMeter {
    streams: Arc<dyn Streams>,
    /// Two measurements at once would share this node's link.
    measuring: tokio::sync::Mutex<()>,
    /// The node that may fetch filler once, because this node has asked it to.
    invited: Mutex<Option<PublicKey>>,
    /// The measurements that peers began in the last [`QUOTA_PERIOD`].
    accepted: Mutex<Vec<(Instant, PublicKey)>>,
}

impl LinkMeter {
    pub fn new(streams: Arc<dyn Streams>) -> Arc<Self> {
        Arc::new(Self {
            streams,
            measuring: tokio::sync::Mutex::default(),
            invited: Mutex::default(),
            accepted: Mutex::default(),
        })
    }

    /// Measures the link to a node. The result has no route or limits, which [`Streams`] hides.
    ///
    /// # Errors
    /// If the node is offline, is too old or declines, or if another measurement is running.
    pub async fn measure(&self, node: PublicKey) -> Result<LinkInfo, ApiError> {
        let Ok(_measuring) = self.measuring.try_lock() else {
            return Err(ApiError::new(Code::Busy, "your node is already measuring a link")
                .next("try again when that measurement has ended"));
        };
        *lock(&self.invited) = Some(node);
        let measured = timeout(MEASUREMENT_TIMEOUT, self.ask(node)).await;
        let measured = measured.unwrap_or_else(|_| Err(StreamError::Timeout(node).into()));
        measured.map_err(explain)?.ok_or_else(|| {
            ApiError::new(Code::Refused, "the node has reached its daily limit of measurements")
                .next("try again tomorrow, or measure from that node")
        })
    }

    /// `None` if the node declines.
    async fn ask(&self, node: PublicKey) -> anyhow::Result<Option<LinkInfo>> {
        let mut stream = self.streams.open(node, LINK).await?;
        send(&mut stream, LinkRequest::Measure).await?;
        if !receive::<bool>(&mut stream).await? {
            return Ok(None);
        }
        let mut rtt = MEASUREMENT_TIMEOUT;
        for ping in 0..PINGS {
            let sent = Instant::now();
            send(&mut stream, ping).await?;
            receive::<u8>(&mut stream).await?;
            rtt = rtt.min(sent.elapsed());
        }
        let upload_bytes_per_second = receive::<u64>(&mut stream).await?;
        let download_bytes_per_second = time_filler(stream).await?;
        Ok(Some(LinkInfo {
            rtt_us: rtt.as_micros() as u64,
            upload_bytes_per_second,
            download_bytes_per_second,
            max_upload_bytes_per_second: 0,
            max_download_bytes_per_second: 0,
            reach: None,
            relay: None,
        }))
    }

    /// Answers members until the network closes.
    ///
    /// # Errors
    /// If the protocol has an acceptor already.
    pub fn serve(
        self: Arc<Self>,
        chain: &Chain,
    ) -> Result<BoxFuture<'static, anyhow::Result<()>>, StreamError> {
        chain.serve_peers(self.streams.clone(), LINK, STREAM_LIMITS, move |incoming| {
            let meter = self.clone();
            async move { timeout(MEASUREMENT_TIMEOUT, meter.answer(incoming)).await? }
        })
    }

    async fn answer(&self, Incoming { peer, mut stream }: Incoming) -> anyhow::Result<()> {
        let request: LinkRequest = receive(&mut stream).await?;
        match request {
            LinkRequest::Filler => {
                let invited = lock(&self.invited).take_if(|node| *node == peer);
                ensure!(invited.is_some(), "this node has not asked it for a measurement");
            }
            LinkRequest::Measure => {
                let accepts = self.take_quota(peer);
                send(&mut stream, accepts).await?;
                if !accepts {
                    return wait_for_close(stream).await;
                }
                for _ in 0..PINGS {
                    let ping: u8 = receive(&mut stream).await?;
                    send(&mut stream, ping).await?;
                }
                let mut second = self.streams.open(peer, LINK).await?;
                send(&mut second, LinkRequest::Filler).await?;
                let rate = time_filler(second).await?;
                send(&mut stream, rate).await?;
            }
        }
        // On a slow link the receiver leaves early, which ends this loop with an error.
        let filler = vec![0; CHUNK_BYTES];
        for _ in 0..2 * PHASE_BYTES / CHUNK_BYTES {
            stream.write_all(&filler).await?;
        }
        stream.flush().await?;
        wait_for_close(stream).await
    }

    fn take_quota(&self, peer: PublicKey) -> bool {
        let mut accepted = lock(&self.accepted);
        accepted.retain(|(time, _)| time.elapsed() < QUOTA_PERIOD);
        let of_peer = accepted.iter().filter(|(_, node)| *node == peer).count();
        let accepts = accepted.len() < QUOTA && of_peer < PEER_QUOTA;
        if accepts {
            accepted.push((Instant::now(), peer));
        }
        accepts
    }
}

fn explain(error: anyhow::Error) -> ApiError {
    match error.downcast_ref::<StreamError>() {
        Some(StreamError::Unsupported(..)) => {
            ApiError::new(Code::Refused, "the node's version is too old to measure links")
                .next("ask its owner to update it")
        }
        Some(StreamError::Unreachable(_) | StreamError::Timeout(_)) => {
            ApiError::new(Code::Unavailable, "the node is offline, or does not answer")
        }
        _ => ApiError::new(Code::Unavailable, format!("the measurement failed: {error}")),
    }
}

/// The rate after the ramp-up, in bytes per second.
async fn time_filler(mut stream: Stream) -> anyhow::Result<u64> {
    read_phase(&mut stream).await?;
    let start = Instant::now();
    let bytes = read_phase(&mut stream).await?;
    Ok((bytes as u128 * 1_000_000 / start.elapsed().as_micros().max(1)) as u64)
}

async fn read_phase(stream: &mut Stream) -> anyhow::Result<usize> {
    let deadline = Instant::now() + PHASE_TIME;
    let mut buffer = vec![0; CHUNK_BYTES];
    let mut bytes = 0;
    while bytes < PHASE_BYTES {
        let reading = stream.read(&mut buffer[..CHUNK_BYTES.min(PHASE_BYTES - bytes)]);
        let Ok(read) = timeout_at(deadline, reading).await else { break };
        let read = read?;
        ensure!(read > 0, "the node closed the stream");
        bytes += read;
    }
    Ok(bytes)
}

/// Dropping a stream before the peer does could discard its last bytes.
async fn wait_for_close(mut stream: Stream) -> anyhow::Result<()> {
    read_frame(&mut stream, 0).await?;
    Ok(())
}

async fn send(stream: &mut Stream, message: impl Serialize) -> io::Result<()> {
    let bytes = canonical::encode(&message);
    write_frame(stream, &bytes).await
}

async fn receive<T: Serialize + DeserializeOwned>(stream: &mut Stream) -> anyhow::Result<T> {
    let frame = read_frame(stream, MESSAGE_BYTES).await?.context("the node closed the stream")?;
    Ok(canonical::decode(&frame, MESSAGE_BYTES)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::StreamExt;
    use sim::streams::Mesh;

    fn key(n: u8) -> PublicKey {
        PublicKey([n; 32])
    }

    /// A meter that answers every peer.
    fn start(mesh: &Mesh, n: u8) -> Arc<LinkMeter> {
        let meter = LinkMeter::new(mesh.node(key(n)));
        let mut incoming = meter.streams.accept(LINK).unwrap();
        let serving = meter.clone();
        tokio::spawn(async move {
            while let Some(next) = incoming.next().await {
                if let Err(error) = serving.answer(next).await {
                    eprintln!("node {n} ended a stream: {error}");
                }
            }
        });
        meter
    }

    #[tokio::test(start_paused = true)]
    async fn members_get_a_limited_number_of_measurements_a_day() {
        let mesh = Mesh::new();
        let [asker, asked] = [1, 2].map(|n| start(&mesh, n));
        for _ in 0..PEER_QUOTA {
            let link = asker.measure(key(2)).await.unwrap();
            assert!(link.upload_bytes_per_second > 0 && link.download_bytes_per_second > 0);
        }
        assert!(asker.measure(key(2)).await.unwrap_err().message.contains("daily limit"));
        assert_eq!((3..100).filter(|n| asked.take_quota(key(*n))).count(), QUOTA - PEER_QUOTA);
        tokio::time::advance(QUOTA_PERIOD).await;
        asker.measure(key(2)).await.unwrap();

        let mut stream = asked.streams.open(key(1), LINK).await.unwrap();
        send(&mut stream, LinkRequest::Filler).await.unwrap();
        assert_eq!(stream.read(&mut [0]).await.unwrap(), 0, "an invitation counts once");
    }

    #[tokio::test]
    async fn an_old_node_is_told_from_an_offline_one() {
        let mesh = Mesh::new();
        let meter = start(&mesh, 1);
        let _old = mesh.node(key(2));
        assert!(meter.measure(key(2)).await.unwrap_err().message.contains("too old"));
        assert!(meter.measure(key(3)).await.unwrap_err().message.contains("offline"));
    }

    #[tokio::test(start_paused = true)]
    async fn the_rate_leaves_out_the_ramp_up() {
        let mesh = Mesh::new();
        let mut incoming = mesh.node(key(2)).accept(LINK).unwrap();
        let receiver = mesh.node(key(1)).open(key(2), LINK).await.unwrap();
        let mut sender = incoming.next().await.unwrap().stream;
        let start = Instant::now();
        let sending = async {
            for (at_ms, bytes) in [(500, 10), (1_500, 100), (2_500, 500), (3_500, 500)] {
                tokio::time::sleep_until(start + Duration::from_millis(at_ms)).await;
                sender.write_all(&[0; 500][..bytes]).await.unwrap();
            }
        };
        let (rate, ()) = tokio::join!(time_filler(receiver), sending);
        // Timers round up to a millisecond.
        assert!((499..=500).contains(&rate.unwrap()));
    }
}
