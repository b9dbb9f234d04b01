//! Clients that were generated from an earlier `polity.proto` keep working: every line of
//! `golden/released.txt` must still describe the file. `UPDATE_GOLDEN=1` adds new lines, and never
//! removes one.

#![allow(clippy::unwrap_used)]

use prost::Message;
use prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    FileDescriptorSet,
    field_descriptor_proto::{Label, Type},
};
use std::{collections::BTreeSet, env, fs, path::Path};

const RELEASED: &str = include_str!("golden/released.txt");

fn current() -> FileDescriptorProto {
    let files = FileDescriptorSet::decode(grpc_endpoint::DESCRIPTORS).unwrap().file;
    files.into_iter().find(|file| file.name() == "polity.proto").unwrap()
}

/// One line for everything that a client can rely on, on the wire, in JSON or in generated code.
fn promises(file: &FileDescriptorProto) -> BTreeSet<String> {
    let (mut lines, package) = (BTreeSet::new(), file.package());
    for service in &file.service {
        for method in &service.method {
            let stream = |is_stream| if is_stream { "stream " } else { "" };
            lines.insert(format!(
                "{package}.{}/{} ({}{}) returns ({}{})",
                service.name(),
                method.name(),
                stream(method.client_streaming()),
                method.input_type(),
                stream(method.server_streaming()),
                method.output_type(),
            ));
        }
    }
    add_types(&mut lines, package, &file.message_type, &file.enum_type);
    lines
}

fn add_types(
    lines: &mut BTreeSet<String>,
    scope: &str,
    messages: &[DescriptorProto],
    enums: &[EnumDescriptorProto],
) {
    for enumeration in enums {
        for value in &enumeration.value {
            let (name, number) = (value.name(), value.number());
            lines.insert(format!("{scope}.{} {name} = {number}", enumeration.name()));
        }
    }
    for message in messages {
        let name = format!("{scope}.{}", message.name());
        lines.extend(message.field.iter().map(|field| format!("{name} {}", line(message, field))));
        add_types(lines, &name, &message.nested_type, &message.enum_type);
        lines.insert(name);
    }
}

fn line(message: &DescriptorProto, field: &FieldDescriptorProto) -> String {
    let label = match field.oneof_index {
        _ if field.label() == Label::Repeated => "repeated ".into(),
        _ if field.proto3_optional() => "optional ".into(),
        Some(at) => format!("oneof({}) ", message.oneof_decl[at as usize].name()),
        None => String::new(),
    };
    let kind = match field.type_name() {
        "" => field.r#type().as_str_name().trim_start_matches("TYPE_").to_lowercase(),
        name => name.into(),
    };
    format!("{} = {}: {label}{kind}, json {}", field.name(), field.number(), field.json_name())
}

fn broken(file: &FileDescriptorProto) -> Vec<&'static str> {
    let promises = promises(file);
    RELEASED.lines().filter(|line| !promises.contains(*line)).collect()
}

fn message<'a>(file: &'a mut FileDescriptorProto, name: &str) -> &'a mut DescriptorProto {
    file.message_type.iter_mut().find(|message| message.name() == name).unwrap()
}

/// The field `cid` of `StoredFile`.
fn field(file: &mut FileDescriptorProto) -> &mut FieldDescriptorProto {
    &mut message(file, "StoredFile").field[0]
}

#[test]
fn the_proto_keeps_all_that_it_has_promised() {
    let file = current();
    let broken = broken(&file).join("\n");
    assert!(broken.is_empty(), "existing clients need these; add new items instead:\n{broken}");
    let all: String = promises(&file).into_iter().map(|line| line + "\n").collect();
    if env::var_os("UPDATE_GOLDEN").is_some() {
        let directory = env::var_os("CARGO_MANIFEST_DIR").unwrap();
        fs::write(Path::new(&directory).join("tests/golden/released.txt"), all).unwrap();
    } else {
        assert!(all == RELEASED, "to record the new items, run this test with UPDATE_GOLDEN=1");
    }
}

#[test]
fn every_kind_of_break_is_noticed_and_an_addition_is_not_one() {
    type Change = fn(&mut FileDescriptorProto);
    let (rpc, cid, sweep) = ("Jobs/OrderJob ", "StoredFile cid = 1", "JOB_KIND_SWEEP = 1");
    let breaks: [(Change, &str); 19] = [
        (|file| file.package = Some("polity.v2".into()), rpc),
        (|file| drop(file.service.remove(0)), rpc),
        (|file| file.service[0].name = Some("Work".into()), rpc),
        (|file| drop(file.service[0].method.remove(0)), rpc),
        (|file| file.service[0].method[0].input_type = Some(".polity.v1.Chunk".into()), rpc),
        (|file| file.service[0].method[0].output_type = Some(".polity.v1.Chunk".into()), rpc),
        (|file| file.service[0].method[0].client_streaming = Some(true), rpc),
        (|file| file.service[0].method[0].server_streaming = Some(true), rpc),
        (|file| message(file, "CloseJobResponse").name = Some("Done".into()), "CloseJobResponse"),
        (|file| drop(message(file, "StoredFile").field.remove(0)), cid),
        (|file| field(file).name = Some("content".into()), cid),
        (|file| field(file).json_name = Some("content".into()), cid),
        (|file| field(file).number = Some(9), cid),
        (|file| field(file).set_type(Type::Bytes), cid),
        (|file| field(file).set_label(Label::Repeated), cid),
        (|file| field(file).proto3_optional = Some(true), cid),
        (|file| message(file, "TaskEnd").field[1].oneof_index = None, "TaskEnd exit_code = 2"),
        (|file| drop(file.enum_type[0].value.remove(1)), sweep),
        (|file| file.enum_type[0].value[1].number = Some(9), sweep),
    ];
    for (at, (change, item)) in breaks.into_iter().enumerate() {
        let mut file = current();
        change(&mut file);
        assert!(broken(&file).iter().any(|line| line.contains(item)), "change {at} goes unnoticed");
    }

    let mut file = current();
    let (name, number) = (Some("later".to_string()), Some(9));
    let later = FieldDescriptorProto { name, number, ..field(&mut file).clone() };
    message(&mut file, "StoredFile").field.push(later);
    assert!(broken(&file).is_empty());
}
