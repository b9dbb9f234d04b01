//! Checks the names of directory entries.

use crate::Error;

/// The reason why a directory entry cannot have this name, if any.
pub(crate) fn fault(name: &str) -> Option<&'static str> {
    match name {
        "" => Some("a name cannot be empty"),
        "." | ".." => Some("it is a reserved name"),
        name if name.contains(['/', '\0']) => Some("a slash or a zero byte"),
        _ => None,
    }
}

/// Checks a name before it is written or looked up.
pub(crate) fn check(name: &str) -> Result<(), Error> {
    fault(name).map_or(Ok(()), |reason| Err(Error::name(name, reason)))
}

/// Resolves the relative parts of a path: empty ones and `.` mean the directory before them, and
/// `..` the one above it.
///
/// # Errors
/// [`Error::Name`] for a path that leads out of its root.
pub fn resolve_relative(parts: impl IntoIterator<Item = String>) -> Result<Vec<String>, Error> {
    let mut names: Vec<String> = Vec::new();
    for part in parts {
        match part.as_str() {
            "" | "." => {}
            ".." if names.pop().is_some() => {}
            ".." => return Err(Error::name("..", "the path would lead out of its root")),
            _ => names.push(part),
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_parts_are_resolved_from_left_to_right() {
        let resolve = |path: &str| resolve_relative(path.split('/').map(String::from));
        for (path, names) in [
            ("", &[][..]),
            ("a/./b//c/", &["a", "b", "c"]),
            ("a/../b/c/..", &["b"]),
            ("a/../.../b", &["...", "b"]),
        ] {
            assert_eq!(resolve(path).unwrap(), names, "{path}");
        }
        for path in ["..", "a/../../a", "./.."] {
            assert!(matches!(resolve(path), Err(Error::Name { .. })), "{path}");
        }
    }
}
