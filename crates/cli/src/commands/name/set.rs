//! `polity name set`

use crate::{
    content::names::{self, Described},
    context::Context,
    local_node::connect,
};
use api::{
    Metadata, NodeApi,
    request::{
        call,
        list::{CheckName, SetName},
    },
};
use client::{
    content::{list::content_bytes, prefetch::Prefetcher},
    exit::Exit,
    failure::Failure,
    job::interpreter::Interpreter,
    names::{ContentName, FILE_FIELD},
    text,
};
use protocol::catalog::EntryType;
use serde_json::Value;
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

const AFTER: &str = "\
Your node keeps named content that it has, without a pin. The command sets the
whole entry: tags and metadata that you leave out are removed.

Examples:
  polity name set weather/2013 bafy… --tag raw
  polity name set weather/2013 data/ --meta source=noaa --meta year=2013
  polity name set fit@1.2.0 fit.py
  polity name set tagger@2.0.0 model.bin --type model --meta accuracy=0.93
  polity name set ana/results/ben out/     with a grant of ana";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(in crate::commands) struct Args {
    /// NAME, or NAME@1.2.0 for a version
    #[arg(value_name = "NAME")]
    name: String,
    /// A file or directory to store, a CID, or another name
    #[arg(value_name = "PATH|CID")]
    content: PathBuf,
    /// snapshot, image, program, model, service, dataset or free. Default: program for a script or
    /// a .wasm file, else dataset
    #[arg(long = "type", value_name = "TYPE")]
    entry_type: Option<EntryType>,
    /// A tag to find it by; repeat the option for more
    #[arg(long, value_name = "TAG")]
    tag: Vec<String>,
    /// A field of its metadata. A value that is valid JSON is stored as JSON, any other as text
    #[arg(long, value_name = "FIELD=VALUE", value_parser = field)]
    meta: Vec<(String, Value)>,
    /// Point an existing version at different content
    #[arg(long)]
    force: bool,
}

fn field(text: &str) -> Result<(String, Value), String> {
    let (name, value) =
        text.split_once('=').filter(|(name, _)| !name.is_empty()).ok_or("write it as year=2013")?;
    // A number such as 1.10 or 1e3 would not come back as it was typed.
    let json = serde_json::from_str::<Value>(value).ok();
    let json = json.filter(|it| it.as_number().is_none_or(|number| number.to_string().eq(value)));
    Ok((name.into(), json.unwrap_or_else(|| value.into())))
}

pub(super) async fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = Arc::new(connect::node(&context.data()?)?);
    let name = call(&*node, CheckName { name: args.name }).await?;
    let is_local = args.content.symlink_metadata().is_ok();
    let Described { cid, size, file } = match is_local {
        true => names::store(&args.content, &node, context).await?,
        false => look_up(&args.content, &node).await?,
    };
    if name.contains('@') && !args.force {
        names::refuse_other_content(&*node, &name, cid).await?;
    }
    let is_program =
        |file: &String| file.ends_with(".wasm") || Interpreter::of(Path::new(file)).is_some();
    let default_type =
        if file.as_ref().is_some_and(is_program) { EntryType::Program } else { EntryType::Dataset };
    let mut metadata = Metadata::new();
    metadata.extend(size.map(|size| ("size".into(), size.into())));
    metadata.extend(file.map(|file| (FILE_FIELD.into(), file.into())));
    metadata.extend(args.meta);
    let entry_type = args.entry_type.unwrap_or(default_type);
    let tags = args.tag.into_iter().collect();
    let request = SetName {
        name,
        entry_type,
        cid: Some(cid),
        tags,
        metadata,
        only_if_absent: false,
        fetch: is_local,
    };
    let entry = call(&*node, request).await?;
    context.out.data(&entry, || format!("{} is {cid}", entry.reference))?;
    Ok(Exit::Success)
}

async fn look_up(path: &Path, node: &Arc<impl NodeApi>) -> Result<Described, Failure> {
    let neither = |reason: String| {
        Failure::usage(format!("{} is not a local file: {reason}", text::path(path)))
    };
    let name: ContentName = path.to_string_lossy().parse().map_err(neither)?;
    let located =
        name.locate(&**node).await.map_err(|failure| neither(failure.message))?.files()?;
    let content = located.place.resolve(&mut Prefetcher::new(node.clone())).await?.content;
    let file = Some(located.file_name).filter(|name| name.contains('.'));
    Ok(Described { cid: content.cid, size: content.node.as_ref().and_then(content_bytes), file })
}
