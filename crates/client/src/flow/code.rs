//! Turns a program with its arguments and files into the code of a stage.

use super::zone;
use crate::{
    failure::Failure,
    job::{
        content::Content,
        inputs::{self, Inputs},
        interpreter::Interpreter,
        order::NamedContent,
        program::Program,
        requirements,
        script::{PACKAGES, PYTHONPATH, Script},
    },
    text, text_file,
};
use bytes::Bytes;
use objects::Cid;
use protocol::flow::{StageCode, StageInput};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The stages that come with Polity.
pub const READY_MADE: [&str; 6] = StageCode::READY_MADE;
/// The program of all of them. Its first argument chooses one.
const STAGES_WASM: &[u8] = include_bytes!("stages.wasm");
/// The largest file of rules for a ready-made stage.
const RULES_BYTES: u64 = 16 << 20;

/// The file in which a ready-made stage finds the rules of its time zone.
const ZONE_FILE: &str = "zone";

/// Reads and checks a program. For a script it returns the interpreter, too.
pub type OpenProgram<'a> = &'a dyn Fn(&Path) -> Result<(Program, Option<Script>), Failure>;

/// What a stage runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StageProgram {
    ReadyMade(&'static str),
    /// A program that the node has.
    Stored(Cid),
    /// A script or a program.
    File(PathBuf),
}

/// The code of a stage as its user names it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CodeDraft {
    /// `None` keeps the program that the stage has.
    pub run: Option<StageProgram>,
    pub args: Vec<String>,
    /// Options, which follow the arguments as `--name=value`.
    pub with: Vec<(String, String)>,
    pub env: Vec<(String, String)>,
    /// Files and directories for `/in`.
    pub files: Vec<PathBuf>,
    pub requirements: Option<PathBuf>,
    pub rules: Option<PathBuf>,
}

/// Builds the code of stages, and gathers the files that a node needs for it.
pub struct CodeBuilder<'a> {
    open: OpenProgram<'a>,
    contents: BTreeMap<Cid, NamedContent>,
}

impl StageProgram {
    /// The program that a user means. `path_of` tells where a file with this name would be.
    ///
    /// # Errors
    /// If there is no such program.
    pub fn find(typed: &str, path_of: impl FnOnce(&str) -> PathBuf) -> Result<Self, Failure> {
        if let Some(name) = READY_MADE.iter().find(|name| **name == typed) {
            return Ok(Self::ReadyMade(name));
        }
        let path = path_of(typed);
        let Err(error) = path.metadata() else { return Ok(Self::File(path)) };
        if let Ok(cid) = typed.parse() {
            return Ok(Self::Stored(cid));
        }
        let failure = Failure::file(&path, &error);
        Err(match text::closest(typed, READY_MADE) {
            _ if typed.contains(['.', '/']) => failure,
            Some(meant) => failure.next(format!("did you mean the ready-made stage '{meant}'?")),
            None => failure.next(format!("the ready-made stages are: {}", READY_MADE.join(", "))),
        })
    }
}

impl<'a> CodeBuilder<'a> {
    pub fn new(open: OpenProgram<'a>) -> Self {
        Self { open, contents: BTreeMap::new() }
    }

    /// The files of all code that was built, each once.
    pub fn into_contents(self) -> Vec<NamedContent> {
        self.contents.into_values().collect()
    }

