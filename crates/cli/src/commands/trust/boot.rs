//! `polity trust boot …`: enrols the TPMs of nodes, and pins what the nodes must have booted.

use crate::{
    context::Context,
    local_node::connect,
    lookup::device_names::DeviceNames,
    terminal::{confirm::confirmed, out},
};
use api::{
    BootInfo, BootState, BootValue, NodeApi,
    request::{
        call,
        list::{CheckBoot, EnrolTpm, GetTpm, PinBoot, RemoveTpm},
    },
};
use client::{exit::Exit, failure::Failure, text, text_file, whole_file};
use data_encoding::BASE64_MIME;
use identity::PublicKey;
use serde_json::json;
use std::path::{Path, PathBuf};

/// The code that boots, and the kernel's command line. Other registers change with mere settings.
const DEFAULT_PCRS: [u8; 8] = [0, 2, 4, 7, 8, 9, 11, 12];
const MAKER_FILE_BYTES: u64 = 512 << 10;

const AFTER: &str = "\
A job with --measured-boot runs only on nodes that you have enrolled, and whose
TPM shows the values that you pinned. Your own machine needs no TPM.

Examples:
  polity trust boot enrol 7hTqK2Lm --maker issuer.crt
  polity trust boot pin 7hTqK2Lm
  polity trust boot list";

const AFTER_ENROL: &str = "\
A fingerprint is only as good as its source: software can imitate a TPM. A
maker's certificate shows that the TPM is genuine.

Examples:
  polity trust boot enrol 7hTqK2Lm --fingerprint FINGERPRINT
  polity trust boot enrol 7hTqK2Lm --maker issuer.crt";

const AFTER_PIN: &str = "\
Pin a node when you know that it runs the right software, and again after each
update of its kernel or firmware. The command shows what has changed, and asks.

Examples:
  polity trust boot pin 7hTqK2Lm
  polity trust boot pin 7hTqK2Lm --pcrs 0,7
  polity trust boot pin 7hTqK2Lm --pcrs 7,11=SHA256 --yes";

