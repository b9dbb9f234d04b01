//! `polity model describe`

use super::embedding_options::{self, GUESSED};
use crate::{content::names::manifest_name, context::Context, local_node::connect, terminal::out};
use client::{
    exit::Exit,
    failure::Failure,
    model::{Model, program::ModelProgram, registry},
    text,
};
use model_format::Architecture;
use serde::Serialize;
use serde_json::Value;
use std::sync::Arc;

const MAX_FIELD_CHARS: usize = 300;

#[derive(Serialize)]
struct ModelReport<'a> {
    #[serde(flatten)]
    model: &'a Model,
    guessed: &'a [&'a str],
}

pub(super) async fn run(name: &str, context: &Context<'_>) -> Result<Exit, Failure> {
    let node = Arc::new(connect::node(&context.data()?)?);
    let metadata = registry::entry(&*node, name).await?.metadata;
    let guessed = metadata.get(GUESSED).and_then(Value::as_array);
    let guessed: Vec<_> = guessed.into_iter().flatten().filter_map(Value::as_str).collect();
    let model = Model::find(node, name).await?;
    let report = ModelReport { model: &model, guessed: &guessed };
    context.out.data(&report, || description(&model, &guessed))?;
    Ok(Exit::Success)
}

fn description(model: &Model, guessed: &[&str]) -> String {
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
    let settings = embedding_options::fields(manifest, guessed);
    fields.extend(settings.iter().map(|(name, value)| (*name, untrusted(value))));
    if let Architecture::Llama(language) = &manifest.architecture {
        fields.push(("context", text::plural(language.usable_context_tokens() as usize, "token")));
        fields.extend(language.can_reason().then(|| ("reasoning", "with --think".into())));
    }
    fields.push(("program", format!("{}, {state}", program.name)));
    fields.push(("cid", model.root.to_string()));
    let files = model.files.iter();
    let rows: Vec<_> = files
        .map(|(name, cid, bytes)| vec![name.clone(), text::format_size(*bytes), cid.to_string()])
        .collect();
    format!("{}\n{}", out::fields(&fields), out::list(&["FILE", "SIZE", "CID"], &rows))
}
