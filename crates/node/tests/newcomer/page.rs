//! Parses a page of the documentation into files to write and commands to type.
//!
//! A fenced block ` ```LANGUAGE NAME ` is a file of that name. A block ` ```console ` is a terminal
//! session: lines after `$ ` are typed, `\` at the end continues a line, and the other lines are
//! the expected output. There `…` stands for any text, and for any lines where it is alone. All
//! other blocks are ignored. With `--nocapture`, the tests print the whole real session.

/// A step that a reader follows.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    File {
        name: String,
        text: String,
    },
    /// Types a command, and sees its output.
    Typed {
        command: String,
        expected: Vec<String>,
    },
}

/// The steps of a page, in their order.
pub(crate) fn steps(markdown: &str) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut lines = markdown.lines();
    while let Some(line) = lines.next() {
        let Some(info) = line.strip_prefix("```") else { continue };
        let block: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
        match info.split_once(' ') {
            Some((_, name)) => {
                let text = block.iter().map(|line| format!("{line}\n")).collect();
                steps.push(Step::File { name: name.into(), text });
            }
            None if info == "console" => steps.extend(session(&block)),
            None => {}
        }
    }
    steps
}

fn session(block: &[&str]) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut lines = block.iter().copied().peekable();
    while let Some(line) = lines.next() {
        let next_line = line.strip_prefix("$ ").unwrap_or_else(|| panic!("nothing typed: {line}"));
        let mut command = next_line.to_string();
        while command.ends_with('\\') {
            command.push('\n');
            command.push_str(lines.next().expect("a continued line has a next one"));
        }
        let mut expected = Vec::new();
        while let Some(line) = lines.next_if(|line| !line.starts_with("$ ")) {
            expected.push(line.trim_end().to_string());
        }
        steps.push(Step::Typed { command, expected });
    }
    steps
}

/// Whether the output `got` matches the expected lines.
pub(crate) fn matches(expected: &[String], got: &[&str]) -> bool {
    match (expected.split_first(), got.split_first()) {
        (None, None) => true,
        (None, Some(_)) => false,
        (Some((line, rest)), _) if line == "…" => {
            (0..=got.len()).any(|skipped| matches(rest, &got[skipped..]))
        }
        (Some(_), None) => false,
        (Some((line, rest)), Some((next_line, more))) => {
            line_matches(line, next_line) && matches(rest, more)
        }
    }
}

fn line_matches(expected: &str, got: &str) -> bool {
    let parts: Vec<&str> = expected.split('…').collect();
    let (Some((next_line, rest)), true) = (parts.split_first(), parts.len() > 1) else {
        return expected == got.trim_end();
    };
    let Some(mut remaining) = got.trim_end().strip_prefix(next_line) else { return false };
    let (last, middle) = rest.split_last().expect("there are two parts at least");
    for text in middle {
        let Some(at) = remaining.find(text) else { return false };
        remaining = &remaining[at + text.len()..];
    }
    remaining.ends_with(last)
}

#[test]
fn files_and_sessions_are_found_and_other_blocks_ignored() {
    let page = "Text\n```c a.c\nint a;\n```\n```sh\nleft alone\n```\n```console\n$ a \\\n  b\nseen\n\
                $ c\n```\n";
    let typed = |command: &str, expected: &[&str]| Step::Typed {
        command: command.into(),
        expected: expected.iter().map(ToString::to_string).collect(),
    };
    let file = Step::File { name: "a.c".into(), text: "int a;\n".into() };
    assert_eq!(steps(page), [file, typed("a \\\n  b", &["seen"]), typed("c", &[])]);
}

#[test]
fn an_ellipsis_matches_any_text_or_lines() {
    let expected = |lines: &[&str]| lines.iter().map(ToString::to_string).collect::<Vec<_>>();
    for (page, got, fits) in [
        (&["a", "b"][..], &["a", "b"][..], true),
        (&["a"], &["a", "b"], false),
        (&["a", "…"], &["a"], true),
        (&["…", "c"], &["a", "b", "c"], true),
        (&["…", "c"], &["a", "b"], false),
        (&["pid …, in …"], &["pid 17, in /tmp"], true),
        (&["pid …, in …"], &["pid 17 in /tmp"], false),
        (&["… of 2"], &["1 of 3"], false),
    ] {
        assert_eq!(matches(&expected(page), got), fits, "{page:?} {got:?}");
    }
}
