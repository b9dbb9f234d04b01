//! `wasi:cli`: arguments, environment variables, standard streams and exit.

use super::{
    call::{Call, HostResource},
    interface::interface,
    streams::{InputStream, OutputStream},
};
use crate::{stop_reason::StopReason, wasi::cost};
use wasmtime::component::Resource;

interface! { ENVIRONMENT = "wasi:cli/environment" {
    call plain "get-environment" => environment();
    call plain "get-arguments" => arguments();
    call plain "initial-cwd" => working_directory();
}}

interface! { EXIT = "wasi:cli/exit" {
    call silent "exit" => exit(status: Result<(), ()>);
    call silent "exit-with-code" => exit_with_code(code: u8);
}}

interface! { STDIN = "wasi:cli/stdin" {
    call plain "get-stdin" => stdin();
}}

interface! { STDOUT = "wasi:cli/stdout" {
    call plain "get-stdout" => stdout();
}}

interface! { STDERR = "wasi:cli/stderr" {
    call plain "get-stderr" => stderr();
}}

interface! { TERMINAL_INPUT = "wasi:cli/terminal-input" {
    resource "terminal-input": TerminalInput;
}}

interface! { TERMINAL_OUTPUT = "wasi:cli/terminal-output" {
    resource "terminal-output": TerminalOutput;
}}

interface! { TERMINAL_STDIN = "wasi:cli/terminal-stdin" {
    call plain "get-terminal-stdin" => no_terminal_input();
}}

interface! { TERMINAL_STDOUT = "wasi:cli/terminal-stdout" {
    call plain "get-terminal-stdout" => no_terminal_output();
}}

interface! { TERMINAL_STDERR = "wasi:cli/terminal-stderr" {
    call plain "get-terminal-stderr" => no_terminal_output();
}}

/// A terminal; no value exists, because the standard streams are never terminals.
pub(crate) enum TerminalInput {}

impl HostResource for TerminalInput {}

/// A terminal; no value exists, because the standard streams are never terminals.
pub(crate) enum TerminalOutput {}

impl HostResource for TerminalOutput {}

impl Call<'_> {
    fn environment(&mut self) -> Result<Vec<(String, String)>, StopReason> {
        self.charge_texts(self.context.env.len(), self.context.env.iter().map(String::len).sum())?;
        let pair = |text: &String| {
            let (name, value) = text.split_once('=').unwrap_or((text, ""));
            (name.to_owned(), value.to_owned())
        };
        Ok(self.context.env.iter().map(pair).collect())
    }

    fn arguments(&mut self) -> Result<Vec<String>, StopReason> {
        self.charge_texts(
            self.context.args.len(),
            self.context.args.iter().map(String::len).sum(),
        )?;
        Ok(self.context.args.clone())
    }

    fn charge_texts(&mut self, texts: usize, bytes: usize) -> Result<(), StopReason> {
        self.charge(texts, cost::ENTRY)?;
        self.charge(bytes, 1)
    }

    /// In version 3 there is no working directory: paths start from the directories that are open
    /// from the start.
    fn working_directory(&mut self) -> Result<Option<String>, StopReason> {
        Ok(self.context.since_v4().ok().map(|()| "/".to_owned()))
    }

    fn exit(&mut self, status: Result<(), ()>) -> Result<(), StopReason> {
        Err(StopReason::Exit(u32::from(status.is_err())))
    }

    fn exit_with_code(&mut self, code: u8) -> Result<(), StopReason> {
        Err(StopReason::Exit(code.into()))
    }

    fn stdin(&mut self) -> Result<Resource<InputStream>, StopReason> {
        self.push(InputStream::Stdin)
    }

    fn stdout(&mut self) -> Result<Resource<OutputStream>, StopReason> {
        self.push(OutputStream::Stdout)
    }

    fn stderr(&mut self) -> Result<Resource<OutputStream>, StopReason> {
        self.push(OutputStream::Stderr)
    }

    fn no_terminal_input(&mut self) -> Result<Option<Resource<TerminalInput>>, StopReason> {
        Ok(None)
    }

    fn no_terminal_output(&mut self) -> Result<Option<Resource<TerminalOutput>>, StopReason> {
        Ok(None)
    }
}
