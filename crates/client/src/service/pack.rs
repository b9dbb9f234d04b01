//! Packs a path into a service: the same content gives the same CID on every machine.

use super::{
    file::{CostSection, FILE_NAME, ServiceFile, SlotSection},
    ignored::{Ignored, Selection},
    image_sources::{self, ImageConfig, RunConfig},
    platform,
    tree::Tree,
};
use crate::{
    content::{
        blocks::{Take, split_stream},
        send::send_missing,
    },
    failure::Failure,
    flow::{CodeBuilder, CodeDraft, OpenProgram, StageProgram},
    job::{interpreter::Interpreter, upload},
    text,
};
use api::NodeApi;
use identity::canonical;
use objects::{Block, Cid, Codec};
use protocol::service::{
    BoxProgram, CALL_SLOT, Child, FIRST_NODE_PORT, Program, Resources, Service, Slot, Transport,
    USER_IDS, WasmProgram,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Where the files of a directory go if it names an image.
const APP_DIR: &str = "/app";
/// The maximum nesting depth of children. A service that is its own child ends here too.
const DEPTH: usize = 8;
/// An image that exposes one of these is taken to speak HTTP there.
const HTTP_PORTS: [u16; 5] = [80, 3000, 5000, 8000, 8080];
/// The signals that can stop a box, by number and name.
const STOP_SIGNALS: [(&str, &str); 7] = [
    ("1", "HUP"),
    ("2", "INT"),
    ("3", "QUIT"),
    ("10", "USR1"),
    ("12", "USR2"),
    ("15", "TERM"),
    ("28", "WINCH"),
];

pub struct Packer<'a, N> {
    pub node: Arc<N>,
    pub open: OpenProgram<'a>,
}

#[derive(Clone, Debug)]
pub struct Packed {
    pub cid: Cid,
    pub service: Service,
    /// What was left out or changed.
    pub notes: Vec<String>,
}

