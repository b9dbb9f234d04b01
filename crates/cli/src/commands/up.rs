//! `polity up`: starts a node and runs until it stops.

use crate::{
    context::Context,
    local_node::{
        background, first_start,
        launch::{PermanentFailure, UpOptions},
        node_user, open_files,
    },
    options::addresses,
    terminal::{pasted, secret_line},
};
use api::{JoinLine, LineError};
use client::{
    data::{self, DataDir, DirOrigin, Settings},
    exit::Exit,
    failure::Failure,
    machine,
    node::NodeOptions,
    text,
};
use identity::Digest;
use protocol::InvitationKind;
use std::{
    io::{self, IsTerminal},
    net::{IpAddr, SocketAddr, UdpSocket},
    path::PathBuf,
    time::Duration,
};
use zeroize::Zeroizing;

const AFTER: &str = "\
On the first start, a founder gives --genesis FILE, and everybody else --join
LINE. Later starts need neither, and remember the first values of --listen,
--announce, --bootstrap, --mqtt and --name (in settings.json).

A join line contains a secret that works once. Other users of this machine can
see your command line, so pass the line with --join - (stdin) or --join @FILE.

If you lost your last machine, --owner-key lets a new one join in your name. Get
the genesis file from any member, or use a join line, which contains it. The new
machine is not a validator.

Examples:
  polity up --genesis genesis.polity
  polity up --join - --name 'Lab B' < line.txt
  polity up --listen 4871 --data /srv/polity
  polity up --mqtt mqtt://broker.example.org
  polity up --genesis genesis.polity --owner-key /media/stick/owner.key";

/// `polity up`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// Genesis file of the network, for the first start of a founder
    #[arg(long, value_name = "FILE", conflicts_with = "join")]
    genesis: Option<PathBuf>,
    /// The line that 'polity invite' printed; - reads it from stdin, @FILE from a file
    #[arg(long, value_name = "LINE|-|@FILE")]
    join: Option<String>,
    /// A copy of your owner.key, to return after you lost your last machine
    #[arg(long, value_name = "FILE")]
    owner_key: Option<PathBuf>,
    /// The full id of a ledger recovery that this node missed and should follow
    #[arg(long, value_name = "ID")]
    accept_recovery: Vec<Digest>,
    /// Your name in the network, for --join
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Port or address to listen on, such as 4870 or /ip4/0.0.0.0/udp/4870/quic-v1. Default: 4870
    #[arg(long, value_name = "PORT|ADDR")]
    listen: Vec<String>,
    /// Another address at which other nodes reach this one, such as /ip4/192.0.2.7/udp/4870/quic-v1
    #[arg(long, value_name = "ADDR")]
    announce: Vec<String>,
    /// Address of a node to dial at startup; it ends in /p2p/…
    #[arg(long, value_name = "ADDR")]
    bootstrap: Vec<String>,
    /// Address of the local API. Default: the one in config.toml, else any free port
    #[arg(long, value_name = "IP:PORT")]
    api: Option<SocketAddr>,
    /// MQTT broker of this node's edge devices: mqtt://USER@HOST:PORT, or mqtts:// for TLS
    #[arg(long, value_name = "URL")]
    mqtt: Option<String>,
    /// Stop when stdin closes, so that the node ends with the program that started it
    #[arg(long)]
    exit_with_stdin: bool,
    /// Leave the terminal, report on stdout when the API is ready, and log to a file
    #[arg(long, hide = true)]
    background: bool,
}

