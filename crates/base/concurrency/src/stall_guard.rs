//! A timeout for transfers: it ends those that stall or trickle, and spares those that advance.

use futures::io::{AsyncRead, AsyncWrite};
use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::time::{Instant, Sleep, sleep};

/// A slower transfer uses up its patience. 150 streams on a line of 5 Mbit/s each get this much.
pub const MIN_BYTES_PER_S: u64 = 4_096;
/// Written bytes wait in buffers, where their progress is invisible. They earn at most this time.
const MAX_DRAIN: Duration = Duration::from_secs(120);

/// A stream whose reads and writes fail with `TimedOut` once its patience is used up. Waiting for
/// the peer uses patience, and every byte earns some back. Use a new guard for each request.
pub struct StallGuard<S> {
    stream: S,
    patience: Duration,
    left: Duration,
    /// Runs while a read or write waits.
    timer: Option<Pin<Box<Sleep>>>,
}

impl<S: Unpin> StallGuard<S> {
    /// `patience` is the longest silence.
    pub fn new(stream: S, patience: Duration) -> Self {
        Self { stream, patience, left: patience, timer: None }
    }

    fn watch<T>(
        &mut self,
        cx: &mut Context<'_>,
        step: impl FnOnce(Pin<&mut S>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if let Poll::Ready(result) = step(Pin::new(&mut self.stream), cx) {
            if let Some(timer) = self.timer.take() {
                self.left = timer.deadline().saturating_duration_since(Instant::now());
            }
            return Poll::Ready(result);
        }
        ready!(self.timer.get_or_insert_with(|| Box::pin(sleep(self.left))).as_mut().poll(cx));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the transfer stalled")))
    }

    fn earn(&mut self, bytes: usize, limit: Duration) {
        let earned = Duration::from_micros(bytes as u64 * 1_000_000 / MIN_BYTES_PER_S);
        self.left = self.left.saturating_add(earned).min(limit);
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for StallGuard<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let bytes = ready!(this.watch(cx, |stream, cx| stream.poll_read(cx, buffer)))?;
        this.earn(bytes, this.patience);
        Poll::Ready(Ok(bytes))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for StallGuard<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let bytes = ready!(this.watch(cx, |stream, cx| stream.poll_write(cx, buffer)))?;
        this.earn(bytes, this.patience.saturating_add(MAX_DRAIN));
        Poll::Ready(Ok(bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().watch(cx, S::poll_flush)
    }

    fn poll_close(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().watch(cx, S::poll_close)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{AsyncReadExt, StreamExt, TryStreamExt, stream};

    /// Reads parts of the given sizes, each after its pause in seconds.
    async fn read(parts: Vec<(u64, usize)>) -> Result<usize, io::ErrorKind> {
        let parts = stream::iter(parts).then(|(pause_s, bytes)| async move {
            sleep(Duration::from_secs(pause_s)).await;
            io::Result::Ok(vec![0; bytes])
        });
        let mut guard = StallGuard::new(parts.boxed().into_async_read(), Duration::from_secs(10));
        guard.read_to_end(&mut Vec::new()).await.map_err(|error| error.kind())
    }

    #[tokio::test(start_paused = true)]
    async fn a_transfer_goes_on_while_it_advances_and_ends_when_it_trickles_or_stalls() {
        assert_eq!(read(vec![(9, 40_000); 100]).await, Ok(4_000_000));
        assert_eq!(read(vec![(1, 1_000); 100]).await, Err(io::ErrorKind::TimedOut));
        assert_eq!(read(vec![(0, 4_000_000), (11, 1)]).await, Err(io::ErrorKind::TimedOut));
    }
}
