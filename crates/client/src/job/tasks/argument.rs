//! The arguments of a program, and the variables in its environment.

use crate::{failure::Failure, job::grid::EACH, text};
use protocol::is_variable_name;

/// An argument as the user gave it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Argument {
    /// A text in which the names in braces are replaced for each task.
    Template(String),
    /// A text that the program gets as it is.
    Literal(String),
}

impl Argument {
    pub fn text(&self) -> &str {
        let (Self::Template(text) | Self::Literal(text)) = self;
        text
    }

    /// Whether the text has braces that the program must get as they are.
    pub(in crate::job) fn needs_protection(&self) -> bool {
        matches!(self, Self::Literal(text) if text.contains('{'))
    }

    /// Replaces `{}` by the parameter that has the file's name, because the name of a task with
    /// parameters contains more.
    pub(in crate::job) fn name_the_file(&mut self) {
        if let Self::Template(text) = self {
            *text = text.replace("{}", &format!("{{{EACH}}}"));
        }
    }
}

impl From<&str> for Argument {
    fn from(text: &str) -> Self {
        Self::Template(text.into())
    }
}

/// Reads variables as people type them: `NAME=VALUE`, or `NAME` alone for the value that `own` has.
/// The last one of a name counts.
///
/// # Errors
/// If a name is not possible or has no value.
pub fn variables(
    typed: &[String],
    own: impl Fn(&str) -> Option<String>,
) -> Result<Vec<(String, String)>, Failure> {
    let mut all: Vec<(String, String)> = Vec::new();
    for one in typed {
        let (name, value) = match one.split_once('=') {
            Some((name, value)) => (name, value.to_string()),
            None => (one.as_str(), own(one).ok_or_else(|| missing(one))?),
        };
        if !is_variable_name(name) {
            let shown = text::escape(name);
            return Err(Failure::usage(format!("--env {shown}: no variable can have this name"))
                .next("write NAME=VALUE, such as --env MODE=fast"));
        }
        match all.iter_mut().find(|(known, _)| known == name) {
            Some((_, known)) => *known = value,
            None => all.push((name.into(), value)),
        }
    }
    Ok(all)
}

fn missing(name: &str) -> Failure {
    let name = text::escape(name);
    Failure::usage(format!("--env {name}: this variable is not set here"))
        .next(format!("give it a value: --env {name}=VALUE"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_typed_or_taken_from_the_environment() {
        let own = |name: &str| (name == "HOME").then(|| "/root".to_string());
        let read = |typed: &[&str]| {
            let typed: Vec<_> = typed.iter().map(ToString::to_string).collect();
            variables(&typed, own)
        };
        let pair = |name: &str, value: &str| (name.to_string(), value.to_string());
        assert_eq!(
            read(&["MODE=a=b", "HOME", "EMPTY=", "MODE=fast"]).unwrap(),
            [pair("MODE", "fast"), pair("HOME", "/root"), pair("EMPTY", "")]
        );
        assert!(read(&["LANG"]).unwrap_err().message.contains("LANG: this variable is not set"));
        assert!(read(&["=1"]).unwrap_err().message.contains("no variable"));
    }
}