pub(super) fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let data = context.own_data()?;
    node_user::refuse_root(&data)?;
    open_files::check_limit()?;
    if let Some(api) = args.api.filter(|api| !api.ip().is_loopback()) {
        return Err(Failure::usage(format!(
            "the API can only listen on this machine, not on {api}"
        ))
        .next("use --api 127.0.0.1:PORT"));
    }
    let join = args.join.as_deref().map(read_join).transpose()?;
    check_network(&args, join.as_ref(), &data)?;
    // A node that has run here may be a member already, as in a restarted container. It asks the
    // ledger.
    if args.owner_key.is_none() && !data.has_node() {
        check_age(join.as_ref())?;
    }
    let kind = join.as_ref().map(|join| &join.invitation.payload.kind);
    if args.name.is_some() && kind.is_some_and(|kind| *kind != InvitationKind::Owner) {
        context
            .out
            .print_message("--name is ignored: the owner of this machine already has a name");
    }
    if data.origin() == DirOrigin::Own
        && data.genesis()?.is_none()
        && let Some(note) = DataDir::embedded().ok().as_ref().and_then(left_behind_note)
    {
        context.out.print_message(note);
    }
    data.create()?;
    let _first_start = first_start::announce(&data)?;
    if let Some(key) = &args.owner_key {
        data.keep_owner_key(key)?;
    }
    let background = args.background.then(|| background::enter(&data)).transpose()?;
    let settings = update_settings(&args, &data, context)?;
    let or =
        |given: Vec<String>, stored: Vec<String>| if given.is_empty() { stored } else { given };
    let mut listen = Vec::new();
    for place in or(args.listen, settings.listen.clone()) {
        listen.extend(addresses::parse_listen(&place)?);
    }
    let node = NodeOptions {
        owner_name: args.name.unwrap_or_else(|| settings.owner_name()),
        data,
        genesis: args.genesis,
        join,
        returns: args.owner_key.is_some(),
        recoveries: args.accept_recovery,
        listen,
        announce: or(args.announce, settings.announce),
        bootstrap: or(args.bootstrap, settings.bootstrap),
        api: args.api,
        mqtt: args.mqtt.or(settings.mqtt),
    };
    // Invalid settings have their own exit code, because another start would fail in the same way.
    // Service managers look at it.
    context.launch.check(&node).map_err(|error| Failure::usage(format!("{error:#}")))?;
    remember_broker(&node, context)?;
    let exit_with_stdin = args.exit_with_stdin;
    match context.launch.up(UpOptions { node, exit_with_stdin, background }) {
        Ok(()) => Ok(Exit::Success),
        Err(error) if error.chain().any(|cause| cause.is::<PermanentFailure>()) => {
            Err(Failure::usage(format!("{error:#}")))
        }
        Err(error) => Err(Failure::internal(format!("{error:#}"))),
    }
}

/// For the first start of the user's own node, which takes the place of the one in the background.
/// `None` if there has never been one.
fn left_behind_note(background: &DataDir) -> Option<String> {
    // A directory that cannot be read is no reason to keep another node from starting.
    background.genesis().ok()??;
    let dir = text::shell_quote(&background.root().to_string_lossy());
    Some(format!(
        "From now on, commands use this node. Your earlier jobs, models and files stay with the \
         node in the background. To reach them, start that node if it has stopped, and use \
         --data:\n  polity --data {dir} up\n  polity --data {dir} job list"
    ))
}

/// Stores options that were never given before, so that later starts do not need them. If an option
/// differs from the stored one it applies to this start only, and a message says so. Addresses to
/// listen on are replaced if this machine no longer has them.
fn update_settings(
    args: &Args,
    data: &DataDir,
    context: &Context<'_>,
) -> Result<Settings, Failure> {
    let before = data.settings()?;
    let mut listen = Vec::new();
    for place in &args.listen {
        listen.extend(addresses::parse_listen(place)?);
    }
    let mut settings = before.clone();
    let stored = [
        ("--listen", listen, &mut settings.listen),
        ("--announce", args.announce.clone(), &mut settings.announce),
        ("--bootstrap", args.bootstrap.clone(), &mut settings.bootstrap),
    ];
    for (option, given, stored) in stored {
        let has_moved = option == "--listen" && !given.is_empty() && is_gone(stored);
        if stored.is_empty() || has_moved {
            *stored = given;
        } else if !given.is_empty() && *stored != given {
            print_not_stored(option, &stored.join(" "), data, context);
        }
    }
    settings.name = settings.name.or_else(|| args.name.clone());
    if settings != before {
        data.set_settings(&settings)?;
    }
    Ok(settings)
}

/// Stores the first broker. The node has checked its URL, so it has no password.
fn remember_broker(node: &NodeOptions, context: &Context<'_>) -> Result<(), Failure> {
    let settings = node.data.settings()?;
    match &settings.mqtt {
        _ if settings.mqtt == node.mqtt => {}
        Some(stored) => print_not_stored("--mqtt", stored, &node.data, context),
        None => node.data.set_settings(&Settings { mqtt: node.mqtt.clone(), ..settings })?,
    }
    Ok(())
}

