//! Plans a job whose tasks run in a container image.

use super::{job::lenders::Lenders, job_plan::plan_of, linux_options, run_options::RunOptions};
use crate::{
    context::{Context, block_on_several},
    local_node::connect,
};
use bytes::Bytes;
use client::{
    failure::Failure,
    job::{linux, order::Plan},
    service::pack_for_tasks,
    text,
};
use protocol::Kind;
use std::sync::Arc;

/// Checks the job, and then stores the image on the node.
pub(crate) fn prepare(
    options: &RunOptions,
    is_dry_run: bool,
    context: &Context<'_>,
) -> Result<Plan, Failure> {
    let out = context.out;
    let (execution, results) = (&options.execution, &options.result_options);
    linux_options::check_supported(Kind::Image, execution, results, options.private)?;
    let mut signed = options.clone();
    signed.tasks.env.extend(options.linux_variables());
    let plan = plan_of(&signed, Kind::Image, Bytes::new().into(), None, out)?;
    let data = context.data()?;
    linux_options::refuse_guest(Kind::Image, &data)?;
    let packed = block_on_several(async {
        let node = Arc::new(connect::node(&data)?);
        linux::check_lending_versions(&*node).await?;
        match Lenders::find(execution, &*node, &data).await? {
            Lenders::TooFew(refusal) if !is_dry_run => return Err(refusal),
            lenders => lenders.warn(out),
        }
        out.print_message(format!("Reading the image {}", text::path(&options.program)));
        let has_command = !options.tasks.args.0.is_empty();
        let entry = options.linux.entrypoint.as_deref();
        pack_for_tasks(node, &options.program, entry, has_command).await
    })?;
    packed.notes.iter().for_each(|note| out.print_message(note));
    let runs_own_command = options.tasks.args.0.is_empty() && options.linux.workdir.is_none();
    if let Some(image) = packed.service.as_box()
        && runs_own_command
        && image.directory != "/"
    {
        out.print_message(format!(
            "The image's command starts in /out, with the inputs. If it needs the files of its \
             WORKDIR, add: --workdir {}",
            text::shell_quote(&text::escape(&image.directory))
        ));
    }
    plan.in_image(&packed.service)
}
