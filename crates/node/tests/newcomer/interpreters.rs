//! Installing an interpreter as somebody who has only the program `polity`.

use super::new_user::Newcomer;
use std::{
    env,
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Output},
};

/// The user's own copy of the program, which finds only the interpreters that are installed for it.
fn polity(user: &Newcomer, line: &str) -> Command {
    let mut command = user.command(user.at("bin/polity").to_str().unwrap());
    command.args(line.split(' ')).env_remove("POLITY_PYTHON").env_remove("POLITY_JAVASCRIPT");
    command
}

/// All that a command prints, in one line. Panics unless it ends with this exit code.
fn printed(command: &mut Command, code: i32) -> String {
    let Output { status, stdout, stderr } = command.output().unwrap();
    let text = String::from_utf8([stderr, stdout].concat()).unwrap();
    assert_eq!(status.code(), Some(code), "{command:?}: {text}");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn names_in(directory: &Path) -> Vec<String> {
    let name = |entry: std::io::Result<fs::DirEntry>| entry.unwrap().file_name().into_string();
    let mut names: Vec<_> = fs::read_dir(directory).unwrap().map(|it| name(it).unwrap()).collect();
    names.sort();
    names
}

fn small_interpreter(variable: &str) -> String {
    env::var(variable).unwrap_or_else(|_| panic!("cargo xtask test sets {variable}"))
}

/// Runs `polity install` of the user's own copy, beside which the interpreter belongs.
fn install(user: &Newcomer, interpreter: &str, path: &Path) -> Output {
    polity(user, &format!("install {interpreter}")).env("PATH", path).output().unwrap()
}

#[test]
fn an_interpreter_comes_with_the_users_own_pip() {
    let user = Newcomer::with_own_program();
    let empty = user.at("work");
    let failed = install(&user, "javascript", &empty);
    let text = String::from_utf8(failed.stderr).unwrap();
    assert!(!failed.status.success());
    assert!(text.contains("install Python with pip, or the package polity-python"), "{text}");

    let path = env::var_os("PATH").unwrap();
    let done = install(&user, "javascript", Path::new(&path));
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let known = small_interpreter("POLITY_JAVASCRIPT");
    let installed = fs::read(user.at("share/polity/javascript.wasm")).unwrap();
    assert!(installed == fs::read(known).unwrap(), "it is another interpreter");
    let files = names_in(&user.at("share/polity"));
    assert_eq!(files, ["javascript.aot", "javascript.wasm"], "the parts are removed");

    let again = install(&user, "javascript", &empty);
    assert!(again.status.success() && again.stderr.is_empty(), "nothing is missing: {again:?}");
}

#[test]
fn a_running_node_uses_what_the_user_compiles_where_the_programs_directory_is_closed() {
    let user = Newcomer::with_own_program();
    fs::set_permissions(user.at(""), Permissions::from_mode(0o700)).unwrap();
    // Not even root can make a directory here.
    fs::write(user.at("share"), "").unwrap();
    write_program(&user, "first.wasm", 0);
    printed(&mut polity(&user, "run first.wasm -o first"), 0);
    let cached = names_in(&user.at("data/polity-embedded/cache"));

    // Ctrl-C has ended an installation during its last step.
    let directory = user.at("data/polity-interpreters");
    fs::create_dir(&directory).unwrap();
    fs::set_permissions(&directory, Permissions::from_mode(0o755)).unwrap();
    fs::copy(small_interpreter("POLITY_JAVASCRIPT"), directory.join("javascript.wasm")).unwrap();
    fs::write(directory.join("javascript.new"), "half of the code").unwrap();
    let text = printed(polity(&user, "install javascript").env("PATH", user.at("work")), 0);
    assert!(text.starts_with("Compiling the interpreter"), "{text}");
    assert_eq!(names_in(&directory), ["javascript.aot", "javascript.wasm"]);

    fs::write(user.at("work/answer.js"), "console.log(6 * 7)").unwrap();
    let text = printed(&mut polity(&user, "run answer.js -o out"), 0);
    assert!(text.contains("42") && !text.contains("started a node"), "{text}");
    assert_eq!(names_in(&user.at("data/polity-embedded/cache")), cached, "the node compiled it");
    let rerun = "verify out --rerun --inputs answer.js";
    printed(&mut polity(&user, rerun), 0);
    fs::remove_dir_all(directory).unwrap();
    let text = printed(&mut polity(&user, rerun), 125);
    assert!(text.ends_with("run: polity install javascript"), "{text}");
}

#[test]
fn a_script_lists_only_its_inputs_under_the_paths_that_were_given() {
    let user = Newcomer::with_own_program();
    fs::create_dir_all(user.at("work/results/step1")).unwrap();
    fs::write(user.at("work/results/step1/a.txt"), "A").unwrap();
    let script = "const list = path => os.readdir(path)[0].filter(name => name[0] != '.');
        console.log(list('.').join(), list('results/step1').join(), std.loadFile('step1/a.txt'))";
    fs::write(user.at("work/list.js"), script).unwrap();
    let run = |line: &str| {
        let interpreter = small_interpreter("POLITY_JAVASCRIPT");
        printed(polity(&user, line).env("POLITY_JAVASCRIPT", interpreter), 0)
    };
    for line in ["run list.js --input results/step1 -o out", "rerun last -o again"] {
        let text = run(line);
        assert!(text.contains("list.js,results a.txt A"), "{text}");
    }
    let text = run("verify out --rerun --inputs .");
    assert!(text.contains("step1 is listed as results/step1"), "{text}");
}

/// Writes a program that ends with this exit code.
fn write_program(user: &Newcomer, name: &str, code: u8) {
    let text = format!(
        r#"(module (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
             (memory (export "memory") 1) (func (export "_start") (call $exit (i32.const {code}))))"#
    );
    fs::write(user.at("work").join(name), wat::parse_str(text).unwrap()).unwrap();
}

