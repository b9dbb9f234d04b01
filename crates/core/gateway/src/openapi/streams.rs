//! The operations with streams and files, which the list of requests lacks.

use super::Operations;
use api::{
    FileEntry, MaintenanceTask, Progress, Received, StoredFile, path,
    request::{Request, list::AppendLines},
};
use objects::Cid;
use protocol::{JobEvent, JobId};
use serde_json::{Value, json};

/// Adds the routes of the server that have a stream.
pub(super) fn describe(operations: &mut Operations) {
    jobs(operations);
    changes(operations);
    files(operations);
    storage(operations);
    flow_source(operations);
    service_connection(operations);
    about(operations);
}

fn jobs(operations: &mut Operations) {
    let event = operations.schema::<JobEvent>();
    // The list has this path with JSON. A signed order is another form of the same request.
    let order = &mut operations.paths[path::JOBS_PATH]["post"];
    order["requestBody"]["content"][path::FRAMES] = binary();
    order["responses"]["200"]["content"][path::NDJSON] = lines(&event);
    let job = in_path("job", operations.schema::<JobId>());
    let about = "Follows a job: its past events since it was admitted, then each new one as it \
                 happens, one JSON object per line. The last line is the event `finished`, or an \
                 object with an `error`.";
    let mut follow = operation("FollowJob", about, json!({ path::NDJSON: lines(&event) }));
    follow["parameters"] = json!([job]);
    operations.add("GET", &format!("{}/{{job}}/events", path::JOBS_PATH), follow);
    let about = "Gets the results and the receipt of a finished job as one tar file. It has one \
                 directory, which `polity verify` can check.";
    let mut archive = operation("GetResultsArchive", about, json!({ path::TAR: {} }));
    archive["parameters"] = json!([job]);
    operations.add("GET", &format!("{}/{{job}}/archive", path::JOBS_PATH), archive);
}

fn changes(operations: &mut Operations) {
    let event = operations.schema::<api::Changes>();
    let about = "Reports changes in the node, one JSON object per line, so that a view knows when \
                 to refresh. The stream ends only with the node.";
    let follow = operation("FollowChanges", about, json!({ path::NDJSON: lines(&event) }));
    operations.add("GET", path::EVENTS_PATH, follow);
}

fn files(operations: &mut Operations) {
    let stored = json!({ path::JSON: { "schema": operations.schema::<StoredFile>() } });
    let about = "Stores a file of any size: the body is its content. The node keeps it for a day, \
                 and longer if a job or a pin needs it.";
    let mut store = operation("StoreFile", about, stored);
    // An empty file has no body.
    store["requestBody"] = json!({ "required": false, "content": { path::BYTES: binary() } });
    operations.add("POST", path::FILES_PATH, store.clone());
    store["operationId"] = json!("StorePrivateFile");
    store["summary"] = json!("Stores a file for a private job");
    store["description"] = json!(
        "Stores a file for the private order that names this upload. Choose a new name for each \
         job. The node keeps an upload for ten minutes after its last file."
    );
    store["parameters"] = json!([in_path("upload", json!({ "type": "string", "minLength": 1 }))]);
    operations.add("POST", &format!("{}/{{upload}}", path::UPLOADS_PATH), store);
    let cid = in_path("cid", operations.schema::<Cid>());
    let name = in_path("path", json!({ "type": "string", "minLength": 1 }));
    let below = " Everything but `/` in the path is escaped as in URLs.";
    let about = "Gets a file of any size, or the part that the header `Range` names.";
    let bytes = json!({ path::BYTES: {} });
    let mut get = operation("GetFile", about, bytes.clone());
    get["parameters"] = json!([cid]);
    get["responses"]["206"] = json!({ "description": "A part of the file.", "content": bytes });
    get["responses"]["304"] = json!({ "description": "The client has the file." });
    operations.add("GET", &format!("{}/{{cid}}", path::FILES_PATH), get.clone());
    get["operationId"] = json!("GetFileBelow");
    get["summary"] = json!("Gets a file below a directory");
    get["description"] = json!(about.to_string() + below);
    get["parameters"] = json!([cid, name]);
    operations.add("GET", &format!("{}/{{cid}}/{{path}}", path::FILES_PATH), get);
    let entries = json!({ "type": "array", "items": operations.schema::<FileEntry>() });
    let about = "Lists the files and directories in a directory. A slash at the end of the path \
                 asks for the list.";
    let mut list = operation("ListFiles", about, json!({ path::JSON: { "schema": entries } }));
    list["parameters"] = json!([cid]);
    operations.add("GET", &format!("{}/{{cid}}/", path::FILES_PATH), list);
}

