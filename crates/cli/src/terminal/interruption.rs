//! Lets a command clean up when the user ends it.

use client::failure::Failure;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Ctrl-C and the signal of `kill`. Neither ends the process once this exists.
pub(crate) struct Interruption([Signal; 2]);

impl Interruption {
    pub(crate) fn listen() -> Result<Self, Failure> {
        let listen = |kind| signal(kind).map_err(Failure::internal);
        Ok(Self([listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?]))
    }

    pub(crate) async fn wait(&mut self) {
        let [interrupt, terminate] = &mut self.0;
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    }
}