    /// The code for a stage that reads `inputs`. It keeps what `draft` does not replace of the code
    /// `before`: arguments as a whole; options, variables and files by their names; and rules.
    ///
    /// # Errors
    /// What cannot be read or run.
    pub fn build(
        &mut self,
        draft: CodeDraft,
        inputs: &[StageInput],
        before: Option<&StageCode>,
    ) -> Result<StageCode, Failure> {
        let own = own_arguments(&draft, inputs, before);
        let (mut code, script) = self.program(draft.run.as_ref(), before)?;
        code.arguments.extend(own);
        if is_ready_made(&code) {
            // An option that the user wrote counts instead of the one that follows from the inputs.
            let is_given = |option: &String| {
                let name = option.split_inclusive('=').next().unwrap_or_default();
                code.arguments.iter().any(|argument| argument.starts_with(name))
            };
            let options: Vec<_> =
                input_options(inputs).into_iter().filter(|o| !is_given(o)).collect();
            code.arguments.extend(options);
        }
        if let Some(before) = before {
            keep_files(&mut code, before, &draft);
        }
        code.environment.extend(draft.env.iter().cloned());
        self.add_files(&mut code, &draft, script)?;
        // The rules of a running stage change only when the user names a zone.
        let named = own_arguments(&draft, inputs, None);
        let zone = named.iter().find_map(|argument| argument.strip_prefix("--zone="));
        if let Some(name) = zone.filter(|_| is_ready_made(&code)) {
            code.files
                .insert(ZONE_FILE.into(), self.add(Content::Bytes(zone::rules(name)?.into()))?);
        }
        if let Some(path) = &draft.rules {
            code.rules = Some(self.rules(path, &code)?);
        }
        code.check().map_err(|error| Failure::usage(error.to_string()))?;
        Ok(code)
    }

    /// Reads a file of rules for a stage with this code. The ready-made stages get it as UTF-8,
    /// however it was saved; other programs get its bytes.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn rules(&mut self, path: &Path, code: &StageCode) -> Result<Cid, Failure> {
        self.add(match is_ready_made(code) {
            true => Content::Bytes(text_file::read(path, RULES_BYTES)?.into()),
            false => Content::File(path.into()),
        })
    }

    /// Code with only its program, and the arguments that choose a script or a ready-made stage.
    fn program(
        &mut self,
        run: Option<&StageProgram>,
        before: Option<&StageCode>,
    ) -> Result<(StageCode, Option<Script>), Failure> {
        let code = |label: &str, program, arguments: &[String]| StageCode {
            arguments: arguments.into(),
            ..StageCode::of(label, program)
        };
        match (run, before) {
            (None, None) => Err(Failure::usage("it names no program")),
            (None, Some(before)) => {
                Ok((code(&before.label, before.program, split_arguments(before).0), None))
            }
            (Some(StageProgram::Stored(cid)), _) => {
                Ok((code(&format!("…{}", text::short_id(cid)), *cid, &[]), None))
            }
            (Some(StageProgram::ReadyMade(name)), _) => {
                let program = self.add(Content::Bytes(Bytes::from_static(STAGES_WASM)))?;
                Ok((code(name, program, &[name.to_string()]), None))
            }
            (Some(StageProgram::File(path)), _) => {
                let (program, script) = (self.open)(path)?;
                let program = self.keep(program.into_named()?);
                let first = script.iter().flat_map(|script| script.args(Vec::new(), false));
                let first: Vec<_> = first.map(|argument| argument.text().to_string()).collect();
                let label = path.file_name().unwrap_or_default().to_string_lossy();
                Ok((code(&label, program, &first), script))
            }
        }
    }

    /// Adds the files of the user, the packages, and the script with its modules.
    fn add_files(
        &mut self,
        code: &mut StageCode,
        draft: &CodeDraft,
        script: Option<Script>,
    ) -> Result<(), Failure> {
        if draft.files.iter().any(|path| path == Path::new("-")) {
            return Err(Failure::usage("- cannot be a file of a stage, whose stdin has its lines"));
        }
        let mut inputs = inputs::single(&draft.files)?;
        inputs.env = code.environment.clone().into_iter().collect();
        if let Some(file) = &draft.requirements {
            let python = script.as_ref().filter(|script| script.is_python());
            let python = python.ok_or_else(|| {
                Failure::usage("requirements name packages for a script in Python; name that, too")
            })?;
            Script::add_packages(&mut inputs, requirements::fetch(file, &python.interpreter)?);
        }
        if let Some(script) = script {
            script.add_to(&mut inputs)?;
        }
        let Inputs { contents, tasks, common, env, .. } = inputs;
        for (name, at) in tasks.into_iter().flat_map(|task| task.inputs).chain(common) {
            code.files.insert(name, self.add(contents[at].clone())?);
        }
        code.environment = env.into_iter().collect();
        Ok(())
    }

    fn add(&mut self, content: Content) -> Result<Cid, Failure> {
        Ok(self.keep(NamedContent::of(content)?))
    }

    fn keep(&mut self, content: NamedContent) -> Cid {
        let cid = content.cids.root.cid;
        self.contents.entry(cid).or_insert(content);
        cid
    }
}