fn storage(operations: &mut Operations) {
    let received = json!({ path::JSON: { "schema": operations.schema::<Received>() } });
    let about = "Stores blocks of content: the body is a CAR, version 1. The node checks each block \
                 against its CID.";
    let mut put = operation("PutBlocks", about, received);
    put["requestBody"] = json!({ "required": true, "content": { path::CAR: binary() } });
    operations.add("POST", path::PUT_PATH, put);
    let progress = lines(&operations.schema::<Progress>());
    let about = "Starts a maintenance task of the store, and reports its progress, one JSON object \
                 per line.";
    let mut maintain = operation("Maintain", about, json!({ path::NDJSON: progress }));
    let task = json!({ path::JSON: { "schema": operations.schema::<MaintenanceTask>() } });
    maintain["requestBody"] = json!({ "required": true, "content": task });
    operations.add("POST", path::CHORES_PATH, maintain);
    let about = "Gets a backup of the state of the node's cluster.";
    operations.add(
        "GET",
        path::BACKUP_PATH,
        operation("Backup", about, json!({ path::BYTES: {} })),
    );
}

/// The list has this path with JSON. A body of any other type has the lines themselves.
fn flow_source(operations: &mut Operations) {
    let append = &mut operations.paths[&AppendLines::PATH.concat()]["post"];
    append["requestBody"]["content"]["text/plain"] = json!({ "schema": { "type": "string" } });
    // A sender that only ends the source has no body.
    append["requestBody"]["required"] = json!(false);
    let end = json!({
        "name": "end",
        "in": "query",
        "required": false,
        "description": "Ends the source after these lines.",
        "schema": { "type": "boolean" },
    });
    append["parameters"].as_array_mut().expect("its path has fields").push(end);
}

fn service_connection(operations: &mut Operations) {
    let about = "Connects to a slot of a running instance of a service. The request needs the headers \
                 `Connection: upgrade` and `Upgrade: polity-tunnel`. After the status 101 the connection \
                 carries the bytes of the slot.";
    let mut connect = operation("ConnectService", about, json!({}));
    connect["responses"] = json!({ "101": { "description": "The connection goes to the slot." } });
    let slot =
        json!({ "name": "slot", "in": "query", "required": false, "schema": { "type": "string" } });
    connect["parameters"] =
        json!([in_path("service", json!({ "type": "string", "minLength": 1 })), slot]);
    operations.add("GET", &format!("{}/{{service}}/connection", path::SERVICES_PATH), connect);
}

fn about(operations: &mut Operations) {
    let document = json!({ path::JSON: { "schema": { "type": "object" } } });
    let mut json = operation("GetOpenApi", "Gets this description as OpenAPI 3.1.", document);
    json["security"] = json!([]);
    operations.add("GET", path::OPENAPI_PATH, json);
    let page = json!({ "text/html": {} });
    let mut page = operation("GetDocs", "Gets this description as a page for people.", page);
    page["security"] = json!([]);
    operations.add("GET", path::DOCS_PATH, page);
}

pub(super) fn operation(id: &str, about: &str, content: Value) -> Value {
    json!({
        "operationId": id,
        "summary": super::text::first_sentence(about),
        "description": about,
        "responses": { "200": { "description": "The answer.", "content": content } },
    })
}

/// A body that is not JSON. OpenAPI 3.1 needs no schema for it, but tools that generate clients do.
pub(super) fn binary() -> Value {
    json!({ "schema": { "type": "string", "format": "binary" } })
}

/// A stream of JSON objects. OpenAPI 3.1 has no word for the schema of a line.
fn lines(line: &Value) -> Value {
    json!({ "schema": { "type": "string" }, "x-line-schema": line })
}

pub(super) fn in_path(name: &str, schema: Value) -> Value {
    json!({ "name": name, "in": "path", "required": true, "schema": schema })
}
