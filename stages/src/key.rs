//! The key of a line: the values of the fields that the options `key` and `by` name.

use crate::{
    Reason,
    fields::Field,
    inputs::{Inputs, Line},
    json,
    options::Options,
    value::Value,
};

/// The fields of one key. [`Key::quoted`] has a bit for each.
const PARTS: usize = 64;

#[derive(Default)]
pub(crate) struct Key {
    /// The values as the insides of JSON strings, with NUL after each but the last. So `7` and `"7"`
    /// are one key.
    pub(crate) text: String,
    /// Which of the values were strings.
    pub(crate) quoted: u64,
    /// Which of the values have been written like `7` in this step, and which like `7.0`.
    integers: u64,
    decimals: u64,
}

impl Key {
    /// Notes the form of a value. The lines of another input may come in other steps.
    fn may_mix_forms(&mut self, index: usize, text: &str, has_other_inputs: bool) -> bool {
        let (bit, is_integer) = (1 << index, |text: &str| text.parse::<i64>().is_ok());
        match text.as_bytes() {
            [.., b'.', b'0'] if is_integer(&text[..text.len() - 2]) => self.decimals |= bit,
            _ if self.integers & bit == 0 && is_integer(text) => self.integers |= bit,
            _ => return false,
        }
        self.decimals & bit != 0 && (has_other_inputs || self.integers & bit != 0)
    }
}

#[derive(Clone)]
pub(crate) struct KeyFields {
    by_input: Vec<Vec<Field>>,
    /// The names of the parts in results, as the first input has them.
    pub(crate) names: Vec<String>,
    labels: Vec<String>,
}

impl KeyFields {
    pub(crate) fn new(options: &mut Options, inputs: &mut Inputs) -> Result<Self, Reason> {
        let mut by_input = inputs.fields_of(options, "key")?;
        for (fields, more) in by_input.iter_mut().zip(inputs.fields_of(options, "by")?) {
            fields.extend(more);
        }
        inputs.fields.keys = by_input.concat();
        if by_input[0].len() > PARTS {
            return Err(format!("the options key and by may name {PARTS} fields together"));
        }
        let names: Vec<_> =
            by_input[0].iter().map(|field| inputs.fields.output_name(*field)).collect();
        options.pin("key and by", format_args!("[{}]", names.join(", ")));
        let labels = names.iter().map(|name| json::label(name)).collect();
        Ok(Self { by_input, names, labels })
    }

    /// Replaces `key`, whose memory is used again.
    pub(crate) fn read(&self, inputs: &Inputs, line: &Line, key: &mut Key) -> Result<(), Reason> {
        key.text.clear();
        key.quoted = 0;
        for (index, field) in self.by_input[line.input].iter().enumerate() {
            let (value, name) = (line.record.get(*field), inputs.fields.name(*field));
            if matches!(value, Value::Json(text) if text.starts_with(['{', '['])) {
                return Err(format!("the field {name} is an object or an array, which is no key"));
            }
            let text = value.borrowed().text()?;
            let text = text.ok_or_else(|| format!("the line has no field {name}"))?;
            if key.may_mix_forms(index, &text, self.by_input.len() > 1) {
                inputs.warning.get_or_init(|| format!("the field {name} has whole numbers with a decimal point, but 7.0 and 7 are \
                         different keys\nif they mean the same, put a select stage before this one, \
                         with fields = [\"*\", \"{name} = round(`{name}`)\"]"));
            }
            if index > 0 {
                key.text.push('\0');
            }
            json::write_escaped(&mut key.text, &text);
            key.quoted |= u64::from(value.is_text()) << index;
        }
        Ok(())
    }

    /// Writes a member for each part, with a comma after it.
    pub(crate) fn write(&self, out: &mut String, text: &str, quoted: u64) {
        for (index, (label, part)) in self.labels.iter().zip(text.split('\0')).enumerate() {
            let quote = if quoted >> index & 1 == 1 { "\"" } else { "" };
            out.extend([label, quote, part, quote, ","]);
        }
    }

    /// Refuses results that would have two members of one name.
    pub(crate) fn check_names(&self, others: &[&str]) -> Result<(), Reason> {
        let names: Vec<_> = self.names.iter().map(String::as_str).chain(others.to_vec()).collect();
        match names.iter().enumerate().find(|(index, name)| names[..*index].contains(name)) {
            None => Ok(()),
            Some((_, name)) => Err(format!(
                "results would have two fields named {name:?}; change the option key, by or \
                 compute, where \"NAME = count\" names a result"
            )),
        }
    }
}
