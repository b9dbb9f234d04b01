//! Lets the program and the inputs of `polity run` be names or CIDs: it replaces each by a local copy.

use super::{Context, run_options::RunOptions};
use crate::connect;
use client::{
    data::DataDir, failure::Failure, job::interpreter::Interpreter, names::ContentName, service,
};
use identity::canonical;
use objects::{Block, Codec};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

/// Returns the texts that stood for content. `dir` is that of the job file, if the options have one.
pub(super) fn replace_by_copies(
    options: &mut RunOptions,
    dir: Option<&Path>,
    context: &Context<'_>,
) -> Result<Vec<PathBuf>, Failure> {
    let mut names = Vec::new();
    let typed =
        dir.and_then(|dir| options.program.strip_prefix(dir).ok()).unwrap_or(&options.program);
    if let Some(name) = typed.to_str().and_then(|it| it.strip_prefix("box:")) {
        let not_packed = |_| {
            Failure::usage("box: takes the CID or the name of a packed service")
                .next("get one with: polity service pack PATH")
        };
        let copy = block_on(copy_of_box(name.parse().map_err(not_packed)?, &context.data()?))?;
        names.push(std::mem::replace(&mut options.program, copy));
    }
    let program =
        Some(&mut options.program).filter(|it| it.to_str().and_then(Interpreter::named).is_none());
    for path in program.into_iter().chain(&mut options.tasks.input) {
        let typed = dir.and_then(|dir| path.strip_prefix(dir).ok()).unwrap_or(path);
        let is_missing = path.symlink_metadata().is_err() && typed != Path::new("-");
        let Some(Ok(name)) = typed.to_str().filter(|_| is_missing).map(str::parse) else {
            continue;
        };
        if let Some(copy) = copy_of(&name, context)? {
            names.push(std::mem::replace(path, copy));
        }
    }
    Ok(names)
}

/// `None` if the text is no name. It is a mistyped file then, which the caller reports.
fn copy_of(name: &ContentName, context: &Context<'_>) -> Result<Option<PathBuf>, Failure> {
    let data = context.data()?;
    let may_be_file = matches!(name, ContentName::Name(text) if !text.contains('@'));
    if may_be_file && !data.has_node() {
        return Ok(None);
    }
    let copy = async {
        let found = async {
            let node = Arc::new(connect::node(&data)?);
            Ok::<_, Failure>((name.locate(&*node).await?, node))
        };
        match found.await {
            Ok((located, node)) => located.local_copy(node).await.map(Some),
            Err(_) if may_be_file => Ok(None),
            Err(failure) => Err(failure),
        }
    };
    block_on(copy)
}

/// A file with the bytes of a service, which is how a job names a box.
async fn copy_of_box(name: ContentName, data: &DataDir) -> Result<PathBuf, Failure> {
    let node = Arc::new(connect::node(data)?);
    let (cid, service) = service::find(&*node, &name).await?;
    service.as_box().ok_or_else(|| Failure::usage(format!("the service {cid} is no box")))?;
    let file =
        service::store_block(node.clone(), Block::of(Codec::Raw, canonical::encode(&service)))
            .await?;
    let name: ContentName = file.to_string().parse().map_err(Failure::internal)?;
    name.locate(&*node).await?.local_copy(node).await
}

fn block_on<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.map_err(Failure::internal)?.block_on(work)
}
