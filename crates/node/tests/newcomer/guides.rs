//! Executes the pages for new users as they are written: builds their sources, runs their commands,
//! and compares the output.

use super::new_user::{Newcomer, root, tools};
use crate::test_network::grpc_tools;
use std::{
    fs,
    os::unix::fs::{PermissionsExt, symlink},
};

const COMPILED_PROGRAMS: &str = "docs/guides/compiled-programs.md";

#[test]
fn the_quickstart_works() {
    // This user's node compiles the interpreter itself. The other tests find it compiled ahead.
    Newcomer::with_own_program().follow("docs/start/quickstart.md");
}

#[test]
fn the_fleet_page_works() {
    Newcomer::new().follow("docs/guides/fleet.md");
}

#[test]
fn the_api_page_works() {
    Newcomer::new().follow("docs/reference/api.md");
}

#[test]
fn grpcurl_and_grpcio_run_the_jobs_of_the_grpc_page() {
    let newcomer = Newcomer::new();
    fs::create_dir(newcomer.at("bin")).unwrap();
    symlink(grpc_tools::grpcurl(), newcomer.at("bin/grpcurl")).unwrap();
    // Through a link, Python would not find its virtual environment.
    let python = format!("#!/bin/sh\nexec '{}' \"$@\"\n", grpc_tools::python().display());
    fs::write(newcomer.at("bin/python"), python).unwrap();
    fs::set_permissions(newcomer.at("bin/python"), fs::Permissions::from_mode(0o755)).unwrap();
    fs::copy(grpc_tools::proto(), newcomer.at("work/polity.proto")).unwrap();
    newcomer.follow("docs/reference/grpc.md");
}

#[test]
fn the_page_on_grants_works() {
    // The section on guests needs several machines, so `operator_guides` follows it.
    let sections = ["Give, use and revoke a grant", "Pass a grant on"];
    Newcomer::new().follow_sections("docs/operate/grants.md", &sections);
}

#[test]
fn the_page_on_names_works() {
    Newcomer::new().follow("docs/guides/names.md");
}

#[test]
fn the_page_on_proofs_works() {
    Newcomer::new().follow("docs/guides/proofs.md");
}

#[test]
fn the_page_on_services_works() {
    Newcomer::new().follow("docs/guides/services.md");
}

#[test]
fn the_api_of_the_decube_paper_works_from_top_to_bottom() {
    Newcomer::new().follow("docs/dev/conformance/decube.md");
}

#[test]
fn the_rust_guide_works() {
    Newcomer::new().follow_sections(COMPILED_PROGRAMS, &["Rust", "Run it"]);
}

#[test]
fn the_c_guide_works() {
    Newcomer::new().follow_sections(COMPILED_PROGRAMS, &["C", "Run it"]);
}

#[test]
fn the_assemblyscript_guide_works() {
    let newcomer = Newcomer::new();
    // The packages that `npm install` on the page gives, at the versions that the page names.
    let page = fs::read_to_string(root().join(COMPILED_PROGRAMS)).unwrap();
    let package = root().join("examples/guests/assemblyscript/package.json");
    let package: serde_json::Value = serde_json::from_slice(&fs::read(package).unwrap()).unwrap();
    for (name, version) in package["devDependencies"].as_object().unwrap() {
        let version = version.as_str().unwrap();
        assert!(page.contains(&format!(" {name}@{version}")), "the page installs another {name}");
    }
    symlink(tools().join("node_modules"), newcomer.at("work/node_modules")).unwrap();
    let files = root().join("examples/guests/assemblyscript/files.ts");
    fs::copy(files, newcomer.at("work/files.ts")).unwrap();
    newcomer.follow_sections(COMPILED_PROGRAMS, &["AssemblyScript", "Run it"]);
}
