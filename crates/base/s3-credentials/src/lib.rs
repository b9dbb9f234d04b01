//! Gets the credentials that sign S3 requests from a secret, and renews temporary ones.
//!
//! A secret holds a secret key, or credentials in the JSON of AWS's tools, or a line
//! `credential_process = COMMAND` whose command prints that JSON. Nothing is taken from the node's
//! environment, so an order can use only a secret that the machine's owner has set.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod process;

use chrono::DateTime;
use rusty_s3::Credentials;
use serde_json::Value;
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::Mutex;

/// Credentials are renewed this long before they expire.
const MARGIN: Duration = Duration::from_secs(300);
/// The shortest and the longest time between two runs of the command.
const MIN_PAUSE: Duration = Duration::from_secs(10);
const MAX_PAUSE: Duration = Duration::from_secs(900);

/// What to do about credentials that have expired, or that lack their session token.
pub const RENEWAL_ADVICE: &str = "To let the node renew temporary credentials, store this line with \
    `polity secret set`: credential_process = aws configure export-credentials";

/// No message quotes the secret, or what its command prints on stdout.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("The secret holds only a secret key. Give its access key too.")]
    NoAccessKey,
    #[error("This access key is temporary, and needs its session token. {}", RENEWAL_ADVICE)]
    NoToken,
    #[error("The credentials have expired. {}", RENEWAL_ADVICE)]
    Expired,
    #[error("The credentials {0}. Use the JSON that `aws configure export-credentials` prints.")]
    Malformed(&'static str),
    #[error("The secret's credential_process failed: {0}. Try it as the node's user.")]
    Process(String),
}

/// The credentials of one bucket.
pub struct Provider(Source);

enum Source {
    Anonymous,
    Fixed(Session),
    Process { command: String, last_run: Mutex<Option<Run>> },
}

#[derive(Clone)]
struct Session {
    credentials: Credentials,
    expires: Option<SystemTime>,
}

struct Run {
    result: Result<Session, Error>,
    repeat_at: SystemTime,
}

/// Whether a secret supplies the access key too.
pub fn is_complete(secret: &str) -> bool {
    command_of(secret).is_some() || secret.contains("\"AccessKeyId\"")
}

fn command_of(secret: &str) -> Option<&str> {
    secret.trim().strip_prefix("credential_process")?.trim_start().strip_prefix('=')
}

impl Provider {
    /// Without a secret, requests are anonymous.
    ///
    /// # Errors
    /// If the secret is malformed, or a part of the credentials is missing.
    pub fn new(access_key: Option<&str>, secret: Option<&str>) -> Result<Self, Error> {
        let Some(secret) = secret else { return Ok(Self(Source::Anonymous)) };
        Ok(Self(match (command_of(secret), access_key) {
            (Some(command), _) => {
                Source::Process { command: command.into(), last_run: Mutex::default() }
            }
            _ if is_complete(secret) => Source::Fixed(Session::parse(secret.as_bytes())?),
            (_, None) => return Err(Error::NoAccessKey),
            // AWS marks its temporary keys this way.
            (_, Some(key)) if key.starts_with("ASIA") && key.len() == 20 => {
                return Err(Error::NoToken);
            }
            (_, Some(key)) => {
                Source::Fixed(Session { credentials: Credentials::new(key, secret), expires: None })
            }
        }))
    }

    /// The credentials for the next request.
    ///
    /// # Errors
    /// If they have expired, and cannot be renewed.
    pub async fn current(&self) -> Result<Option<Credentials>, Error> {
        self.at(SystemTime::now()).await
    }

    async fn at(&self, now: SystemTime) -> Result<Option<Credentials>, Error> {
        let session = match &self.0 {
            Source::Anonymous => return Ok(None),
            Source::Fixed(session) if session.has_expired(now) => return Err(Error::Expired),
            Source::Fixed(session) => session.clone(),
            Source::Process { command, last_run } => {
                // Requests that arrive together share one run.
                let mut last_run = last_run.lock().await;
                if let Some(run) = last_run.as_ref().filter(|run| now < run.repeat_at) {
                    run.result.clone()?
                } else {
                    let old = last_run.as_ref().and_then(|run| run.result.clone().ok());
                    let run = renew(command, old, now).await;
                    last_run.insert(run).result.clone()?
                }
            }
        };
        Ok(Some(session.credentials))
    }
}

