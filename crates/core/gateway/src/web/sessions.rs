//! Lets the owner's browsers in: a one-time code becomes a session token. A browser never sees
//! the node's own token, and a session ends with the server.

use crate::auth::digest;
use concurrency::lock;
use identity::Digest;
use std::{
    collections::VecDeque,
    io,
    sync::{Mutex, MutexGuard},
    time::Duration,
};
use tokio::time::Instant;

const CODE_LIFETIME: Duration = Duration::from_secs(3_600);
/// The maximum number of codes, and of sessions. A further one replaces the oldest.
const MAX_SECRETS: usize = 64;

/// The entry codes and session tokens, as digests, so that the time of a comparison reveals
/// nothing.
#[derive(Debug, Default)]
pub struct Sessions(Mutex<Secrets>);

#[derive(Debug, Default)]
struct Secrets {
    codes: VecDeque<(Digest, Instant)>,
    tokens: VecDeque<Digest>,
}

impl Sessions {
    /// A code that opens one session within an hour.
    ///
    /// # Errors
    /// If the system has no random numbers.
    pub fn new_code(&self) -> io::Result<String> {
        let code = new_secret()?;
        push_bounded(&mut self.secrets().codes, (digest(&code), Instant::now()));
        Ok(code)
    }

    /// Uses up a code, and returns the token of a new session. `None` if the code is not valid.
    pub(super) fn open(&self, code: &str) -> io::Result<Option<String>> {
        let token = new_secret()?;
        let mut secrets = self.secrets();
        secrets.codes.retain(|(_, made)| made.elapsed() < CODE_LIFETIME);
        let found = secrets.codes.iter().position(|(known, _)| *known == digest(code));
        Ok(found.map(|at| {
            secrets.codes.remove(at);
            push_bounded(&mut secrets.tokens, digest(&token));
            token
        }))
    }

    pub(super) fn has(&self, token: &str) -> bool {
        self.secrets().tokens.contains(&digest(token))
    }

    fn secrets(&self) -> MutexGuard<'_, Secrets> {
        lock(&self.0)
    }
}

/// 256 random bits as text.
///
/// # Errors
/// If the system has no random numbers.
pub fn new_secret() -> io::Result<String> {
    let mut secret = [0; 32];
    getrandom::fill(&mut secret).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(Digest(secret).to_string())
}

fn push_bounded<T>(list: &mut VecDeque<T>, item: T) {
    if list.len() == MAX_SECRETS {
        list.pop_front();
    }
    list.push_back(item);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_code_works_once_and_for_an_hour() {
        let sessions = Sessions::default();
        let code = sessions.new_code().unwrap();
        let late = sessions.new_code().unwrap();
        assert!(!sessions.has(&code));
        let token = sessions.open(&code).unwrap().unwrap();
        assert_eq!(sessions.open(&code).unwrap(), None);
        assert_eq!(sessions.open(&token).unwrap(), None);
        tokio::time::advance(CODE_LIFETIME).await;
        assert_eq!(sessions.open(&late).unwrap(), None);
        assert!(sessions.has(&token));
    }
}
