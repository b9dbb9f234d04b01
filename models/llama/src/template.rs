//! Renders a chat template as `transformers` does.

use minijinja::{Environment, Error, ErrorKind, Value, syntax::SyntaxConfig};
use model_format::Message;
use std::collections::BTreeMap;

/// Bounds the template's loops, in steps for each message.
const MAX_STEPS: u64 = 1_000_000;

pub(crate) fn render(
    template: &str,
    special_tokens: &BTreeMap<String, String>,
    messages: &[Message],
    think: bool,
) -> Result<String, String> {
    let failed = |error: Error| {
        format!("the model's chat template failed ({error}); change the messages, or send raw text")
    };
    let mut environment = Environment::new();
    let syntax = SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).build();
    environment.set_syntax(syntax.map_err(failed)?);
    environment.set_fuel(Some(MAX_STEPS * messages.len() as u64));
    environment.set_unknown_method_callback(minijinja_contrib::pycompat::unknown_method_callback);
    // Unlike in Python, `none` is iterable by default.
    environment.add_test("iterable", |value: Value| !value.is_none() && value.try_iter().is_ok());
    environment.add_function("raise_exception", |cause: String| -> Result<Value, Error> {
        Err(Error::new(ErrorKind::InvalidOperation, cause))
    });
    environment.add_function("strftime_now", format_date);
    let messages = messages.iter().map(|Message { role, content }| {
        Value::from_pairs([("role", role.as_str()), ("content", content.as_str())])
    });
    let variables = [
        ("messages", messages.collect()),
        ("add_generation_prompt", Value::from(true)),
        ("enable_thinking", Value::from(think)),
        ("tools", Value::from(())),
        ("documents", Value::from(())),
    ];
    let tokens = special_tokens.iter().map(|(name, text)| (name.as_str(), text.as_str().into()));
    let variables = Value::from_pairs(tokens.chain(variables));
    environment.render_str(&without_generation_tags(template), variables).map_err(failed)
}

/// An answer must not depend on the day, so this is the date that Llama 3 assumes without a clock.
fn format_date(format: String) -> String {
    let fields =
        "%Y=2024 %y=24 %m=07 %B=July %b=Jul %d=26 %-d=26 %A=Friday %a=Fri %H=00 %M=00 %S=00";
    let fields = fields.split(' ').filter_map(|field| field.split_once('='));
    fields.fold(format, |text, (code, value)| text.replace(code, value))
}

/// `{% generation %}` marks the assistant's text for training, and renders its body.
fn without_generation_tags(template: &str) -> String {
    let pieces = template.split_inclusive("{%").map(|piece| {
        match piece.split_once("%}").map(|(tag, _)| tag.trim_matches([' ', '-', '+'])) {
            Some("generation") => piece.replacen("generation", "if true", 1),
            Some("endgeneration") => piece.replacen("generation", "if", 1),
            _ => piece.into(),
        }
    });
    pieces.collect()
}