impl<N: NodeApi> Packer<'_, N> {
    /// Packs a directory, a `service.toml`, an image, a Dockerfile, a program in WebAssembly or a
    /// script.
    ///
    /// # Errors
    /// What cannot be read, or is not a valid service.
    pub async fn pack(&self, path: &Path) -> Result<Packed, Failure> {
        self.pack_at(path, 0).await
    }

    async fn pack_at(&self, path: &Path, depth: usize) -> Result<Packed, Failure> {
        let wrong = |reason: String| Failure::usage(format!("{}: {reason}", text::path(path)));
        if depth > DEPTH {
            return Err(wrong(format!(
                "children are nested more than {DEPTH} deep; is it its own child?"
            )));
        }
        let (dir, mut file, mut skipped) =
            describe(&path.canonicalize().map_err(|error| Failure::file(path, &error))?)?;
        let mut children = BTreeMap::new();
        let mut notes = Vec::new();
        for (name, section) in std::mem::take(&mut file.child) {
            let source = dir.join(&section.from);
            let count = section.count.unwrap_or(1);
            let (service, resources) = match section.from.parse() {
                Ok(cid) => (cid, super::read(&*self.node, cid).await?.most),
                Err(_) => {
                    let mut packed = Box::pin(self.pack_at(&source, depth + 1)).await?;
                    notes.append(&mut packed.notes);
                    skipped.extend(source.canonicalize().ok());
                    (packed.cid, packed.service.most)
                }
            };
            children.insert(name, Child { service, count, resources });
        }
        let file = Arc::new(file);
        let mut service = match &file.run {
            Some(program) => self.pack_wasm(&dir, program, &file).await?,
            None => {
                let (dir, file) = (dir.clone(), file.clone());
                let ((service, mut more), _) = send_missing(self.node.clone(), move |take| {
                    pack_box(Tree::new(take), &dir, &file, skipped)
                })
                .await?;
                notes.append(&mut more);
                service
            }
        };
        if let Some(sections) = &file.slot {
            service.slots.clear();
            for (name, section) in sections {
                service.slots.insert(name.clone(), self.slot(&dir, name, section).await?);
            }
        }
        service
            .variables
            .extend(file.env.iter().map(|(name, value)| (name.clone(), Some(value.clone()))));
        service.variables.extend(file.needs.iter().map(|name| (name.clone(), None)));
        (service.description, service.networks, service.children) =
            (file.description.clone(), file.networks.clone(), children);
        service.cost = file.cost.as_ref().map(CostSection::cost);
        service.expects = file.expects.clone();
        service.timeout_ms = file.timeout.unwrap_or(service.timeout_ms);
        service.least = file.least.or(Resources::USUAL_LEAST);
        let own_most = file.most.or(Resources::USUAL_MOST.zip(service.least, u64::max));
        service.most = own_most.zip(service.of_children(), u64::saturating_add);
        service.check().map_err(|error| {
            wrong(error.to_string())
                .next(format!("describe it in {FILE_NAME}: polity service pack --help"))
        })?;
        let cid = super::store_block(
            self.node.clone(),
            Block::of(Codec::DagCbor, canonical::encode(&service)),
        )
        .await?;
        Ok(Packed { cid, service, notes })
    }

    async fn pack_wasm(
        &self,
        dir: &Path,
        program: &Path,
        file: &ServiceFile,
    ) -> Result<Service, Failure> {
        if file.image.is_some()
            || file.entry.is_some()
            || file.user.is_some()
            || file.directory.is_some()
            || file.arch.is_some()
            || file.stop_signal.is_some()
            || file.state.is_some()
        {
            return Err(Failure::usage(
                "image, entry, user, directory, arch, stop_signal and state are only for a box",
            ));
        }
        let draft = CodeDraft {
            run: Some(StageProgram::File(dir.join(program))),
            args: file.args.clone().unwrap_or_default(),
            files: file.files.iter().flatten().map(|path| dir.join(path)).collect(),
            requirements: file.requirements.as_ref().map(|path| dir.join(path)),
            ..CodeDraft::default()
        };
        let mut builder = CodeBuilder::new(self.open);
        let code = builder.build(draft, &[], None)?;
        upload::store(builder.into_contents(), &*self.node).await?;
        let program = Program::Wasm(WasmProgram {
            module: code.program,
            arguments: code.arguments,
            files: code.files,
            run_args: Vec::new(),
        });
        let variables =
            code.environment.into_iter().map(|(name, value)| (name, Some(value))).collect();
        Ok(Service { variables, ..Service::of(program) })
    }

    async fn slot(&self, dir: &Path, name: &str, section: &SlotSection) -> Result<Slot, Failure> {
        let SlotSection { port, transport, protocol, access, offers, health, .. } = section;
        let mut interface = None;
        if let Some(path) = section.interface.as_ref().map(|path| dir.join(path)) {
            let file = File::open(&path).map_err(|error| Failure::file(&path, &error))?;
            interface =
                Some(send_missing(self.node.clone(), |take| split_stream(file, take)).await?.0.cid);
        }
        let protocol = protocol.clone().unwrap_or_else(|| name.into());
        let offers = offers.clone();
        let health = health.clone();
        Ok(Slot {
            port: *port,
            transport: *transport,
            protocol,
            access: *access,
            interface,
            offers,
            health,
            is_optional: false,
        })
    }
}

/// Packs an image for the tasks of a job, which have neither slots nor a state. As under Docker,
/// `entry` replaces the image's entry point, and a command replaces its default arguments.
///
/// # Errors
/// What cannot be read, or if the tasks would have nothing to run.
pub async fn pack_for_tasks(
    node: Arc<impl NodeApi>,
    image: &Path,
    entry: Option<&str>,
    has_command: bool,
) -> Result<Packed, Failure> {
    let file = ServiceFile {
        image: Some(image.canonicalize().map_err(|error| Failure::file(image, &error))?),
        files: Some(Vec::new()),
        state: Some(BTreeSet::new()),
        entry: entry.map(|program| vec![program.into()]),
        // Every box has an entry, even if all its tasks replace it.
        args: has_command.then(|| vec!["sh".into()]),
        ..ServiceFile::default()
    };
    let pack = move |take: &Take<'_>| pack_box(Tree::new(take), Path::new("/"), &file, Vec::new());
    // Its notes are about ports, devices and rights that no task has.
    let ((mut service, _), _) = send_missing(node, pack).await?;
    let mut notes = Vec::new();
    service.slots.clear();
    service.stop_signal = None;
    let program = service.as_box().expect("an image gives a box");
    let fixed = &program.entry[..program.entry.len() - program.default_args as usize];
    if program.entry.is_empty() {
        return Err(Failure::usage(format!("{} names no command", text::path(image)))
            .next("write one last, after --, as in: -- wc -l {}"));
    }
    if has_command && entry.is_none() && !fixed.is_empty() {
        notes.push(format!(
            "Your arguments are appended to the image's entry point, {}. To run them alone, add --entrypoint ''",
            text::escape(&fixed.join(" "))
        ));
    }
    service.check().map_err(|error| Failure::usage(format!("{}: {error}", text::path(image))))?;
    Ok(Packed { cid: Cid::of(Codec::DagCbor, &canonical::encode(&service)), service, notes })
}

