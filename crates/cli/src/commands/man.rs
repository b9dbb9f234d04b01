//! `polity man`: prints or writes the manual pages, one for each command.

use super::Cli;
use crate::context::Context;
use clap::{Command, CommandFactory};
use clap_mangen::{
    Man,
    roff::{Roff, roman},
};
use client::{exit::Exit, failure::Failure, text};
use std::{fs, io, path::PathBuf};

const AFTER: &str = "\
Examples:
  polity man | man -l -                     the page polity(1)
  polity man job explain | man -l -         the page polity-job-explain(1)
  polity man -o ~/.local/share/man/man1     all of them";

/// `polity man`
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(super) struct Args {
    /// The command whose page to print, such as 'job explain'. Default: polity itself
    #[arg(value_name = "COMMAND", conflicts_with = "dir")]
    command: Vec<String>,
    /// Write all pages to this directory
    #[arg(short = 'o', long = "output", alias = "dir", value_name = "DIR")]
    dir: Option<PathBuf>,
}

struct ManPage {
    /// The file name, for instance `polity-job-list.1`.
    name: String,
    /// The content in roff.
    text: String,
}

pub(super) fn run(args: Args, context: &Context<'_>) -> Result<Exit, Failure> {
    let out = context.out;
    let Some(dir) = args.dir else {
        let page = page(command(&args.command)?)?;
        out.data(&page.text, || page.text.clone())?;
        return Ok(Exit::Success);
    };
    let pages = pages()?;
    fs::create_dir_all(&dir).map_err(|error| Failure::file(&dir, &error))?;
    let mut files = Vec::new();
    for page in &pages {
        let path = dir.join(&page.name);
        fs::write(&path, &page.text).map_err(|error| Failure::file(&path, &error))?;
        files.push(path);
    }
    let lines = || files.iter().map(|path| format!("{}\n", text::path(path))).collect();
    out.data(&files, lines)?;
    out.print_message(format!("{} are in {}", text::plural(pages.len(), "page"), text::path(&dir)));
    Ok(Exit::Success)
}

/// The command tree, in which every command has its inherited options.
fn built() -> Command {
    let mut command = Cli::command().disable_help_subcommand(true);
    command.build();
    command
}

/// Finds a command by its words.
fn command(words: &[String]) -> Result<Command, Failure> {
    let mut command = built();
    for word in words {
        let found = visible(&command).find(|sub| sub.get_name() == word).cloned();
        command = found.ok_or_else(|| {
            Failure::usage(format!("there is no command 'polity {}'", words.join(" ")))
                .next("list the commands with: polity --help")
        })?;
    }
    Ok(command)
}

fn visible(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|sub| !sub.is_hide_set())
}

fn pages() -> Result<Vec<ManPage>, Failure> {
    let mut commands = vec![built()];
    let mut pages = Vec::new();
    while let Some(command) = commands.pop() {
        commands.extend(visible(&command).cloned());
        pages.push(page(command)?);
    }
    pages.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(pages)
}

fn page(command: Command) -> Result<ManPage, Failure> {
    let sections = sections(&command);
    let subcommands = visible(&command).next().is_some();
    let man = Man::new(command)
        .source(concat!("polity ", env!("CARGO_PKG_VERSION")))
        .manual("Polity's manual");
    let mut bytes = Vec::new();
    let written = (|| -> io::Result<()> {
        man.render_title(&mut bytes)?;
        man.render_name_section(&mut bytes)?;
        man.render_synopsis_section(&mut bytes)?;
        man.render_description_section(&mut bytes)?;
        man.render_options_section(&mut bytes)?;
        if subcommands {
            man.render_subcommands_section(&mut bytes)?;
        }
        sections.to_writer(&mut bytes)
    })();
    written.map_err(Failure::internal)?;
    let text = String::from_utf8(bytes).map_err(Failure::internal)?;
    Ok(ManPage { name: man.get_filename(), text })
}

