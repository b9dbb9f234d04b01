//! Writes to and watches the standard streams without blocking the runtime.

use rustix::{
    event::{PollFd, PollFlags, poll},
    io::Errno,
};
use std::{
    io::{self, Write},
    thread,
};
use tokio::sync::oneshot;

/// Returns when the reader of stdout has gone, as `head` does, even if nothing is written
/// meanwhile.
pub(crate) async fn stdout_closed() {
    let wait = || {
        let stdout = io::stdout();
        // Without any flag, `poll` reports only errors and hang-ups.
        let mut polled = [PollFd::new(&stdout, PollFlags::empty())];
        loop {
            match poll(&mut polled, None) {
                Err(Errno::INTR) => {}
                ended => return Ok(ended.map(drop)?),
            }
        }
    };
    if in_thread(wait).await.is_err() {
        // The next write finds out.
        std::future::pending().await
    }
}

pub(crate) async fn write_in_thread(
    mut to: impl Write + Send + 'static,
    text: String,
) -> io::Result<()> {
    if text.is_empty() {
        return Ok(());
    }
    in_thread(move || to.write_all(text.as_bytes()).and_then(|()| to.flush())).await
}

/// Runs a call that may block forever. The runtime would wait for a thread of its own when the
/// command ends, but this one ends with the process.
async fn in_thread(call: impl FnOnce() -> io::Result<()> + Send + 'static) -> io::Result<()> {
    let (sender, result) = oneshot::channel();
    thread::Builder::new().name("output".into()).spawn(move || sender.send(call()))?;
    result.await.map_err(io::Error::other)?
}