/// The directory to which the paths of a description are relative, the description, and the paths
/// in that directory that are not part of the box.
fn describe(path: &Path) -> Result<(PathBuf, ServiceFile, Vec<PathBuf>), Failure> {
    let parent = disk::parent_dir(path).to_path_buf();
    let has_ending = |ending: &str| path.extension().is_some_and(|it| it == ending);
    let toml = if path.is_dir() {
        Some(path.join(FILE_NAME)).filter(|it| it.exists())
    } else {
        has_ending("toml").then(|| path.into())
    };
    let dir = if path.is_dir() { path.into() } else { parent };
    let mut file = toml.as_deref().map(ServiceFile::read).transpose()?.unwrap_or_default();
    match &toml {
        None if path.is_file() && (has_ending("wasm") || Interpreter::of(path).is_some()) => {
            file.run = Some(path.into())
        }
        None if path.is_file() || image_sources::is_layout(path) => {
            (file.image, file.files) = (Some(path.into()), Some(Vec::new()))
        }
        _ if file.image.is_none() && file.run.is_none() => {
            file.image = ["Dockerfile", "Containerfile"]
                .map(|name| dir.join(name))
                .into_iter()
                .find(|it| it.is_file());
            if toml.is_none() && file.image.is_none() {
                return Err(Failure::usage(format!(
                    "{} has neither a {FILE_NAME} nor a Dockerfile",
                    text::path(path)
                ))
                .next("see the format of such a file with: polity service pack --help"));
            }
        }
        _ => {}
    }
    Ok((dir, file, toml.into_iter().collect()))
}

fn pack_box(
    mut tree: Tree<'_>,
    dir: &Path,
    file: &ServiceFile,
    mut skipped: Vec<PathBuf>,
) -> Result<(Service, Vec<String>), Failure> {
    if file.requirements.is_some() {
        return Err(Failure::usage(
            "requirements go with run; a box has its packages in its image",
        ));
    }
    let image = file.image.as_ref().map(|path| real_path(&dir.join(path))).transpose().map_err(
        |failure| {
            failure.next(
                "no image is downloaded; save one first, as with: docker save -o image.tar NAME",
            )
        },
    )?;
    let wanted_arch = file.arch.as_deref().map(platform::processor);
    let ImageConfig { platform, config, .. } =
        image.as_deref().map_or(Ok(ImageConfig::default()), |it| {
            image_sources::add_image(&mut tree, it, wanted_arch)
        })?;
    let RunConfig { entrypoint, cmd, env, working_dir, user, stop_signal, exposed_ports, volumes } =
        config.unwrap_or_default();
    let top = if image.is_some() { APP_DIR } else { "" };
    let is_built = image.as_deref().is_some_and(image_sources::is_dockerfile);
    skipped.extend(image);
    let mut notes = add_files(&mut tree, dir, file, top, is_built, &skipped)?;
    let has_files = file.files.as_ref().map_or(!is_built, |paths| !paths.is_empty());
    // An entry of the description belongs to its own files.
    let of_image = working_dir.filter(|it| !(it.is_empty() || has_files && file.entry.is_some()));
    let directory = file.directory.clone().or(of_image).or(has_files.then(|| top.into()));
    let directory = format!("/{}", directory.unwrap_or_default().trim_matches('/'));
    // As under Docker, another entry also drops the image's default arguments.
    let (fixed, cmd) =
        if file.entry.is_some() { (file.entry.clone(), None) } else { (entrypoint, cmd) };
    let defaults = file.args.clone().or(cmd).unwrap_or_default();
    let default_args = u32::try_from(defaults.len()).unwrap_or(u32::MAX);
    // `ENTRYPOINT [""]` clears that of the base image.
    let entry = [fixed.filter(|it| *it != [""]).unwrap_or_default(), defaults].concat();
    check_entry(&tree, &directory, &entry)?;
    let user = file.user.clone().or(user).unwrap_or_default();
    let (uid, gid) = if matches!(&*user, "" | "root") { (0, 0) } else { tree.user(&user)? };
    check_id(uid.max(gid))?;
    let (groups, too_high): (Vec<u32>, Vec<u32>) =
        tree.groups(&user).into_iter().filter(|id| *id != gid).partition(|id| *id < USER_IDS);
    notes.extend(
        too_high.iter().map(|id| {
            format!("The group {id} is left out: a box has only groups below {USER_IDS}.")
        }),
    );
    let arch = platform.arch_of_box(wanted_arch, &tree)?;
    let mut variables: BTreeMap<_, _> =
        tree.home(uid).map(|home| ("HOME".into(), Some(home))).into_iter().collect();
    let variable =
        |line: String| line.split_once('=').map(|(name, value)| (name.into(), Some(value.into())));
    variables.extend(env.into_iter().flatten().filter_map(variable));
    let slots = exposed_slots(exposed_ports.unwrap_or_default().keys(), &mut notes);
    let state = file.state.clone().unwrap_or_else(|| {
        volumes.unwrap_or_default().into_keys().map(|it| volume_path(&it)).collect()
    });
    let mut state: BTreeSet<String> =
        state.iter().map(|path| path.trim_end_matches('/').into()).collect();
    if file.state.is_none() {
        let has_slot = file.slot.as_ref().map_or(slots.len(), BTreeMap::len) > 0;
        state = state_of_volumes(&tree, &state, has_slot, &mut notes)?;
    }
    for path in &state {
        if tree.has_content_below(&tree.resolve(path, true)?) {
            tree.note("are hidden by a state, which begins empty", &format!("{path}/*"));
        }
    }
    let (image, changes) = tree.finish()?;
    notes.extend(changes);
    let program = BoxProgram {
        default_args,
        directory,
        uid,
        gid,
        groups,
        ..BoxProgram::new(image, arch, entry)
    };
    let stop_signal = match &file.stop_signal {
        Some(written) => Some(signal_name(written).unwrap_or_else(|| written.clone())),
        None => stop_signal.and_then(|it| signal_of_image(&it, &mut notes)),
    };
    let service =
        Service { variables, slots, state, stop_signal, ..Service::of(Program::Box(program)) };
    Ok((service, notes))
}

