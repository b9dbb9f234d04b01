//! Checks JSON against the part of JSON Schema that the document uses. A keyword that it does not
//! know fails the test.

use serde_json::{Map, Value};

/// Keywords that say nothing about whether a value is valid.
const NOTES: [&str; 6] =
    ["description", "default", "format", "title", "$schema", "unevaluatedProperties"];

pub(crate) struct Checker<'a> {
    document: &'a Value,
}

impl<'a> Checker<'a> {
    pub(crate) fn of(document: &'a Value) -> Self {
        Self { document }
    }

    #[track_caller]
    pub(crate) fn assert(&self, schema: &Value, value: &Value) {
        if let Err(reason) = self.check(schema, value) {
            panic!("{reason}\nschema {schema:#}\nvalue {value:#}");
        }
    }

    fn check(&self, schema: &Value, value: &Value) -> Result<(), String> {
        let schema = match schema {
            Value::Bool(true) => return Ok(()),
            Value::Object(schema) => schema,
            other => return Err(format!("no value fits {other}")),
        };
        schema.iter().try_for_each(|(keyword, rule)| {
            self.keyword(schema, keyword, rule, value)
                .map_err(|reason| format!("{reason}; {keyword} of {value}"))
        })
    }

    fn keyword(
        &self,
        schema: &Map<String, Value>,
        keyword: &str,
        rule: &Value,
        value: &Value,
    ) -> Result<(), String> {
        let fits = |schema: &Value| self.check(schema, value).is_ok();
        let count = || rule.as_array().unwrap().iter().filter(|schema| fits(schema)).count();
        let number = |limit: fn(f64, f64) -> bool| {
            value.as_f64().is_none_or(|value| limit(value, rule.as_f64().unwrap()))
        };
        let holds = match keyword {
            "$ref" => {
                let path = rule.as_str().unwrap().strip_prefix('#').unwrap();
                return self.check(self.document.pointer(path).unwrap(), value);
            }
            "type" => match rule {
                Value::Array(names) => names.iter().any(|name| has_type(name, value)),
                name => has_type(name, value),
            },
            "const" => rule == value,
            "enum" => rule.as_array().unwrap().contains(value),
            "anyOf" => count() > 0,
            "oneOf" => count() == 1,
            "allOf" => count() == rule.as_array().unwrap().len(),
            "minimum" => number(|value, least| value >= least),
            "maximum" => number(|value, most| value <= most),
            "required" => {
                let mut names = rule.as_array().unwrap().iter().map(|name| name.as_str().unwrap());
                value.as_object().is_none_or(|fields| names.all(|name| fields.contains_key(name)))
            }
            "properties" => {
                let Some(fields) = value.as_object() else { return Ok(()) };
                return rule.as_object().unwrap().iter().try_for_each(|(name, schema)| {
                    fields.get(name).map_or(Ok(()), |field| self.check(schema, field))
                });
            }
            "additionalProperties" | "patternProperties" if rule.is_object() => {
                let schema = match keyword {
                    "patternProperties" => rule.as_object().unwrap().values().next().unwrap(),
                    _ => rule,
                };
                let Some(fields) = value.as_object() else { return Ok(()) };
                return fields.values().try_for_each(|field| self.check(schema, field));
            }
            "propertyNames" => {
                let Some(fields) = value.as_object() else { return Ok(()) };
                return fields.keys().try_for_each(|name| self.check(rule, &name.as_str().into()));
            }
            "additionalProperties" if *rule == true => true,
            "additionalProperties" => value.as_object().is_none_or(|fields| {
                let known =
                    |name| schema.get("properties").is_some_and(|all| all.get(name).is_some());
                schema.contains_key("patternProperties") || fields.keys().all(known)
            }),
            "items" => {
                let Some(items) = value.as_array() else { return Ok(()) };
                return items.iter().try_for_each(|item| self.check(rule, item));
            }
            "prefixItems" => {
                let Some(items) = value.as_array() else { return Ok(()) };
                let mut pairs = rule.as_array().unwrap().iter().zip(items);
                return pairs.try_for_each(|(schema, item)| self.check(schema, item));
            }
            "minItems" => {
                value.as_array().is_none_or(|items| items.len() as f64 >= rule.as_f64().unwrap())
            }
            "maxItems" => {
                value.as_array().is_none_or(|items| items.len() as f64 <= rule.as_f64().unwrap())
            }
            "uniqueItems" => value.as_array().is_none_or(|items| {
                items.iter().enumerate().all(|(at, item)| !items[..at].contains(item))
            }),
            "pattern" => {
                value.as_str().is_none_or(|text| fits_pattern(rule.as_str().unwrap(), text))
            }
            note if NOTES.contains(&note) => true,
            other => panic!("the test does not know the keyword {other}"),
        };
        if holds { Ok(()) } else { Err(format!("it breaks {rule}")) }
    }
}

fn has_type(name: &Value, value: &Value) -> bool {
    match name.as_str().unwrap() {
        "null" => value.is_null(),
        "boolean" => value.is_boolean(),
        "integer" => value.is_i64() || value.is_u64(),
        "number" => value.is_number(),
        "string" => value.is_string(),
        "array" => value.is_array(),
        "object" => value.is_object(),
        other => panic!("there is no type {other}"),
    }
}

/// Compares the plain start of a pattern.
fn fits_pattern(pattern: &str, text: &str) -> bool {
    let plain = |c: &char| c.is_ascii_alphanumeric();
    let start: String = pattern.trim_start_matches('^').chars().take_while(plain).collect();
    text.starts_with(&start)
}
