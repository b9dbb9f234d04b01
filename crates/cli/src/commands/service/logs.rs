//! `polity service logs`

use super::{Node, get};
use crate::terminal::out::Out;
use api::{
    Code,
    request::{call, list::GetServiceLog},
};
use client::{exit::Exit, failure::Failure, text};
use std::time::Duration;

const LOOK: Duration = Duration::from_millis(300);

const AFTER: &str = "\
The node of an instance keeps the last 256 KiB of its stdout and stderr, for as
long as it has the instance.

Examples:
  polity service logs shop --follow
  polity service logs shop db";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// The service
    #[arg(value_name = "NAME")]
    name: String,
    /// An instance such as 1 or 0/db.0, the name of a child, or 'update' for one that has failed
    #[arg(value_name = "INSTANCE", default_value = "0")]
    instance: String,
    /// Keep printing new output
    #[arg(short, long)]
    follow: bool,
}

pub(super) async fn run(args: Args, node: &Node, out: Out) -> Result<Exit, Failure> {
    let mut paths = get(node, &args.name).await?.instances.into_iter().map(|it| it.path);
    let instance =
        paths.find(|path| path.component() == args.instance).map_or(args.instance, |path| path.0);
    let mut request = GetServiceLog { service: args.name, instance, from: 0 };
    loop {
        match call(&**node, request.clone()).await {
            Ok(page) if page.text.is_empty() && args.follow => {}
            Ok(page) => {
                match out.json {
                    true => out.data(&page, String::new)?,
                    false => out.program_output(page.text.as_bytes())?,
                }
                request.from = page.next;
            }
            // The instance moves, and begins a new log.
            Err(error)
                if args.follow
                    && request.from > 0
                    && matches!(error.code, Code::Unavailable | Code::NotFound) =>
            {
                if get(node, &request.service).await?.wanted == 0 {
                    out.print_message(format!("{} is stopped.", text::escape(&request.service)));
                    return Ok(Exit::Success);
                }
            }
            Err(error) => return Err(error.into()),
        }
        if !args.follow {
            return Ok(Exit::Success);
        }
        tokio::time::sleep(LOOK).await;
    }
}
