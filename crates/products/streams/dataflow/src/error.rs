//! Why a source or a sink cannot work.

use concurrency::Interrupted;
use std::time::Duration;

/// The message is a sentence for the owner of the flow. It never contains a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// It may work later, such as when a server is down.
    #[error("{0}")]
    Unavailable(String),
    /// It cannot work until somebody changes something, which the message names.
    #[error("{0}")]
    Failed(String),
    /// The server accepts no request now, whatever its content. A sink stays usable.
    #[error("{message}")]
    Deferred { message: String, retry_after: Option<Duration> },
    /// The receiver refuses the size of a write, or one of its lines. The sink stays usable.
    #[error("{0}")]
    Rejected(String),
    /// The server timed out. Fewer lines may succeed.
    #[error("{0}")]
    TooSlow(String),
}

impl From<Interrupted> for Error {
    fn from(error: Interrupted) -> Self {
        Self::Unavailable(format!("The connector has stopped: {error}."))
    }
}

/// Characters of another program's message that an error repeats.
const EXCERPT_CHARS: usize = 500;

impl Error {
    /// A failure of a connection. `what` is the start of the sentence.
    pub(crate) fn of_connection(what: &str, error: &dyn std::error::Error) -> Self {
        let mut text = error.to_string();
        let mut cause = error.source();
        while let Some(error) = cause {
            let more = error.to_string();
            if !text.contains(&more) {
                text = format!("{text}: {more}");
            }
            cause = error.source();
        }
        let text = format!("{what}: {}.", excerpt(&text));
        match crate::tls::advice(&text) {
            Some(advice) => Self::Failed(format!("{text} {advice}")),
            None => Self::Unavailable(text),
        }
    }
}

/// The start of another program's message, on one line and without control characters.
pub(crate) fn excerpt(text: &str) -> String {
    let characters = text.trim().trim_end_matches('.').chars().take(EXCERPT_CHARS);
    characters.map(|character| if character.is_control() { ' ' } else { character }).collect()
}
