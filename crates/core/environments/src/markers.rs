//! Evaluates the condition of a Python requirement (PEP 508) for a box, whatever the host is.

use crate::{pattern, version::Version};

/// Bounds the recursion.
const MAX_TOKENS: usize = 500;

/// `None` if the condition is malformed.
pub(crate) fn holds(marker: &str, python: &str, extra: &str) -> Option<bool> {
    let tokens = pattern!(r#""[^"]*"|'[^']*'|not +in|[a-z_.]+|[<>=!~]+|[^ \t]"#).find_iter(marker);
    let tokens: Vec<_> = tokens.map(|token| token.as_str()).collect();
    match tokens.len() {
        0 => Some(true),
        1..=MAX_TOKENS => evaluate(&tokens, python, extra),
        _ => None,
    }
}

fn evaluate(tokens: &[&str], python: &str, extra: &str) -> Option<bool> {
    for joint in ["or", "and"] {
        let mut depth = 0;
        for (index, token) in tokens.iter().enumerate() {
            depth += i32::from(*token == "(") - i32::from(*token == ")");
            if depth == 0 && *token == joint {
                let left = evaluate(&tokens[..index], python, extra)?;
                let right = evaluate(&tokens[index + 1..], python, extra)?;
                return Some(if joint == "or" { left || right } else { left && right });
            }
        }
    }
    let series = Version::of(python).series();
    let value = |token: &str| {
        let text = match token.replace('.', "_").as_str() {
            "python_version" => series.as_str(),
            "python_full_version" | "implementation_version" => python,
            "os_name" => "posix",
            "sys_platform" | "platform_system" => "linux",
            "platform_machine" => "x86_64",
            "platform_python_implementation" | "implementation_name" => "cpython",
            "platform_release" | "platform_version" => crate::solver::KERNEL,
            "extra" => extra,
            _ => token.strip_prefix(['"', '\''])?.strip_suffix(['"', '\''])?,
        };
        Some(text.to_lowercase().replace('_', "-"))
    };
    match *tokens {
        ["(", .., ")"] => evaluate(&tokens[1..tokens.len() - 1], python, extra),
        [left, operator, right] => {
            let left = value(left)?;
            let right = value(right)?;
            match operator {
                "in" => Some(right.contains(&left)),
                _ if operator.starts_with("not") => Some(!right.contains(&left)),
                _ if left.starts_with(char::is_numeric) => {
                    Some(Version::of(&left).is_within(&format!("{operator}{right}")))
                }
                "==" => Some(left == right),
                "!=" => Some(left != right),
                _ => None,
            }
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn conditions_see_linux_and_the_locked_python() {
        for (marker, expected) in [
            ("python_version < '3.9'", Some(false)),
            (
                "(os_name=='nt' or extra == \"plot\") and (python_full_version>='3.12.1')",
                Some(true),
            ),
            ("platform_system == 'Linux' or os_name == 'nt' and extra == 'x'", Some(true)),
            ("'linux' not in sys_platform", Some(false)),
            ("(colour == 'red'", None),
        ] {
            assert_eq!(super::holds(marker, "3.12.4", "plot"), expected, "{marker}");
        }
    }
}
