//! `polity model describe`

use crate::{content::names::manifest_name, context::Context, local_node::connect, terminal::out};
use client::{
    exit::Exit,
    failure::Failure,
    model::{Model, program::ModelProgram},
    text,
};
use std::sync::Arc;

const MAX_FIELD_CHARS: usize = 300;

pub(super) async fn run(name: &str, context: &Context<'_>) -> Result<Exit, Failure> {
    let model = Model::find(Arc::new(connect::node(&context.data()?)?), name).await?;
    context.out.data(&model, || description(&model))?;
    Ok(Exit::Success)
}

fn description(model: &Model) -> String {
    let manifest = &model.manifest;
    let untrusted =
        |field: &str| text::escape(&text::truncate(field, MAX_FIELD_CHARS)).into_owned();
    let program = ModelProgram::of(&manifest.architecture);
    let state = program.find().map_or("missing; run: polity install models", |_| "installed");
    let mut fields = vec![
        ("model", model.reference()),
        ("purpose", manifest_name(manifest.purpose)),
        ("parameters", text::format_number(manifest.parameters)),
        ("precision", manifest_name(manifest.precision)),
        ("size", text::format_size(model.size_bytes())),
        ("licence", untrusted(manifest.licence.as_deref().unwrap_or("not stated"))),
        ("source", untrusted(&manifest.source)),
    ];
    fields.extend(manifest.revision.as_deref().map(|commit| ("revision", untrusted(commit))));
    fields.push(("program", format!("{}, {state}", program.name)));
    fields.push(("cid", model.root.to_string()));
    let files = model.files.iter();
    let rows: Vec<_> = files
        .map(|(name, cid, bytes)| vec![name.clone(), text::format_size(*bytes), cid.to_string()])
        .collect();
    format!("{}\n{}", out::fields(&fields), out::list(&["FILE", "SIZE", "CID"], &rows))
}