/// Turns the help text below the options into sections. A line that ends in a colon is a heading
/// for the indented lines below it.
fn sections(command: &Command) -> Roff {
    let mut roff = Roff::new();
    let Some(after) = command.get_after_long_help().or_else(|| command.get_after_help()) else {
        return roff;
    };
    let after = after.to_string();
    let mut in_notes = false;
    for paragraph in after.split("\n\n") {
        let mut lines: Vec<_> = paragraph.lines().collect();
        match (lines[0].strip_suffix(':'), lines.get(1)) {
            (Some(title), Some(second)) if second.starts_with(' ') && !title.contains(' ') => {
                roff.control("SH", [title.to_uppercase().as_str()]);
                in_notes = false;
                lines.remove(0);
            }
            (Some("Exit codes"), _) => {
                roff.control("SH", ["EXIT STATUS"]);
                in_notes = false;
                lines.remove(0);
            }
            _ if in_notes => drop(roff.control("PP", [])),
            _ => {
                roff.control("SH", ["NOTES"]);
                in_notes = true;
            }
        }
        verbatim(&mut roff, &lines);
    }
    roff
}

/// Writes lines unchanged. Indented lines are columns or commands, so they must not be filled.
fn verbatim(roff: &mut Roff, lines: &[&str]) {
    let mut filled = true;
    for line in lines {
        let is_verbatim = line.starts_with(' ');
        if is_verbatim == filled {
            roff.control(if is_verbatim { "nf" } else { "fi" }, []);
            filled = !is_verbatim;
        }
        roff.text([roman(*line)]);
    }
    if !filled {
        roff.control("fi", []);
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::tests::world::{FakeLaunch, run_polity},
        *,
    };

    fn words(words: &[&str]) -> Vec<String> {
        words.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn every_command_has_a_page_with_its_options() {
        let pages = pages().unwrap();
        for name in ["polity.1", "polity-run.1", "polity-job-explain.1", "polity-man.1"] {
            assert!(pages.iter().any(|page| page.name == name), "{name}");
        }
        for ManPage { name, text } in &pages {
            let title = name.strip_suffix(".1").unwrap();
            assert!(text.contains(&format!(".TH {title} 1 ")), "{name}");
            assert!(text.contains(&format!("{} \\- ", title.replace('-', "\\-"))), "{name}");
            for section in [".SH SYNOPSIS", ".SH DESCRIPTION", ".SH OPTIONS"] {
                assert!(text.contains(section), "{name}: {section}");
            }
            assert!(text.contains("\\-\\-json"), "{name} lacks what every command has");
            assert!(!text.contains("\\-\\-background"), "{name} shows what is hidden");
        }
    }

    #[test]
    fn notes_below_the_options_become_sections() {
        let page = page(command(&words(&["verify"])).unwrap()).unwrap();
        let at = |what: &str| page.text.find(what).unwrap_or_else(|| panic!("{what}"));
        let order = [".SH NOTES", ".SH \"EXIT STATUS\"", ".SH EXAMPLES", "polity verify out/"];
        assert!(order.map(at).is_sorted(), "{}", page.text);
    }

    #[test]
    fn written_pages_equal_printed_pages() {
        let dir = tempfile::tempdir().unwrap();
        let at = dir.path().join("new/man1");
        let exit = run_polity(&FakeLaunch::default(), &["man", "--dir", at.to_str().unwrap()]);
        assert_eq!(exit, Exit::Success);
        assert_eq!(fs::read_dir(&at).unwrap().count(), pages().unwrap().len());
        let printed = page(command(&words(&["job", "list"])).unwrap()).unwrap();
        assert_eq!(fs::read_to_string(at.join(&printed.name)).unwrap(), printed.text);
        assert_eq!(command(&words(&["job", "nonsense"])).unwrap_err().exit, Exit::Usage);
    }
}