fn print_not_stored(option: &str, stored: &str, data: &DataDir, context: &Context<'_>) {
    let path = data.root().join("settings.json");
    context.out.print_message(text::wrap_sentences(&format!(
        "{option} applies to this start only; later starts use {stored} from {}",
        text::path(&path)
    )));
}

/// Whether this machine no longer has an IP address on which the node should listen.
fn is_gone(listen: &[String]) -> bool {
    let ips = listen.iter().filter_map(|at| at.split('/').nth(2)?.parse::<IpAddr>().ok());
    let is_gone = |ip| {
        let probe = UdpSocket::bind((ip, 0));
        probe.is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
    };
    ips.into_iter().any(is_gone)
}

/// Checks that the node has exactly one network to join.
fn check_network(args: &Args, join: Option<&JoinLine>, data: &DataDir) -> Result<(), Failure> {
    let stored = data.genesis()?;
    let given = match (&args.genesis, join) {
        (Some(path), _) => Some(data::named_genesis(path)?),
        (None, Some(join)) => Some(join.genesis.clone()),
        (None, None) => None,
    };
    match (stored, given) {
        (Some(stored), Some(given)) if stored.network() != given.network() => {
            Err(data::Error::OtherNetwork {
                path: data.root().join("genesis.polity"),
                kept: stored.network(),
                given: given.network(),
            }
            .into())
        }
        (Some(_), _) | (None, Some(_)) => Ok(()),
        (None, None) => {
            let dir = text::path(data.root());
            Err(Failure::usage(format!("{dir} does not belong to a network yet")).next(
                "if you founded a network, run: polity up --genesis FILE; to join one, ask a \
                 member for a join line from 'polity invite', then run: polity up --join -",
            ))
        }
    }
}

/// Reads the join line from the argument, from stdin, or from a file.
fn read_join(text: &str) -> Result<JoinLine, Failure> {
    let is_typed = text == "-" && io::stdin().is_terminal();
    let text = match text == "-" || text.starts_with('@') {
        true => secret_line::read(text, pasted::JOIN)?,
        false => Zeroizing::new(text.to_string()),
    };
    find_join(&text).map_err(|error| {
        // A terminal passes on at most 4,096 characters of a line, including its end (termios(3)).
        let next = match error {
            LineError::Damaged(_) if is_typed => {
                "a terminal cuts a line after 4,095 characters: save the line in a file, and run: \
                 polity up --join @FILE"
            }
            _ => "ask a member for the output of: polity invite",
        };
        Failure::usage(error.to_string()).next(next)
    })
}

/// Finds the join line in a text. Fails if there are several different ones.
fn find_join(text: &str) -> Result<JoinLine, LineError> {
    let (noun, prefix) = ("join line", pasted::JOIN);
    let mut wrong = LineError::Prefix { noun, prefix };
    let mut found: Option<JoinLine> = None;
    for line in pasted::rows::<JoinLine>(text, prefix).into_iter().flat_map(|row| row.lines) {
        match (line, &found) {
            (Ok(line), Some(other)) if line.key.public() != other.key.public() => {
                let reason = "there are several; keep only the one for you".into();
                return Err(LineError::Wrong { noun, reason });
            }
            (Ok(line), _) => found = Some(line),
            (Err(error), _) => wrong = error,
        }
    }
    found.ok_or(wrong)
}

/// An invitation that has expired on the local clock has most likely expired on the ledger too.
fn check_age(join: Option<&JoinLine>) -> Result<(), Failure> {
    let Some(join) = join else { return Ok(()) };
    let invitation = &join.invitation.payload;
    let over_ms = machine::now().since_ms(invitation.expires);
    if over_ms == 0 {
        return Ok(());
    }
    let again = match invitation.kind {
        InvitationKind::Owner => "polity invite",
        InvitationKind::Machine | InvitationKind::Temporary => "polity invite --mine",
    };
    Err(Failure::usage(format!(
        "the invitation expired at {}, {} ago",
        invitation.expires,
        text::format_duration(Duration::from_millis(over_ms)),
    ))
    .next(format!(
        "ask for a new one ({again}), or correct the clock of this machine if it is wrong"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_start_says_where_earlier_work_stays() {
        let world = crate::commands::tests::world::World::new();
        assert_eq!(left_behind_note(&DataDir::at(world.path("none"))), None);
        let note = left_behind_note(&world.data).unwrap();
        assert!(note.ends_with(&format!("--data {} job list", world.text("data"))), "{note}");
    }
}
