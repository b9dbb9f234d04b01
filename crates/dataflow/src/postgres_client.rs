//! Connects to PostgreSQL with the options of a URL.

use crate::{Error, Part, error::excerpt, tls};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;

const LOGIN_TIME: Duration = Duration::from_secs(30);
/// How long a connection may be without a sign of life from the other machine.
const SILENCE: Duration = Duration::from_secs(10);

pub(crate) fn check_url(url: &str) -> Result<(), Error> {
    parse_url(url).map(drop)
}

/// Returns the client, and the task that carries its connection. The server shows `session_name` as
/// the `application_name`.
pub(crate) async fn connect(
    url: &str,
    session_name: &str,
    part: &Part,
) -> Result<(Client, JoinSet<()>), Error> {
    let (mut config, verifies) = parse_url(url)?;
    if let Some(password) = &part.secret {
        config.password(password.as_bytes());
    }
    config.application_name(session_name);
    config.connect_timeout(SILENCE).tcp_user_timeout(SILENCE);
    config.keepalives_idle(SILENCE / 2).keepalives_interval(SILENCE / 10);
    let tls = if verifies { tls::verifying().await? } else { tls::encrypting() };
    let late = |_| Error::Unavailable(format!("PostgreSQL has not answered in {LOGIN_TIME:?}."));
    let login = tokio::time::timeout(LOGIN_TIME, config.connect(MakeRustlsConnect::new(tls)));
    let (client, connection) = login.await.map_err(late)?.map_err(|error| explain(&error))?;
    let mut task = JoinSet::new();
    task.spawn(async move {
        // The next call of the client fails, too, and reports it.
        if let Err(error) = connection.await {
            tracing::debug!(%error, "the connection to PostgreSQL has ended");
        }
    });
    Ok((client, task))
}

fn explain(error: &tokio_postgres::Error) -> Error {
    let password = "Check the user in the URL, and set the password with `polity secret set`.";
    let Some(refusal) = error.as_db_error() else {
        return match Error::of_connection("The connection to PostgreSQL has failed", error) {
            Error::Unavailable(text) if text.contains("password missing") => {
                Error::Failed(format!("PostgreSQL wants a password. {password}"))
            }
            Error::Unavailable(text) if text.contains("server does not support TLS") => {
                Error::Failed(format!("{text} Turn on `ssl` in the server, or change `sslmode`."))
            }
            error => error,
        };
    };
    let text = format!("PostgreSQL says: {}.", excerpt(refusal.message()));
    // The first two characters are the class of the error (appendix A of PostgreSQL's manual).
    let advice = match refusal.code().code().get(..2).unwrap_or_default() {
        "28" => password,
        "3D" => "Create it, or correct the address of the sink.",
        "22" | "42" => {
            "Check the options in the URL, and that the user may connect to the database."
        }
        _ => return Error::Unavailable(text),
    };
    Error::Failed(format!("{text} {advice}"))
}

/// Returns the settings, and whether the certificate of the server must be valid.
fn parse_url(url: &str) -> Result<(Config, bool), Error> {
    let wrong = |what: &str| {
        Error::Failed(format!("{what} Write postgres://USER@HOST:PORT/DATABASE for PostgreSQL."))
    };
    if !url.starts_with("postgres://") && !url.starts_with("postgresql://") {
        return Err(wrong("The URL has another scheme."));
    }
    // The library leaves the certificate to its caller, and knows only three of the modes.
    let known = url
        .replace("sslmode=verify-full", "sslmode=require")
        .replace("sslmode=verify-ca", "sslmode=require");
    let verifies = known != url;
    let config = known.replace("sslmode=allow", "sslmode=prefer").parse::<Config>();
    let config =
        config.map_err(|error| wrong(&Error::of_connection("Wrong URL", &error).to_string()))?;
    if config.get_password().is_some() {
        return Err(wrong("The URL has a password, which belongs into a secret."));
    }
    if config.get_hosts().is_empty() && config.get_hostaddrs().is_empty() {
        return Err(wrong("The URL has neither a host nor `?host=DIRECTORY` for a Unix socket."));
    }
    Ok((config, verifies))
}