/// After a failure, the old session serves until it expires.
async fn renew(command: &str, old: Option<Session>, now: SystemTime) -> Run {
    let began = Instant::now();
    let mut result = process::output(command).await.and_then(|json| Session::parse(&json));
    let now = now + began.elapsed();
    if result.as_ref().is_ok_and(|session| session.has_expired(now)) {
        result = Err(Error::Process("it prints credentials that have expired".into()));
    }
    if let (Err(error), Some(old)) = (&result, old)
        && !old.has_expired(now)
    {
        tracing::warn!(%error, "the credentials of a bucket were not renewed");
        result = Ok(old);
    }
    let repeat_at = match result.as_ref().map(|session| session.expires) {
        Ok(Some(end)) => (end - MARGIN).clamp(now + MIN_PAUSE, now + MAX_PAUSE).min(end),
        Ok(None) => now + MAX_PAUSE,
        Err(_) => now + MIN_PAUSE,
    };
    Run { result, repeat_at }
}

impl Session {
    fn parse(json: &[u8]) -> Result<Self, Error> {
        let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json);
        let whole: Value =
            serde_json::from_slice(json).map_err(|_| Error::Malformed("are not JSON"))?;
        // `aws sts assume-role` nests the fields.
        let fields = whole.get("Credentials").unwrap_or(&whole);
        let field = |name: &str| fields[name].as_str().filter(|text| !text.is_empty());
        let key = field("AccessKeyId").ok_or(Error::Malformed("have no AccessKeyId"))?;
        let secret = field("SecretAccessKey").ok_or(Error::Malformed("have no SecretAccessKey"))?;
        let credentials = match field("SessionToken").or(field("Token")) {
            Some(token) => Credentials::new_with_token(key, secret, token),
            None => Credentials::new(key, secret),
        };
        let expires = field("Expiration").map(DateTime::parse_from_rfc3339).transpose();
        let expires = expires.map_err(|_| Error::Malformed("have an unreadable Expiration"))?;
        Ok(Self { credentials, expires: expires.map(SystemTime::from) })
    }

    fn has_expired(&self, now: SystemTime) -> bool {
        self.expires.is_some_and(|end| end <= now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn json(token: &str, hour: u8) -> String {
        let end = format!("1970-01-01T{hour:02}:00:00+00:00");
        serde_json::json!({
            "AccessKeyId": "a", "SecretAccessKey": "s", "SessionToken": token, "Expiration": end
        })
        .to_string()
    }

    async fn token(provider: &Provider, minute: u64) -> Result<String, Error> {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(60 * minute);
        Ok(provider.at(now).await?.unwrap().token().unwrap().into())
    }

    #[tokio::test]
    async fn credentials_are_renewed_early_and_outlast_a_failed_renewal() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("a session");
        let secret = format!("credential_process = cat '{}'\r\n", file.display());
        let provider = Provider::new(None, Some(&secret)).unwrap();
        fs::write(&file, json("first", 1)).unwrap();
        assert_eq!(token(&provider, 50).await.unwrap(), "first");
        fs::write(&file, json("second", 2)).unwrap();
        assert_eq!(token(&provider, 54).await.unwrap(), "first");
        assert_eq!(token(&provider, 56).await.unwrap(), "second");
        fs::remove_file(&file).unwrap();
        assert_eq!(token(&provider, 118).await.unwrap(), "second");
        assert!(token(&provider, 120).await.unwrap_err().to_string().contains("a session"));
        fs::write(&file, json("third", 3)).unwrap();
        assert_eq!(token(&provider, 121).await.unwrap(), "third");
        assert!(token(&provider, 180).await.unwrap_err().to_string().contains("expired"));
    }

    #[tokio::test]
    async fn stored_credentials_work_until_they_expire() {
        let secret = format!(r#"{{"Credentials": {}}}"#, json("role", 1));
        let provider = Provider::new(Some("another"), Some(&secret)).unwrap();
        assert_eq!(token(&provider, 59).await.unwrap(), "role");
        assert_eq!(token(&provider, 60).await, Err(Error::Expired));
    }

    #[tokio::test]
    async fn a_mistake_is_named_without_the_secret() {
        for (key, secret, cause) in [
            (None, "hush", "Give its access key"),
            (Some("ASIA0000000000000000"), "hush", "session token"),
            (None, r#"{"AccessKeyId": "hush"}"#, "no SecretAccessKey"),
            (None, "credential_process=echo hush", "not JSON"),
            (None, "credential_process=yes hush", "too much"),
            (None, "credential_process=cat /proc/$$/cmdline >&2; exit 1 # hush", "eval"),
            (None, "credential_process=TOKEN=hush true )", "failed"),
        ] {
            let result = async { Provider::new(key, Some(secret))?.current().await }.await;
            let message = result.unwrap_err().to_string();
            assert!(message.contains(cause) && !message.contains("hush"), "{message}");
        }
    }
}