fn check_id(id: u32) -> Result<(), Failure> {
    if id < USER_IDS {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "the user or group {id} is too high: a box has only ids below {USER_IDS}"
    ))
    .next(format!("set user in {FILE_NAME}, as in user = \"1000:1000\"")))
}

/// As under Docker, a relative volume begins at the root, not in the working directory.
fn volume_path(written: &str) -> String {
    let mut names = Vec::new();
    for name in written.split('/') {
        match name {
            "" | "." => {}
            ".." => names.truncate(names.len().saturating_sub(1)),
            name => names.push(name),
        }
    }
    format!("/{}", names.join("/"))
}

/// The volumes of an image that become state directories. Volumes can be nested, but those cannot.
fn state_of_volumes(
    tree: &Tree<'_>,
    volumes: &BTreeSet<String>,
    has_slot: bool,
    notes: &mut Vec<String>,
) -> Result<BTreeSet<String>, Failure> {
    let mut state = BTreeSet::<String>::new();
    if !has_slot && !volumes.is_empty() {
        notes.push("VOLUME is left out: only a box with a slot has a state.".into());
        return Ok(state);
    }
    for path in volumes {
        // A link may lead out of the outer volume, which then would not keep the data.
        if let Some(outer) = state.iter().find(|it| Path::new(path).starts_with(it))
            && tree.resolve(path, true)?.starts_with(&tree.resolve(outer, true)?)
        {
            notes.push(format!(
                "VOLUME {} is part of the state {}, so the program must create it.",
                text::escape(path),
                text::escape(outer)
            ));
            continue;
        }
        state.insert(path.clone());
    }
    Ok(state)
}

fn real_path(path: &Path) -> Result<PathBuf, Failure> {
    path.canonicalize().map_err(|error| Failure::file(path, &error))
}

/// Adds the service's own files below `top`, and returns notes for the user.
fn add_files(
    tree: &mut Tree<'_>,
    dir: &Path,
    file: &ServiceFile,
    top: &str,
    is_built: bool,
    skipped: &[PathBuf],
) -> Result<Vec<String>, Failure> {
    let ignored = Ignored::read(dir)?;
    let select = |path: &Path| {
        if skipped.iter().any(|it| it == path) { Selection::Skip } else { ignored.select(path) }
    };
    // The image may have a link there.
    let target = tree.resolve(top, true)?;
    let top =
        if tree.is_directory(&target) { format!("/{}", target.join("/")) } else { top.into() };
    match &file.files {
        // A Dockerfile copies what it needs.
        None if is_built => {}
        None => tree.add_path(dir, &top, &select)?,
        Some(paths) => paths.iter().try_for_each(|path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            tree.add_path(&real_path(&dir.join(path))?, &format!("{top}/{name}"), &select)
        })?,
    }
    Ok(ignored.buildah_warning().filter(|_| is_built).into_iter().collect())
}