/// Whether two codes differ at most in what comes with a release of Polity: the program of the
/// ready-made stages, the rules of a time zone, or the interpreter of a script.
pub fn is_same_but_for_release(new: &StageCode, old: &StageCode) -> bool {
    let mut kept = new.clone();
    if !split_arguments(new).0.is_empty() {
        kept.program = old.program;
    }
    if let Some(rules) = old.files.get(ZONE_FILE).filter(|_| is_ready_made(new)) {
        kept.files.insert(ZONE_FILE.into(), *rules);
    }
    kept == *old
}

pub fn is_ready_made(code: &StageCode) -> bool {
    code.is_ready_made()
}

/// The arguments that choose a script or a ready-made stage, and the others.
fn split_arguments(code: &StageCode) -> (&[String], &[String]) {
    let is_chosen = is_ready_made(code) || Interpreter::of(Path::new(&code.label)).is_some();
    let name = code.arguments.iter().position(|argument| is_chosen && *argument == code.label);
    code.arguments.split_at(name.map_or(0, |at| at + 1))
}

/// The arguments of the user, and then the options.
fn own_arguments(
    draft: &CodeDraft,
    inputs: &[StageInput],
    before: Option<&StageCode>,
) -> Vec<String> {
    let mut arguments = draft.args.clone();
    if let Some(before) = before.filter(|_| arguments.is_empty()) {
        let derived = if is_ready_made(before) { input_options(inputs) } else { Vec::new() };
        let replaced: Vec<_> = draft.with.iter().map(|(name, _)| format!("--{name}=")).collect();
        let stays = |argument: &&String| {
            !derived.contains(argument) && !replaced.iter().any(|start| argument.starts_with(start))
        };
        arguments.extend(split_arguments(before).1.iter().filter(stays).cloned());
    }
    arguments.extend(draft.with.iter().map(|(name, value)| format!("--{name}={value}")));
    arguments
}

/// The options that tell a ready-made stage its keys and its inputs.
fn input_options(inputs: &[StageInput]) -> Vec<String> {
    let is_shared = inputs.windows(2).all(|pair| pair[0].key == pair[1].key);
    let of_input = |StageInput { stream, key }: &StageInput| match is_shared {
        true => Some(format!("--key={}", key.as_ref()?)),
        false => Some(format!("--key={stream}:{}", key.as_ref()?)),
    };
    let mut options: Vec<_> = inputs.iter().filter_map(of_input).collect();
    options.dedup();
    if inputs.len() > 1 {
        options.extend(inputs.iter().map(|input| format!("--in={}", input.stream)));
    }
    options
}