#[test]
fn results_of_one_interpreter_are_not_reused_for_another_one() {
    let user = Newcomer::with_own_program();
    fs::write(user.at("work/script.py"), "print(1)").unwrap();
    let known = || {
        let mut command = polity(&user, "run script.py --dry-run --json");
        let output = command.env("POLITY_PYTHON", "python.wasm").output().unwrap();
        let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        report["known"].as_u64().unwrap()
    };
    write_program(&user, "python.wasm", 0);
    printed(polity(&user, "run script.py -o out").env("POLITY_PYTHON", "python.wasm"), 0);
    assert_eq!(known(), 1);
    write_program(&user, "python.wasm", 3);
    assert_eq!(known(), 0);
}

#[test]
fn a_job_that_waits_for_a_compilation_says_so() {
    let user = Newcomer::with_own_program();
    fs::write(user.at("work/script.py"), "print(1)").unwrap();
    let python = small_interpreter("POLITY_PYTHON");
    printed(polity(&user, "run script.py --detach").env("POLITY_PYTHON", python), 0);
    // The node needs many seconds for CPython, and the job ends after that.
    loop {
        let text = printed(&mut polity(&user, "job explain"), 0);
        assert!(text.contains("0 of 1 task final"), "{text}");
        let progress = text.split_once("compiling the program: ").map(|(_, rest)| rest);
        let percent = progress.and_then(|rest| rest.split_once("% on your node"));
        if percent.is_some_and(|(percent, _)| percent.parse::<u8>().unwrap() > 0) {
            break;
        }
    }
}

#[test]
fn another_program_in_the_place_of_the_interpreter_is_noticed() {
    let user = Newcomer::with_own_program();
    fs::create_dir_all(user.at("share/polity")).unwrap();
    write_program(&user, "../share/polity/python.wasm", 0);
    let report = polity(&user, "doctor --json").output().unwrap().stdout;
    let report: serde_json::Value = serde_json::from_slice(&report).unwrap();
    let mut checks = report["checks"].as_array().unwrap().iter();
    let check = checks.find(|check| check["check"] == "python").unwrap();
    assert_eq!([&check["grade"], &check["next"]], ["warn", "polity install python"]);

    // Only an earlier version is left.
    let earlier = user.at("share/polity/python@f90a517.wasm");
    fs::rename(user.at("share/polity/python.wasm"), earlier).unwrap();
    fs::write(user.at("work/script.py"), "print(1)").unwrap();
    let text = printed(&mut polity(&user, "run script.py"), 125);
    assert!(text.contains("python is outdated run: polity install python;"), "{text}");
}
