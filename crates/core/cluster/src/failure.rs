//! The first unrecoverable error of a cluster, shared by all of its tasks.

use crate::{Error, watch};
use std::{fmt::Display, io, sync::Arc};

/// Holds the reason of the first unrecoverable error. Cheap to clone.
#[derive(Clone)]
pub(crate) struct FatalError(Arc<watch::Sender<Option<String>>>);

impl FatalError {
    pub(crate) fn new() -> Self {
        Self(Arc::new(watch::Sender::new(None)))
    }

    /// Stores the reason, unless there is one already.
    pub(crate) fn report(&self, reason: impl Display) {
        self.0.send_if_modified(|known| {
            if known.is_some() {
                return false;
            }
            let reason = reason.to_string();
            tracing::error!(reason, "the cluster failed");
            *known = Some(reason);
            true
        });
    }

    /// Stores the reason and returns it as an error for the engine.
    pub(crate) fn fail(&self, reason: impl Display) -> io::Error {
        let error = io::Error::other(reason.to_string());
        self.report(reason);
        error
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Option<String>> {
        self.0.subscribe()
    }

    /// The error for callers when the engine no longer answers.
    pub(crate) fn error(&self) -> Error {
        match &*self.0.borrow() {
            Some(reason) => Error::Failed(reason.clone()),
            None => Error::Stopped,
        }
    }
}
