//! Finds the lines that matter in what a failed program printed. The end of a traceback of Python
//! is often deep in a library, while the mistake is in the user's own files.

/// The maximum number of lines that are shown without a closer look.
const LINES: usize = 12;
/// The maximum number of frames in the user's own files.
const USER_FRAMES: usize = 6;
/// The maximum number of lines of an error's message.
const MESSAGE_LINES: usize = 6;

pub(super) const HEADER: &str = "Traceback (most recent call last):";
const LEFT_OUT: &str = "  …";

/// The last traceback with the frames in the user's own files and the whole error, or the last
/// lines. `is_input` says whether a task has an input of this name.
pub(crate) fn important_lines(printed: &str, is_input: impl Fn(&str) -> bool) -> Vec<&str> {
    let lines: Vec<_> = printed.trim_end().lines().collect();
    let last = || lines[lines.len().saturating_sub(LINES)..].to_vec();
    let header = lines.iter().rposition(|line| *line == HEADER);
    let Some(header) = header.filter(|_| lines.len() > LINES) else { return last() };
    let rest = &lines[header + 1..];
    // Every line of a frame is indented, and no error is.
    let end = rest.iter().position(|line| !line.starts_with("  ")).unwrap_or(rest.len());
    let (frames, message) = rest.split_at(end);
    let frames: Vec<_> = frames.chunk_by(|_, next| !next.starts_with("  File \"")).collect();
    let is_users = |frame: &&[&str]| file_in(frame[0]).is_some_and(&is_input);
    let user_frames = frames.iter().filter(|frame| is_users(frame)).count();
    if user_frames == 0 {
        return last();
    }
    let mut shown = vec![HEADER];
    let mut to_skip = user_frames.saturating_sub(USER_FRAMES);
    for frame in frames {
        if !is_users(&frame) || to_skip > 0 {
            to_skip -= usize::from(is_users(&frame));
            if shown.last() != Some(&LEFT_OUT) {
                shown.push(LEFT_OUT);
            }
        } else {
            shown.extend(frame);
        }
    }
    match message.split_last() {
        Some((last, _)) if message.len() > MESSAGE_LINES => {
            shown.extend(&message[..MESSAGE_LINES - 2]);
            shown.extend([LEFT_OUT, last]);
        }
        _ => shown.extend(message),
    }
    shown
}

/// The file that the first line of a frame names. A program finds its inputs in its root directory
/// and in `/in`. The frames of a notebook name the cell, too.
fn file_in(line: &str) -> Option<&str> {
    let (file, _) = line.trim_start().strip_prefix("File \"")?.split_once('"')?;
    let file = file.rsplit_once(", cell ").map_or(file, |(notebook, _)| notebook);
    let file = file.trim_start_matches('/');
    Some(file.strip_prefix("in/").unwrap_or(file))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_input(name: &str) -> bool {
        ["fit.py", "lib/a.py", "fit.ipynb"].contains(&name)
    }

    fn frame(file: &str) -> String {
        format!("  File \"{file}\", line 1, in f\n    g()\n    ~^^\n")
    }

    #[test]
    fn user_frames_and_the_error_are_shown_however_deep_the_library_is() {
        let library = frame("/usr/local/lib/python315.zip/pandas/io.py").repeat(20);
        let in_inputs = frame("fit.ipynb, cell 3") + &frame("//fit.py") + &frame("/in/lib/a.py");
        let printed =
            format!("reading a.csv\n{HEADER}\n{in_inputs}{library}ValueError: no\ncolumn\n");
        let shown = important_lines(&printed, is_input).join("\n");
        assert_eq!(shown, format!("{HEADER}\n{in_inputs}{LEFT_OUT}\nValueError: no\ncolumn"));
        let chained = format!("{HEADER}\n{library}KeyError: 'x'\n\nDuring …\n\n{printed}");
        assert_eq!(important_lines(&chained, is_input).join("\n"), shown);
    }

    #[test]
    fn long_tracebacks_show_the_innermost_user_frames_and_the_last_line() {
        let frames: String = (0..20).map(|n| frame(&format!("/{n}.py"))).collect();
        let is_input = |name: &str| name.ends_with(".py");
        let message: String = (0..40).map(|n| format!("{n}\n")).collect();
        let printed = format!("{HEADER}\n{frames}Error: many lines\n{message}");
        let shown = important_lines(&printed, is_input);
        assert_eq!(shown[1], LEFT_OUT);
        assert!(shown[2].contains("/14.py") && shown.len() == 2 + 3 * USER_FRAMES + MESSAGE_LINES);
        assert_eq!(shown.last(), Some(&"39"));
    }

    #[test]
    fn of_other_text_the_end_is_shown() {
        let lines = |n: u32| (0..n).map(|line| format!("{line}\n")).collect::<String>();
        assert_eq!(important_lines(&lines(3), is_input), ["0", "1", "2"]);
        assert_eq!(important_lines(&lines(90), is_input).len(), LINES);
        let library = frame("/usr/lib/a.py").repeat(9);
        let printed = format!("{HEADER}\n{library}Error");
        assert_eq!(important_lines(&printed, is_input).last(), Some(&"Error"));
        assert_eq!(important_lines("", is_input), [""; 0]);
    }
}
