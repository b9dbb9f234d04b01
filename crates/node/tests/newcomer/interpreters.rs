//! Installing an interpreter as somebody who has only the program `polity`.

use super::new_user::Newcomer;
use std::{env, fs, path::Path, process::Output};

/// Runs `polity install` of the user's own copy, beside which the interpreter belongs.
fn install(user: &Newcomer, interpreter: &str, path: &Path) -> Output {
    let program = user.at("bin/polity");
    let mut command = user.command(program.to_str().unwrap());
    command.args(["install", interpreter]).env("PATH", path);
    command.output().unwrap()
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
    let known = env::var_os("POLITY_JAVASCRIPT").expect("cargo xtask test sets POLITY_JAVASCRIPT");
    let installed = fs::read(user.at("share/polity/javascript.wasm")).unwrap();
    assert!(installed == fs::read(known).unwrap(), "it is another interpreter");
    let files = fs::read_dir(user.at("share/polity")).unwrap();
    assert_eq!(files.count(), 1, "the parts are removed");
}
