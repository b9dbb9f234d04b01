//! `ro-crate-metadata.json`: a Process Run Crate 0.5 on RO-Crate 1.1, with one action for each step.

use super::{
    FileRole, PlannedFile,
    description::{Description, VERSION, media_type, period, timestamp},
    plan::interpreter_of,
};
use crate::verify::study::{FileKind, Signer, Step};
use offline::publication::{OWN_FILES, RO_CRATE, STUDY_DIR};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const SPECIFICATION: &str = "https://w3id.org/ro/crate/1.1";
const PROFILE: &str = "https://w3id.org/ro/wfrun/process/0.5";
/// Defines `sha256`.
const RUN_CONTEXT: &str = "https://w3id.org/ro/terms/workflow-run/context";

struct CrateGraph<'a> {
    description: &'a Description<'a>,
    entities: BTreeMap<String, Value>,
}

pub(super) fn metadata(description: &Description<'_>) -> Value {
    let Description { plan, options, .. } = description;
    let mut graph = CrateGraph { description, entities: BTreeMap::new() };
    let mut parts = Vec::new();
    for name in OWN_FILES.into_iter().filter(|name| *name != RO_CRATE) {
        let file = json!({ "@type": "File", "name": name, "encodingFormat": media_type(name) });
        parts.push(graph.add(name, file));
    }
    let mut mentions = Vec::new();
    for (path, file) in &plan.files {
        let list = if file.withheld.is_some() { &mut mentions } else { &mut parts };
        list.push(graph.add_file(path, file));
    }
    mentions.extend(description.steps().map(|(at, step)| graph.add_action(at, step)));
    let mut authors = Vec::new();
    for (at, name) in options.authors.iter().enumerate() {
        authors
            .push(graph.add(&format!("#author-{at}"), json!({ "@type": "Person", "name": name })));
    }
    let profile = json!({ "@type": "CreativeWork", "name": "Process Run Crate", "version": "0.5" });
    let root = json!({
        "@type": "Dataset",
        "name": options.title,
        "description": description.summary(),
        "datePublished": timestamp(description.published),
        "conformsTo": graph.add(PROFILE, profile),
        "license": graph.add_licence(options.licence.as_deref()),
        "author": authors,
        "hasPart": parts,
        "mentions": mentions,
    });
    let descriptor = json!({
        "@type": "CreativeWork",
        "conformsTo": { "@id": SPECIFICATION },
        "about": graph.add("./", root),
    });
    graph.add(RO_CRATE, descriptor);
    let mut metadata = json!({ "@context": [format!("{SPECIFICATION}/context"), RUN_CONTEXT] });
    metadata["@graph"] = graph.entities.into_values().collect();
    metadata
}

impl CrateGraph<'_> {
    /// Leaves out the properties without a value, and returns a reference to the entity.
    fn add(&mut self, id: &str, mut entity: Value) -> Value {
        entity["@id"] = id.into();
        if let Some(properties) = entity.as_object_mut() {
            properties.retain(|_, value| !value.is_null() && *value != json!([]));
            // RO-Crate recommends a single value in place of a list of one.
            for value in properties.values_mut() {
                if value.as_array().is_some_and(|list| list.len() == 1) {
                    *value = value[0].take();
                }
            }
        }
        self.entities.insert(id.into(), entity);
        json!({ "@id": id })
    }

    fn add_file(&mut self, path: &str, file: &PlannedFile) -> Value {
        let role = file.role.name();
        let mut entity = json!({
            "@type": "File",
            "name": path,
            "description": role,
            "encodingFormat": media_type(path),
            "contentSize": file.size_bytes.map(|size| size.to_string()),
            "sha256": file.sha256,
        });
        if let Some(reason) = file.withheld {
            // A crate must contain each of its files.
            entity["@type"] = "CreativeWork".into();
            entity["description"] = format!("{role}, withheld ({reason})").into();
            entity["identifier"] = json!(file.cid);
        } else if file.role == FileRole::Script {
            entity["@type"] = json!(["File", "SoftwareSourceCode"]);
            entity["version"] = json!(file.cid);
        }
        self.add(&self.file_id(path), entity)
    }

    fn file_id(&self, path: &str) -> String {
        let is_withheld = self.description.plan.files[path].withheld.is_some();
        format!("{}/{}", if is_withheld { "#withheld" } else { STUDY_DIR }, percent_encoded(path))
    }

    fn references<'p>(&self, paths: impl IntoIterator<Item = &'p String>) -> Vec<Value> {
        paths.into_iter().map(|path| json!({ "@id": self.file_id(path) })).collect()
    }

    fn add_action(&mut self, at: usize, step: &Step) -> Value {
        let description = self.description;
        let scripts = step.inputs.iter().filter(|input| input.kind == FileKind::Script);
        let scripts = description.paths(scripts.map(|input| &input.file));
        let inputs = self.references(&description.read_by(at) - &scripts);
        let mut instruments = self.references(scripts);
        instruments.push(self.add_program(step));
        let mut action = json!({
            "@type": "CreateAction",
            "name": format!("{}: {}", description.name(&step.dir), step.title),
            "description": description.step_summary(step),
            "instrument": instruments,
            "object": inputs,
            "result": self.references(description.made_by(at)),
            "agent": self.add_owners(step, |signer| signer.is_author),
            "participant": self.add_owners(step, |signer| signer.has_computed),
        });
        if let Some([start, end]) = period(step) {
            action["startTime"] = start.into();
            action["endTime"] = end.into();
        }
        self.add(&format!("#step-{at}"), action)
    }

    fn add_program(&mut self, step: &Step) -> Value {
        let unknown = interpreter_of(step).map_or("The author's program", |_| "An interpreter");
        let (name, version) = match step.program {
            Some(cid) => (step.program_name.unwrap_or(unknown), cid.to_string()),
            None => ("Polity", VERSION.into()),
        };
        let program = json!({ "@type": "SoftwareApplication", "name": name, "version": version });
        self.add(&format!("#program-{version}"), program)
    }

    fn add_owners(&mut self, step: &Step, has_role: fn(&Signer) -> bool) -> Vec<Value> {
        let mut owners = Vec::new();
        for Signer { key, name, .. } in step.signers.iter().filter(|signer| has_role(signer)) {
            let owner = json!({ "@type": "Organization", "name": name, "identifier": key });
            owners.push(self.add(&format!("#owner-{key}"), owner));
        }
        owners
    }

    /// A crate must say something about its licence.
    fn add_licence(&mut self, licence: Option<&str>) -> Value {
        let name = licence.unwrap_or("The authors have not stated a licence.");
        let is_url = ["https://", "http://"].iter().any(|scheme| name.starts_with(scheme))
            && !name.contains(char::is_whitespace);
        self.add(
            if is_url { name } else { "#licence" },
            json!({ "@type": "CreativeWork", "name": name }),
        )
    }
}

fn percent_encoded(path: &str) -> String {
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || b"/-._~=,".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    path.bytes().map(encode).collect()
}
