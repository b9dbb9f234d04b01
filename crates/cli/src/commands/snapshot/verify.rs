//! `polity snapshot verify`

use super::{
    node,
    options::{KeyOptions, NodeOption, open},
    print_problems, progress_bar,
};
use crate::context::Context;
use client::{exit::Exit, failure::Failure, text};

#[derive(Debug, clap::Args)]
pub(in crate::commands) struct Args {
    /// NAME, NAME@-1 or NAME@TIME
    #[arg(value_name = "SNAPSHOT")]
    name: String,
    #[command(flatten)]
    from: NodeOption,
    #[command(flatten)]
    key: KeyOptions,
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = node(context)?;
    let (bar, progress) = progress_bar(context.out);
    let entry = args.from.find(&node, &args.name, context).await?;
    let verified = snapshot::verify(open(&node, &entry, &args.key.read()?).await?, progress).await;
    bar.close();
    let verified = verified?;
    print_problems("Cannot be restored", &verified.problems, context.out);
    let files = text::plural(verified.files as usize, "file");
    let segments = text::plural(verified.segments as usize, "segment");
    let lost = verified.problems.len();
    let damaged = verified.damaged_segments.len();
    context.out.data(&verified, || match lost + damaged {
        0 => format!("{} is whole: {files} in {segments}", entry.reference),
        _ => format!("{} is damaged: {lost} of {files}, {damaged} of {segments}", entry.reference),
    })?;
    Ok(if lost + damaged == 0 { Exit::Success } else { Exit::Unverified })
}
