//! The template of `--format`, such as `{topic}: {body}`.

use std::borrow::Cow;
use std::cell::LazyCell;

use cairnlog::RecordView;

use crate::message_json::MessageJson;

/// The names that a template can have beside `body`: those of `--json`.
const NAMES: [&str; 13] = [
    "physical_offset",
    "topic",
    "queue_id",
    "queue_offset",
    "tags",
    "keys",
    "properties",
    "flag",
    "sys_flag",
    "born_timestamp",
    "born_host",
    "store_timestamp",
    "reconsume_times",
];

/// The parts of a template.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Template(Vec<Part>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Part {
    Text(String),
    Body,
    Field(&'static str),
    Property(String),
}

/// Reads a template. `\t` and `\n` are a tab and a new line.
pub(crate) fn parse_template(text: &str) -> Result<Template, String> {
    let text = text.replace("\\t", "\t").replace("\\n", "\n");
    let mut parts = Vec::new();
    let mut rest = &*text;
    while let Some((before, behind)) = rest.split_once('{') {
        parts.push(Part::Text(before.to_owned()));
        let (name, after) = behind.split_once('}').ok_or("a { has no }")?;
        parts.push(match (name, name.strip_prefix("properties.")) {
            ("body", _) => Part::Body,
            (_, Some(property)) => Part::Property(property.to_owned()),
            _ => Part::Field(NAMES.into_iter().find(|known| *known == name).ok_or_else(|| {
                format!("there is no field {name:?}; there are body, {}", NAMES.join(", "))
            })?),
        });
        rest = after;
    }
    parts.push(Part::Text(rest.to_owned()));
    Ok(Template(parts))
}

impl Template {
    pub(crate) fn has_body(&self) -> bool {
        self.0.contains(&Part::Body)
    }

    /// Appends the line for a record. A field that the record does not have is empty. `show` gets
    /// each field, but not the text of the template, which can have colours.
    pub(crate) fn push_line(
        &self,
        line: &mut Vec<u8>,
        record: &RecordView<'_>,
        body: &[u8],
        show: impl Fn(&[u8]) -> Cow<'_, [u8]>,
    ) {
        let message = LazyCell::new(|| MessageJson::appended(record, &[]));
        for part in &self.0 {
            let start = line.len();
            match part {
                Part::Text(text) => {
                    line.extend_from_slice(text.as_bytes());
                    continue;
                }
                Part::Body => line.extend_from_slice(body),
                Part::Field(wanted) => message.for_each_field(
                    #[inline(always)]
                    |name, field| {
                        if name == *wanted {
                            field.push_text(line);
                        }
                    },
                ),
                Part::Property(name) => {
                    line.extend_from_slice(record.property(name).unwrap_or_default().as_bytes());
                }
            }
            if let Cow::Owned(shown) = show(&line[start..]) {
                line.splice(start.., shown);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_template_has_known_fields() {
        let parts = parse_template("{topic}\\t{properties.colour}: {body}").unwrap().0;
        let text = |text: &str| Part::Text(text.to_owned());
        let colour = Part::Property("colour".to_owned());
        let expected =
            [text(""), Part::Field("topic"), text("\t"), colour, text(": "), Part::Body, text("")];
        assert_eq!(parts, expected);
        assert!(parse_template("{topics}").unwrap_err().contains("no field \"topics\""));
        assert!(parse_template("{topic").is_err());
    }
}
