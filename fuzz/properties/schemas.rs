//! The registry's schemas: any text is either rejected with a short cause, or has a form and reads its own records.

use crate::registry::schemas::{Schema, SchemaType, Steps, Text};

const MAX_MESSAGE_BYTES: usize = 2000;

/// Splits `bytes` at each 0xFF into two schemas and their references `a` and `b`, and tries them as each type. Returns
/// whether both schemas were valid.
///
/// # Panics
/// The check failed.
pub(crate) fn schemas(bytes: &[u8]) -> bool {
    let texts = Vec::from_iter(bytes.split(|byte| *byte == 0xFF).map(String::from_utf8_lossy));
    let named = ["a", "b"].into_iter().zip(texts.iter().skip(2));
    let references = Vec::from_iter(named.map(|(name, text)| Text { name, text }));
    let mut are_valid = false;
    for schema_type in SchemaType::ALL {
        let parsed = texts.iter().take(2).filter_map(|text| parse(schema_type, text, &references));
        if let [first, second] = &Vec::from_iter(parsed)[..] {
            are_valid = true;
            let verdicts = [verdict(first, second), verdict(second, first)];
            assert!(verdicts.iter().flatten().all(|message| message.len() < MAX_MESSAGE_BYTES));
        }
    }
    are_valid
}

fn parse(schema_type: SchemaType, text: &str, references: &[Text<'_>]) -> Option<Schema> {
    let schema = Schema::parse(schema_type, text, references)
        .inspect_err(|error| assert!(error.to_string().len() < MAX_MESSAGE_BYTES))
        .ok()?;

    // Each schema has a second spelling, which has to be valid and mean the same.
    let form = schema.form();
    let spelling = match &schema {
        Schema::Protobuf(schema) => {
            _ = schema.serialized();
            schema.as_text().to_owned()
        }
        _ => String::from_utf8(form.clone()).expect("a form of JSON"),
    };
    let twin = Schema::parse(schema_type, &spelling, references).expect("a valid spelling");
    match (&schema, &twin) {
        (Schema::Protobuf(schema), Schema::Protobuf(twin)) => {
            assert_eq!(twin.messages_form(), schema.messages_form());
        }
        _ => assert_eq!(twin.form(), form),
    }
    if let Some(message) = verdict(&schema, &twin) {
        assert!(message.contains("can't decide"), "{message}");
    }
    Some(schema)
}

fn verdict(reader: &Schema, writer: &Schema) -> Option<String> {
    reader.check_reads(writer, &mut Steps::default()).err().map(|error| error.to_string())
}
