//! `polity s3 key …`: adds, lists, shows and removes access keys.

use crate::{context::Context, local_node::connect, terminal::out};
use api::request::{
    call,
    list::{CheckGrants, RevokeGrant},
};
use client::{DataDir, failure::Failure, job::deadline::Deadline, machine, owner_key, text};
use identity::Signed;
use protocol::{DAY_MS, fleet::Revocation};
use s3_endpoint::{AccessKey, KeyRights};
use serde_json::{Value, json};

const DEFAULT_NAME: &str = "default";
/// Every grant ends, but a nightly backup must not fail because of a default.
const DEFAULT_LIFETIME_MS: u64 = 3_653 * DAY_MS;

const AFTER_ADD: &str = "\
A running endpoint accepts the key at once. A key for all buckets also reads the
results of your jobs, in the bucket polity-jobs.

Examples:
  polity s3 key add backup --bucket restic
  polity s3 key add ana --bucket data --read-only --until 90d";

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Create an access key with its own grant, and print it
    #[command(after_help = AFTER_ADD)]
    Add {
        /// A name for the key, such as its user's name
        name: String,
        /// Only for this bucket; repeat the option for more. Default: all
        #[arg(long, value_name = "BUCKET")]
        bucket: Vec<String>,
        /// Allow no changes
        #[arg(long)]
        read_only: bool,
        /// When the key expires: 12h, 90d, 2027-01-31. Default: in ten years
        #[arg(long, value_name = "T")]
        until: Option<Deadline>,
    },
    /// List the access keys, without their secrets
    #[command(after_help = "Examples:\n  polity s3 key list")]
    List,
    /// Print an access key with its secret
    #[command(after_help = "Examples:\n  polity s3 key show ana")]
    Show {
        /// The name or id of the key
        name: String,
    },
    /// Revoke an access key, and all URLs that it has presigned
    #[command(after_help = "Examples:\n  polity s3 key remove ana")]
    Remove {
        /// The name or id of the key
        name: String,
    },
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<(), Failure> {
    let data = context.data()?;
    let key = match command {
        Command::List => return list(&data, context).await,
        Command::Remove { name } => return remove(&find(&data, &name)?, &data, context).await,
        Command::Show { name } => find(&data, &name)?,
        Command::Add { name, bucket, read_only, until } => {
            // The node in the background gets its keys at its first start.
            if data.genesis()?.is_none() {
                connect::node(&data)?;
            }
            let now = machine::now();
            let until = until.map_or(now.after_ms(DEFAULT_LIFETIME_MS), |until| until.at(now));
            let rights = KeyRights { buckets: bucket.into_iter().collect(), read_only };
            AccessKey::create(&data, &name, rights, until)?
        }
    };
    let (whole, lines) = credentials(&key);
    context.out.secret_data(&whole, &lines)
}

/// The key that the endpoint prints. It is created only if there is no key at all.
pub(super) async fn default(
    data: &DataDir,
    context: &Context<'_>,
) -> Result<Option<AccessKey>, Failure> {
    let mut keys = AccessKey::all(data)?;
    if keys.is_empty() {
        let until = machine::now().after_ms(DEFAULT_LIFETIME_MS);
        keys.push(AccessKey::create(data, DEFAULT_NAME, KeyRights::default(), until)?);
    }
    let Some(key) = keys.into_iter().find(|key| key.name == DEFAULT_NAME) else { return Ok(None) };
    let Some(reason) = refusal(&key, data).await? else { return Ok(Some(key)) };
    context.out.print_message(format!(
        "The access key '{DEFAULT_NAME}' has ended: {}.",
        text::escape(&reason)
    ));
    Ok(None)
}

/// As JSON, and as lines for a shell.
pub(super) fn credentials(AccessKey { name, id, secret, .. }: &AccessKey) -> (Value, String) {
    (
        json!({ "name": name, "access_key_id": id, "secret_access_key": secret }),
        format!("export AWS_ACCESS_KEY_ID={id}\nexport AWS_SECRET_ACCESS_KEY={secret}"),
    )
}

fn find(data: &DataDir, name: &str) -> Result<AccessKey, Failure> {
    AccessKey::all(data)?.into_iter().find(|key| key.name == name || key.id == name).ok_or_else(
        || {
            Failure::usage(format!("there is no access key '{}'", text::escape(name)))
                .next("see: polity s3 key list")
        },
    )
}

/// Why the node refuses the key's grant, if it does.
async fn refusal(key: &AccessKey, data: &DataDir) -> Result<Option<String>, Failure> {
    let mut statuses =
        call(&connect::node(data)?, CheckGrants { chains: vec![key.grant()?] }).await?;
    Ok(statuses.pop().and_then(|status| status.refusal))
}

async fn list(data: &DataDir, context: &Context<'_>) -> Result<(), Failure> {
    let (mut whole, mut rows) = (Vec::new(), Vec::new());
    for key in AccessKey::all(data)? {
        let (grant, refusal) = (key.grant()?, refusal(&key, data).await?);
        let (KeyRights { buckets, read_only }, until) = (key.rights, grant.last().payload.until);
        whole.push(json!({
            "name": key.name, "access_key_id": key.id, "buckets": buckets, "read_only": read_only,
            "grant": grant.id(), "until": until, "refusal": refusal,
        }));
        rows.push(vec![
            key.name,
            key.id,
            if read_only { "read" } else { "write" }.into(),
            if buckets.is_empty() { "(all)".into() } else { Vec::from_iter(buckets).join(", ") },
            if refusal.is_some() { "ended".into() } else { text::format_time(until) },
        ]);
    }
    context.out.data(&whole, || out::table(&["NAME", "ID", "MAY", "BUCKETS", "UNTIL"], &rows))
}

async fn remove(key: &AccessKey, data: &DataDir, context: &Context<'_>) -> Result<(), Failure> {
    if refusal(key, data).await?.is_none() {
        let node = connect::node(data)?;
        let signer = data.owner_key()?.ok_or_else(|| owner_key::missing(data))?;
        let network = api::NodeApi::status(&node).await?.network;
        let revocation = Signed::new(Revocation { chain: key.grant()? }, network, &signer);
        call(&node, RevokeGrant { revocation }).await?;
    }
    key.delete(data)?;
    context.out.print_message(format!("The access key {} is revoked.", key.name));
    context.out.data(&json!({ "removed": key.name }), String::new)
}
