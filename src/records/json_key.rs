//! Finds keys that are JSON by what they say, since nobody types the schema that Kafka Connect writes into each.

use serde_json::Value;

/// A longer key has to match byte for byte, which bounds the memory for parsing it.
const MAX_KEY_BYTES: usize = 64 << 10;

/// What was typed for a key.
#[derive(Clone, Debug)]
pub(crate) struct JsonKey {
    text: String,
    /// The text as JSON, if it is that, or members without their braces.
    json: Option<Value>,
}

impl JsonKey {
    /// `None` if the bytes aren't text.
    pub(crate) fn new(typed: &[u8]) -> Option<JsonKey> {
        let text = str::from_utf8(typed).ok().filter(|text| text.len() <= MAX_KEY_BYTES)?;
        let members = || serde_json::from_str(&format!("{{{}}}", text.trim_end_matches(','))).ok();
        let json = serde_json::from_str(text).ok().or_else(members);
        Some(JsonKey { text: text.to_owned(), json })
    }

    /// Whether a key is an object or a list that equals the typed text, has its members, or has it as the value of a
    /// member. Of Kafka Connect's envelope, the payload counts.
    pub(crate) fn matches(&self, key: &[u8]) -> bool {
        if key.len() > MAX_KEY_BYTES || !matches!(key.first(), Some(b'{' | b'[')) {
            return false;
        }
        let Ok(whole) = serde_json::from_slice::<Value>(key) else { return false };
        let key = payload(&whole).unwrap_or(&whole);
        if self.equals(&whole) || self.equals(key) {
            return true;
        }

        let Some(members) = key.as_object() else { return false };
        let wanted = self.json.as_ref().and_then(Value::as_object).filter(|it| !it.is_empty());
        members.values().any(|value| self.equals(value))
            || wanted
                .is_some_and(|it| it.iter().all(|(name, value)| members.get(name) == Some(value)))
    }

    /// A string is also found without its quotes.
    fn equals(&self, value: &Value) -> bool {
        self.json.as_ref() == Some(value) || value.as_str() == Some(self.text.as_str())
    }
}

fn payload(key: &Value) -> Option<&Value> {
    key.as_object().filter(|it| it.len() == 2 && it.contains_key("schema"))?.get("payload")
}
