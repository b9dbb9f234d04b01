//! `tro.jsonld`: the declaration of a Transparent Research Object, in TRACE's vocabulary 0.1.
//!
//! Nobody signs it, so it claims none of the capabilities that a TRACE system would warrant.

use super::description::{Description, VERSION, media_type, period, timestamp};
use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

pub(super) fn declaration(description: &Description<'_>) -> Value {
    let Description { plan, options, .. } = description;
    let system = format!("urn:polity:network:{}", plan.genesis.network());
    let included = plan.included().map(|(path, _)| path);
    let mut arrangements =
        vec![arrangement(description, "arrangement/study", "The published files", included)];
    let mut performances = Vec::new();
    for (at, step) in description.steps() {
        let mut performance = json!({
            "@id": format!("trp/{at}"),
            "@type": "trov:TrustedResearchPerformance",
            "rdfs:comment": description.step_summary(step),
            "trov:wasConductedBy": { "@id": system },
        });
        for (property, side, paths) in [
            ("trov:accessedArrangement", "inputs", description.read_by(at)),
            ("trov:contributedToArrangement", "results", description.made_by(at)),
        ] {
            let id = format!("arrangement/{at}/{side}");
            let comment = format!("The {side} of {}", description.name(&step.dir));
            arrangements.push(arrangement(description, &id, &comment, paths));
            performance[property] = json!({
                "@id": format!("trp/{at}/{side}"),
                "@type": "trov:ArrangementBinding",
                "trov:arrangement": { "@id": id },
            });
        }
        if let Some([start, end]) = period(step) {
            performance["trov:startedAtTime"] = start.into();
            performance["trov:endedAtTime"] = end.into();
        }
        performances.push(performance);
    }
    let person = |name: &String| json!({ "@type": "schema:Person", "schema:name": name });
    let mut object = json!({
        "@id": "tro",
        "@type": ["trov:TransparentResearchObject", "schema:CreativeWork"],
        "schema:name": options.title,
        "schema:description": description.summary(),
        "schema:creator": options.authors.iter().map(person).collect::<Vec<_>>(),
        "schema:dateCreated": timestamp(description.published),
        "trov:vocabularyVersion": "0.1",
        "trov:createdWith": {
            "@type": "schema:SoftwareApplication",
            "schema:name": "Polity",
            "schema:softwareVersion": VERSION,
        },
        "trov:wasAssembledBy": {
            "@id": system,
            "@type": ["trov:TrustedResearchSystem", "schema:Organization"],
            "schema:name": plan.genesis.name,
            "schema:description": "A Polity network. Its members signed the receipts.",
        },
    });
    // `json!` would copy these large values.
    object["trov:hasComposition"] = composition(description);
    object["trov:hasArrangement"] = arrangements.into();
    object["trov:hasPerformance"] = performances.into();
    let mut declaration = json!({
        "@context": {
            "rdf": "http://www.w3.org/1999/02/22-rdf-syntax-ns#",
            "rdfs": "http://www.w3.org/2000/01/rdf-schema#",
            "trov": "https://w3id.org/trace/trov/0.1#",
            "schema": "https://schema.org/",
        },
    });
    declaration["@graph"] = vec![object].into();
    declaration
}

/// Each content once. The fingerprint is the hash of their sorted hashes in hex.
fn composition(description: &Description<'_>) -> Value {
    let files = description.plan.files.iter();
    let contents: BTreeMap<_, _> =
        files.filter_map(|(path, file)| Some((file.sha256.as_deref()?, path))).collect();
    let fingerprint = Sha256::digest(contents.keys().copied().collect::<String>());
    let artifacts = contents.into_iter().map(|(sha256, path)| {
        json!({
            "@id": format!("artifact/{sha256}"),
            "@type": "trov:ResearchArtifact",
            "trov:hash": hash(sha256),
            "trov:mimeType": media_type(path),
        })
    });
    json!({
        "@id": "composition/1",
        "@type": "trov:ArtifactComposition",
        "trov:hasArtifact": artifacts.collect::<Vec<_>>(),
        "trov:hasFingerprint": {
            "@id": "fingerprint",
            "@type": "trov:CompositionFingerprint",
            "trov:hash": hash(&HEXLOWER.encode(&fingerprint)),
        },
    })
}

fn arrangement<'a>(
    description: &Description<'_>,
    id: &str,
    comment: &str,
    paths: impl IntoIterator<Item = &'a String>,
) -> Value {
    let locations = paths.into_iter().enumerate().filter_map(|(at, path)| {
        let sha256 = description.plan.files[path].sha256.as_ref()?;
        Some(json!({
            "@id": format!("{id}/location/{at}"),
            "@type": "trov:ArtifactLocation",
            "trov:artifact": { "@id": format!("artifact/{sha256}") },
            "trov:path": path,
        }))
    });
    json!({
        "@id": id,
        "@type": "trov:ArtifactArrangement",
        "rdfs:comment": comment,
        "trov:hasArtifactLocation": locations.collect::<Vec<_>>(),
    })
}

fn hash(sha256: &str) -> Value {
    json!({ "trov:hashAlgorithm": "sha256", "trov:hashValue": sha256 })
}