/// Images also write `INT` and `2` for `SIGINT`.
fn signal_name(written: &str) -> Option<String> {
    let written = written.to_ascii_uppercase();
    let short = written.trim_start_matches("SIG");
    let found = STOP_SIGNALS.iter().find(|(number, name)| *number == written || *name == short);
    found.map(|(_, name)| format!("SIG{name}"))
}

fn signal_of_image(written: &str, notes: &mut Vec<String>) -> Option<String> {
    let name = signal_name(written);
    if name.is_none() && !written.is_empty() {
        notes.push(format!(
            "STOPSIGNAL {} is not available in a box, so the program gets SIGTERM.",
            text::escape(written)
        ));
    }
    name
}

/// An entry without a slash is looked for only when the box starts, because its variables decide
/// where.
fn check_entry(tree: &Tree<'_>, directory: &str, entry: &[String]) -> Result<(), Failure> {
    let Some(program) = entry.first().filter(|it| it.contains('/')) else { return Ok(()) };
    let path =
        if program.starts_with('/') { program.clone() } else { format!("{directory}/{program}") };
    if tree.get(&tree.resolve(&path, true)?).is_some_and(|item| item.mode & 0o111 != 0) {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "the entry {} is not in the box, or is not executable",
        text::escape(&path)
    )))
}

/// The slots for ports such as `8080/tcp`.
fn exposed_slots<'a>(
    ports: impl Iterator<Item = &'a String>,
    notes: &mut Vec<String>,
) -> BTreeMap<String, Slot> {
    let mut slots = BTreeMap::new();
    for text in ports {
        let (port, transport) = text.split_once('/').unwrap_or((text, "tcp"));
        let Ok(port) = port.parse::<u16>() else {
            notes.push(format!("EXPOSE {} is left out: it is not one port.", text::escape(text)));
            continue;
        };
        if !(1..FIRST_NODE_PORT).contains(&port) {
            notes.push(format!(
                "EXPOSE {port} is left out: a slot needs a port from 1 to {}.",
                FIRST_NODE_PORT - 1
            ));
            continue;
        }
        let is_http =
            transport == "tcp" && HTTP_PORTS.contains(&port) && !slots.contains_key(CALL_SLOT);
        let (name, protocol) = if is_http {
            (CALL_SLOT.into(), "http".into())
        } else {
            (format!("{transport}-{port}"), String::new())
        };
        let transport = if transport == "tcp" { Transport::Tcp } else { Transport::Udp };
        slots
            .insert(name, Slot { port, transport, protocol, is_optional: true, ..Slot::default() });
    }
    slots
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_outer_volumes_of_a_box_with_a_slot_become_state() {
        let take = |_: Block| Ok::<(), Failure>(());
        let tree = Tree::new(&take);
        let volumes = BTreeSet::from(["/data", "/data-old", "/data/logs"].map(String::from));
        let mut notes = Vec::new();
        let state = state_of_volumes(&tree, &volumes, true, &mut notes).unwrap();
        assert_eq!(Vec::from_iter(state), ["/data", "/data-old"]);
        assert!(notes[0].starts_with("VOLUME /data/logs is part of the state /data,"));
        assert!(state_of_volumes(&tree, &volumes, false, &mut notes).unwrap().is_empty());
        assert!(notes[1].starts_with("VOLUME is left out"));
    }

    #[test]
    fn ports_and_signals_that_a_box_lacks_are_left_out_with_a_note() {
        let mut notes = Vec::new();
        let ports = ["60999/tcp", "61616/tcp"].map(String::from);
        assert_eq!(
            Vec::from_iter(exposed_slots(ports.iter(), &mut notes).into_keys()),
            ["tcp-60999"]
        );
        assert_eq!(signal_of_image("3", &mut notes).as_deref(), Some("SIGQUIT"));
        assert_eq!(signal_of_image("SIGRTMIN+3", &mut notes), None);
        assert!(notes[0].contains("61616") && notes[1].contains("SIGTERM"), "{notes:?}");
    }

    #[test]
    fn a_relative_volume_begins_at_the_root() {
        for written in ["data", "./data/", "/data", "../a/..//data"] {
            assert_eq!(volume_path(written), "/data");
        }
    }

    #[test]
    fn an_id_that_is_too_high_is_refused_with_advice() {
        check_id(65_535).unwrap();
        assert!(check_id(65_536).unwrap_err().next.unwrap().contains("set user"));
    }
}
