//! Connects to PostgreSQL with the options of a URL.

use crate::{Error, Part, error::excerpt, postgres_url::PostgresUrl, tls};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_postgres::{Client, config::SslMode, error::SqlState};
use tokio_postgres_rustls::MakeRustlsConnect;

/// How long the login may take, besides the time to reach each host.
const LOGIN_TIME: Duration = Duration::from_secs(20);

pub(crate) fn check_url(url: &str) -> Result<(), Error> {
    PostgresUrl::parse(url).map(drop)
}

/// Returns the client, and the task that carries its connection. The server shows `session_name` as
/// the `application_name`.
pub(crate) async fn connect(
    url: &str,
    session_name: &str,
    part: &Part,
) -> Result<(Client, JoinSet<()>), Error> {
    let PostgresUrl { mut config, tls: settings, sends_server_name } = PostgresUrl::parse(url)?;
    if let Some(password) = &part.secret {
        config.password(password.as_bytes());
    }
    config.application_name(session_name);
    let mode = config.get_ssl_mode();
    let mut tls = if mode == SslMode::Disable { tls::unused() } else { settings.load().await? };
    tls.enable_sni = sends_server_name;
    // The server requires it with `sslnegotiation=direct`.
    tls.alpn_protocols = vec![b"postgresql".to_vec()];
    let tls = MakeRustlsConnect::new(tls);
    let each_host = config.get_connect_timeout().copied().unwrap_or_default();
    let time = each_host.saturating_mul(config.get_hosts().len() as u32).saturating_add(LOGIN_TIME);
    let late = |_| Error::Unavailable(format!("PostgreSQL has not answered in {time:?}."));
    let login = tokio::time::timeout(time, async {
        match config.connect(tls.clone()).await {
            // pg_hba.conf may admit this client only without TLS.
            Err(first) if mode == SslMode::Prefer && is_not_admitted(&first) => {
                let plain = config.ssl_mode(SslMode::Disable).connect(tls).await;
                plain.map_err(|second| if is_not_admitted(&second) { first } else { second })
            }
            result => result,
        }
    });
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

fn is_not_admitted(error: &tokio_postgres::Error) -> bool {
    error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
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
        "28" if is_not_admitted(error) => {
            "Check that pg_hba.conf admits the user, `sslmode` and `sslcert` of the URL."
        }
        "28" => password,
        "3D" => "Create it, or correct the address of the sink.",
        "22" | "42" => {
            "Check the options in the URL, and that the user may connect to the database."
        }
        _ => return Error::Unavailable(text),
    };
    Error::Failed(format!("{text} {advice}"))
}