/// Takes over files, variables and rules, but no script or packages that the draft replaces.
fn keep_files(code: &mut StageCode, before: &StageCode, draft: &CodeDraft) {
    (code.files, code.environment) = (before.files.clone(), before.environment.clone());
    code.rules = before.rules;
    if draft.run.is_some() {
        code.files.remove(&before.label);
    }
    if draft.requirements.is_some() {
        code.files.retain(|path, _| !path.starts_with(&format!("{PACKAGES}/")));
        let path = code.environment.remove(PYTHONPATH).unwrap_or_default();
        let is_own = |dir: &&str| !dir.is_empty() && !dir.starts_with(&format!("/in/{PACKAGES}/"));
        let own: Vec<_> = path.split(':').filter(is_own).collect();
        code.environment.extend((!own.is_empty()).then(|| (PYTHONPATH.into(), own.join(":"))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;
    use std::fs;

    fn input(stream: &str, key: Option<&str>) -> StageInput {
        StageInput { stream: stream.into(), key: key.map(String::from) }
    }

    fn pairs(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
    }

    fn build(draft: CodeDraft, inputs: &[StageInput], before: Option<&StageCode>) -> StageCode {
        let open = |path: &Path| Ok((Program::open(path, None, |_| Ok(()))?, None));
        CodeBuilder::new(&open).build(draft, inputs, before).unwrap()
    }

    fn ready_made(name: &'static str, with: &[(&str, &str)]) -> CodeDraft {
        CodeDraft {
            run: Some(StageProgram::ReadyMade(name)),
            with: pairs(with),
            ..Default::default()
        }
    }

    #[test]
    fn a_ready_made_stage_learns_its_keys_and_inputs() {
        let line = |inputs: &[StageInput]| {
            build(ready_made("join", &[("within", "5s")]), inputs, None).arguments.join(" ")
        };
        assert_eq!(line(&[input("a", None)]), "join --within=5s");
        assert_eq!(line(&[input("a", Some("id"))]), "join --within=5s --key=id");
        let shared = [input("a", Some("id")), input("b", Some("id"))];
        assert_eq!(line(&shared), "join --within=5s --key=id --in=a --in=b");
        let different = [input("a", Some("id")), input("b", Some("2"))];
        assert_eq!(line(&different), "join --within=5s --key=a:id --key=b:2 --in=a --in=b");
    }

    #[test]
    fn a_changed_option_replaces_only_its_namesake() {
        let inputs = [input("a", Some("id"))];
        let before = build(ready_made("window", &[("size", "1m"), ("sum", "x")]), &inputs, None);
        let draft = CodeDraft { with: pairs(&[("size", "5m")]), ..CodeDraft::default() };
        let after = build(draft, &inputs, Some(&before));
        assert_eq!(after.arguments, ["window", "--sum=x", "--size=5m", "--key=id"]);
        assert_eq!((after.program, after.label), (before.program, before.label));
    }

    #[test]
    fn another_release_changes_neither_the_program_nor_the_zone_of_a_stage() {
        let in_zone = |zone| build(ready_made("window", &[("zone", zone)]), &[], None);
        let (new, other) = (in_zone("Asia/Tokyo"), Cid::of(Codec::Raw, b"other"));
        let old =
            StageCode { program: other, files: [(ZONE_FILE.into(), other)].into(), ..new.clone() };
        assert!(is_same_but_for_release(&new, &old));
        assert!(!is_same_but_for_release(&in_zone("Asia/Seoul"), &old));
        let own = |program| StageCode::of("a.wasm", program);
        assert!(!is_same_but_for_release(&own(new.program), &own(other)));

        let swapped = |with| build(CodeDraft { with, ..CodeDraft::default() }, &[], Some(&old));
        assert_eq!(swapped(pairs(&[("delay", "1m")])).files, old.files);
        assert_eq!(swapped(pairs(&[("zone", "Asia/Tokyo")])).files, new.files);
    }

    #[test]
    fn new_code_keeps_everything_but_the_old_script() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("new.wasm");
        fs::write(&program, "new").unwrap();
        let cid = |text: &str| Cid::of(Codec::Raw, text.as_bytes());
        let before = StageCode {
            arguments: ["--std", "old.js", "-v"].map(String::from).into(),
            files: [("old.js".into(), cid("old")), ("table.csv".into(), cid("table"))].into(),
            environment: pairs(&[("A", "1"), ("B", "1")]).into_iter().collect(),
            rules: Some(cid("rules")),
            ..StageCode::of("old.js", cid("interpreter"))
        };
        let run = Some(StageProgram::File(program));
        let draft = CodeDraft { run, env: pairs(&[("B", "2")]), ..CodeDraft::default() };
        let expected = StageCode {
            arguments: vec!["-v".into()],
            files: [("table.csv".into(), cid("table"))].into(),
            environment: pairs(&[("A", "1"), ("B", "2")]).into_iter().collect(),
            rules: before.rules,
            ..StageCode::of("new.wasm", cid("new"))
        };
        assert_eq!(build(draft.clone(), &[], Some(&before)), expected);
        let with_args = CodeDraft { args: vec!["-q".into()], ..draft };
        assert_eq!(build(with_args, &[], Some(&before)).arguments, ["-q"]);
    }
}