/// `polity trust boot`
#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER)]
pub(in crate::commands) enum Command {
    /// Print the fingerprint and the boot values of this machine's TPM
    #[command(after_help = "Examples:\n  polity trust boot show")]
    Show,
    /// Tie a node to its TPM
    #[command(after_help = AFTER_ENROL, alias = "enroll")]
    Enrol {
        /// The node: its name, its key, or either end of the key
        node: String,
        /// What 'polity trust boot show' prints on that node
        #[arg(long, value_name = "SHA256")]
        fingerprint: Option<String>,
        /// Certificates that a maker signs its TPMs with, in PEM or DER; can be repeated
        #[arg(long, value_name = "FILE")]
        maker: Vec<PathBuf>,
    },
    /// Accept the boot values that a node has now
    #[command(after_help = AFTER_PIN)]
    Pin {
        /// An enrolled node
        node: String,
        /// The registers, each as N, or as N=SHA256 for a value that you know. Default: those
        /// pinned before, or 0,2,4,7,8,9,11,12
        #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = parse_register)]
        pcrs: Vec<Register>,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Check the enrolled nodes now
    #[command(after_help = "Examples:\n  polity trust boot list")]
    List,
    /// Forget the TPM and the boot values of a node
    #[command(after_help = "Examples:\n  polity trust boot remove 7hTqK2Lm")]
    Remove {
        /// An enrolled node
        node: String,
    },
}

#[derive(Clone, Debug)]
pub(in crate::commands) struct Register {
    pcr: u8,
    expected: Option<String>,
}

pub(super) async fn run(command: Command, context: &Context<'_>) -> Result<Exit, Failure> {
    let api = connect::node(&context.data()?)?;
    let (names, nodes) = (DeviceNames::fetch(&api).await?, api.nodes().await?);
    match command {
        Command::Show => show(&api, context).await?,
        Command::Enrol { node, fingerprint, maker } => {
            let node = names.find_node(&node, &nodes)?;
            let makers =
                maker.iter().map(|file| read_maker(file)).collect::<Result<Vec<_>, _>>()?;
            let makers = (!makers.is_empty()).then(|| makers.join("\n"));
            let info = call(&api, EnrolTpm { node, fingerprint, makers }).await?;
            report(&info, std::slice::from_ref(&info), &names, context)?;
        }
        Command::Pin { node, pcrs, yes } => {
            let node = names.find_node(&node, &nodes)?;
            let values = choose_values(&api, node, pcrs, context).await?;
            if confirmed(yes, "Pin these values?", context.out)? {
                let info = call(&api, PinBoot { node, values }).await?;
                report(&info, std::slice::from_ref(&info), &names, context)?;
            }
        }
        Command::List => {
            let all = call(&api, CheckBoot { node: None }).await?;
            report(&all, &all, &names, context)?;
            if all.is_empty() {
                context
                    .out
                    .print_advice("You have enrolled no node; see: polity trust boot --help");
            }
        }
        Command::Remove { node } => {
            let node = names.find_node(&node, &nodes)?;
            call(&api, RemoveTpm { node }).await?;
            context.out.data(&json!({ "node": node }), String::new)?;
            context.out.print_message(format!("{} is no longer enrolled.", text::short_id(node)));
        }
    }
    Ok(Exit::Success)
}

async fn show(api: &impl NodeApi, context: &Context<'_>) -> Result<(), Failure> {
    let tpm = call(api, GetTpm {}).await?;
    context.out.data(&tpm, || {
        let head = out::fields(&[
            ("node", tpm.node.to_string()),
            ("fingerprint", tpm.fingerprint.clone()),
            ("certificate", if tpm.has_certificate { "present" } else { "none" }.into()),
        ]);
        format!("{head}\n{}", describe_values(&tpm.values, &[]))
    })
}

/// Shows the values to pin. The request repeats them, so the node cannot change them meanwhile.
async fn choose_values(
    api: &impl NodeApi,
    node: PublicKey,
    mut registers: Vec<Register>,
    context: &Context<'_>,
) -> Result<Vec<BootValue>, Failure> {
    let info = call(api, CheckBoot { node: Some(node) }).await?.pop();
    let info = info.ok_or_else(|| Failure::internal("the node's answer is empty"))?;
    if registers.is_empty() {
        let before: Vec<_> = info.pinned.iter().map(|value| value.pcr).collect();
        let pcrs = if before.is_empty() { DEFAULT_PCRS.to_vec() } else { before };
        registers.extend(pcrs.into_iter().map(|pcr| Register { pcr, expected: None }));
    }
    let value = |Register { pcr, expected }| match expected {
        Some(sha256) => Some(BootValue { pcr, sha256 }),
        None => info.values.iter().find(|value| value.pcr == pcr).cloned(),
    };
    let values: Vec<_> =
        registers.into_iter().map(value).collect::<Option<_>>().ok_or_else(|| {
            let (node, reason) = (text::short_id(node), info.reason.as_deref().unwrap_or_default());
            Failure::new(Exit::Refused, format!("cannot read the boot values of {node}: {reason}"))
        })?;
    context.out.print_message(describe_values(&values, &info.pinned).trim_end());
    if values.iter().all(|value| value.sha256.bytes().all(|digit| digit == b'0')) {
        context.out.print_message(
            "All these values are zero: the firmware has measured nothing, so they do not show what has booted.",
        );
    }
    Ok(values)
}

fn describe_values(values: &[BootValue], pinned: &[BootValue]) -> String {
    let describe = |value: &BootValue| {
        let old = pinned.iter().find(|old| old.pcr == value.pcr && *old != value);
        let change =
            old.map(|old| format!(", CHANGED from\n  {} to", old.sha256)).unwrap_or_default();
        format!(
            "PCR {} ({}){change}\n  {}\n",
            value.pcr,
            value.meaning(),
            text::escape(&value.sha256)
        )
    };
    values.iter().map(describe).collect()
}

fn report(
    json: &impl serde::Serialize,
    all: &[BootInfo],
    names: &DeviceNames,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let row = |info: &BootInfo| {
        let state = match info.state {
            BootState::Verified => "passed",
            BootState::Unpinned => "unpinned",
            BootState::Changed => "changed",
            BootState::Failed => "failed",
            BootState::Unavailable => "unavailable",
        };
        let pcrs: Vec<_> = info.pinned.iter().map(|value| value.pcr.to_string()).collect();
        let source = info.maker.clone().unwrap_or_else(|| "fingerprint".into());
        vec![names.of(&info.node), state.into(), pcrs.join(","), source]
    };
    let rows: Vec<_> = all.iter().map(row).collect();
    context.out.data(json, || out::list(&["NODE", "STATE", "PCRS", "VERIFIED BY"], &rows))?;
    for info in all {
        if let Some(reason) = &info.reason {
            let line = format!("{}: {reason}", names.of(&info.node));
            context.out.print_message(context.advice(&text::escape(&line)));
        }
    }
    Ok(())
}

fn parse_register(text: &str) -> Result<Register, String> {
    let (pcr, expected) =
        text.split_once('=').map_or((text, None), |(pcr, it)| (pcr, Some(it.into())));
    match pcr.trim().parse() {
        Ok(pcr @ (0..=9 | 11..=15)) => Ok(Register { pcr, expected }),
        _ => Err("the boot values are in the registers 0 to 9 and 11 to 15".into()),
    }
}

/// Gives the file as PEM. Makers often publish DER.
fn read_maker(path: &Path) -> Result<String, Failure> {
    const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
    let bytes = whole_file::read_bounded(path, MAKER_FILE_BYTES)
        .map_err(|error| Failure::file(path, &error))?;
    if bytes.starts_with(&[0x30, 0x82]) {
        return Ok(format!("{BEGIN}\n{}-----END CERTIFICATE-----\n", BASE64_MIME.encode(&bytes)));
    }
    let unusable = |why: String| {
        Failure::usage(format!("{}: {why}", text::path(path)))
            .next("give the certificate of the TPM's maker, in PEM or DER")
    };
    let pem = text_file::decode(bytes).map_err(unusable)?;
    if !pem.contains(BEGIN) {
        return Err(unusable("it has no certificate".into()));
    }
    Ok(pem.split(['\r', '\n']).map(str::trim).collect::<Vec<_>>().join("\n"))
}
