//! `polity kv watch`: prints keys, and then each change.

use super::{read_failure, report};
use crate::{context::Context, local_node::connect, terminal::pipes::stdout_closed};
use api::{ApiError, kv::KeyInfo};
use client::{exit::Exit, failure::Failure, kv::Watch, text};
use std::pin::pin;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A key, or a prefix that ends with a slash
    key: String,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let (node, out) = (connect::node(&context.data()?)?, context.out);
    let mut watch = Watch::new(args.key);
    let on_outage = |error: &ApiError| {
        out.print_message(format!("{}; trying again", text::escape(&error.message)));
    };
    // So that `watch | head -n 1` ends without a further change.
    let mut closed = pin!(stdout_closed());
    loop {
        let changes = tokio::select! {
            biased;
            () = &mut closed => return Ok(Exit::Success),
            changes = watch.changes(&node, on_outage) => changes.map_err(read_failure)?,
        };
        for info in &changes {
            out.data(info, || line(info))?;
            report::warn(out, info);
        }
    }
}

fn line(info: &KeyInfo) -> String {
    let summary = report::summary(info);
    if info.version == 0 {
        return summary;
    }
    let value = report::value_line(info.value.as_deref(), info.base64.as_ref(), usize::MAX);
    format!("{summary}: {value}")
}
