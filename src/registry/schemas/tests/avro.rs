//! Avro's validation, form and schema resolution.

use serde_json::{Value, json};

use super::{Avro, assert_invalid, assert_verdicts, form, parse, parse_with, verdict};

fn record(name: &str, fields: Value) -> Value {
    json!({"type": "record", "name": name, "fields": fields})
}

/// The record `R` with the field `f`.
fn holding(field_type: Value) -> Value {
    record("R", json!([{"name": "f", "type": field_type}]))
}

fn with(mut schema: Value, key: &str, value: Value) -> Value {
    schema[key] = value;
    schema
}

fn enumeration(symbols: Value) -> Value {
    json!({"type": "enum", "name": "E", "symbols": symbols})
}

/// Ids are derived from this form. Never change it.
#[test]
fn the_form_is_fixed() {
    let text = r#"/* License */ {"type": "record", "namespace": "shop", "name": "Order", "doc": "\u00fc\n",
        "aliases": ["shop.Old", "x.Older"], "fields": [
        {"name": "id", "type": {"type": "string"}, "order": "ignore"},
        {"name": "sum", "type": {"type": "bytes", "logicalType": "decimal", "scale": 2, "precision": 9}},
        {"name": "state", "type": {"type": "enum", "name": "shop.State", "symbols": ["B", "A"]}},
        {"name": "hash", "type": {"type": "fixed", "name": "Hash", "namespace": "", "size": 4}},
        {"name": "more", "type": ["double", "shop.Order", {"type": "State"}, "Hash"], "default": 1.50}]}"#;
    let expected = concat!(
        r#"{"aliases":["Old","x.Older"],"doc":"ü\u000a","fields":["#,
        r#"{"name":"id","order":"ignore","type":"string"},"#,
        r#"{"name":"sum","type":{"logicalType":"decimal","precision":9,"scale":2,"type":"bytes"}},"#,
        r#"{"name":"state","type":{"name":"State","symbols":["B","A"],"type":"enum"}},"#,
        r#"{"name":"hash","type":{"name":".Hash","size":4,"type":"fixed"}},"#,
        r#"{"default":1.5,"name":"more","type":["double","Order","State",".Hash"]}],"#,
        r#""name":"shop.Order","type":"record"}"#
    );
    assert_eq!(form(Avro, text), expected);
    assert_eq!(form(Avro, expected), expected);
}

#[test]
fn a_form_does_not_repeat_a_namespace() {
    let name = format!("{}.map", "n".repeat(1000));
    let fields =
        json!([{"name": "a", "type": "map"}, {"name": "b", "type": {"type": name, "x": 1}}]);
    let text = with(record(&name, fields), "aliases", json!(vec!["map"; 100])).to_string();
    assert_eq!(form(Avro, &text), text);
}

#[test]
fn an_invalid_schema_names_its_fault() {
    let twice = json!([{"name": "f", "type": "int"}, {"name": "f", "type": "int"}]);
    assert_invalid(
        Avro,
        &[
            (json!({"type": "nothing"}), "the type `nothing` is defined neither"),
            (json!(7), "`7` is no type"),
            (holding(json!("array")), "in the field `R.f`, `array` needs an object of its own"),
            (holding(json!({"type": "map"})), "has no `values`"),
            (holding(json!(["int", {"type": "int", "logicalType": "date"}])), "has `int` twice"),
            (holding(json!(["R", "R"])), "has record `R` twice"),
            (json!([["int"]]), "a union can't be a branch"),
            (holding(record("R", json!([]))), "`R` is defined twice"),
            (json!(["E", enumeration(json!([]))]), "the type `E` is defined neither"),
            (record("R", twice), "in the field `R.f`, the name is that of an earlier field"),
            (record("R", json!([{"name": "a-b", "type": "int"}])), "`a-b` is no valid name"),
            (record("1R", json!([])), "`1R` is no valid name"),
            (record("a.int", json!([])), "primitive"),
            (record(&"R".repeat(2000), json!([])), "longer than 1024 bytes"),
            (with(holding(json!("int")), "aliases", json!("S")), "`aliases` has to be an array"),
            (enumeration(json!(["A", "B", "A"])), r#"has the symbol "A" twice"#),
            (with(enumeration(json!(["A"])), "default", json!("B")), r#"lacks its default "B""#),
            (json!({"type": "fixed", "name": "F", "size": -1}), "`size` has to be"),
            // Only decoding minds this one.
            (json!({"type": "fixed", "name": "F", "size": 1e20}), "`size` has to be"),
        ],
    );
}

#[test]
fn schemas_that_real_producers_send_are_valid() {
    let debezium = json!({"type": "record", "name": "Value", "namespace": "db-1.shop.2024", "fields": [
        {"name": "größe", "type": [{"type": "int", "connect.default": 0}, "null"], "default": 0},
        {"name": "note", "type": {"type": "string", "avro.java.string": "String"}, "default": null},
        {"name": "count", "type": ["null", "int"], "default": 42, "aliases": ["old-count"]},
        {"name": "tags", "type": {"type": "map", "namespace": "x", "values": "Value"}}]});
    assert_verdicts(Avro, &[(debezium.clone(), debezium, "")]);
}

#[test]
fn types_resolve_as_the_specification_says() {
    let fixed = |size| json!({"type": "fixed", "name": "F", "size": size});
    let decimal = |precision, scale| {
        let bytes = json!({"type": "bytes", "logicalType": "decimal", "scale": scale});
        with(bytes, "precision", json!(precision))
    };
    let array = |items| json!({"type": "array", "items": items});
    let with_default = with(enumeration(json!(["A"])), "default", json!("A"));
    assert_verdicts(
        Avro,
        &[
            (json!("double"), json!(["int", "long", "float"]), ""),
            (json!("bytes"), json!("string"), ""),
            (
                holding(json!("int")),
                holding(json!("long")),
                "at `R.f`, the reader's `int` can't read the writer's `long`",
            ),
            (array("long"), array("int"), ""),
            (array("int"), array("long"), "can't read"),
            (json!(["null", "long"]), json!("int"), ""),
            (
                json!(["null", "long"]),
                json!(["int", "string"]),
                "no branch for the writer's `string`",
            ),
            (fixed(4), fixed(5), "at `F`, the reader has the size 4, and the writer 5"),
            (enumeration(json!(["B", "A"])), enumeration(json!(["A"])), ""),
            (
                enumeration(json!(["A"])),
                enumeration(json!(["A", "B"])),
                r#"lacks the writer's symbol "B""#,
            ),
            (with_default, enumeration(json!(["B"])), ""),
            (decimal(10, 2), decimal(9, 2), ""),
            (decimal(9, 2), decimal(10, 2), "decimal(9, 2) can't read"),
            (json!(["string", decimal(9, 3)]), decimal(9, 2), "decimal(9, 3) can't read"),
        ],
    );
}

#[test]
fn records_match_by_name_or_alias() {
    let empty = |name| record(name, json!([]));
    let aliased = |name, alias| with(empty(name), "aliases", json!([alias]));
    let both = record(
        "R",
        json!([{"name": "f", "type": "int"}, {"name": "g", "type": "int", "aliases": ["f"]}]),
    );
    let renamed = record("R", json!([{"name": "g", "type": "long", "aliases": ["f"]}]));
    assert_verdicts(
        Avro,
        &[
            (empty("a.R"), empty("b.R"), ""),
            (empty("a.S"), empty("a.R"), "can't read the writer's record `a.R` without an alias"),
            (aliased("a.S", "R"), empty("a.R"), ""),
            (aliased("a.S", "R"), empty("b.R"), "without an alias"),
            (aliased("a.S", "b.R"), empty("b.R"), ""),
            (renamed.clone(), holding(json!("int")), ""),
            (both, holding(json!("int")), "two fields have the name or alias `f`"),
            (holding(json!("long")), renamed, "the writer lacks this field"),
            // A reader takes the branch with the full name, whether or not another one would fit.
            (
                json!([with(holding(json!("int")), "name", json!("a.R")), empty("b.R")]),
                empty("b.R"),
                "",
            ),
            (
                json!([empty("a.R"), with(holding(json!("int")), "name", json!("b.R"))]),
                empty("b.R"),
                "at `b.R.f`",
            ),
        ],
    );
}

#[test]
fn a_new_field_needs_a_default_of_its_type() {
    let inner = record(
        "I",
        json!([{"name": "a", "type": "int"}, {"name": "b", "type": "int", "default": 0}]),
    );
    for (field_type, good, bad) in [
        (json!("string"), json!(""), json!(null)),
        (json!("int"), json!(-1), json!(1_u64 << 31)),
        (json!("double"), json!("NaN"), json!("none")),
        (json!(["null", "long"]), json!(42), json!(0.5)),
        (enumeration(json!(["A"])), json!("A"), json!("B")),
        (json!({"type": "map", "values": "boolean"}), json!({"k": true}), json!({"k": 1})),
        (json!({"type": "fixed", "name": "F", "size": 2}), json!("ÿa"), json!("")),
        (inner, json!({"a": 1}), json!({})),
        (json!({"type": "array", "items": "int"}), json!([1]), json!(["x"])),
    ] {
        let reader =
            |default| record("R", json!([{"name": "f", "type": field_type, "default": default}]));
        assert_verdicts(
            Avro,
            &[
                (reader(good), record("R", json!([])), ""),
                (reader(bad), record("R", json!([])), "doesn't have the field's type"),
                (holding(field_type.clone()), record("R", json!([])), "the reader has no default"),
            ],
        );
    }
}

#[test]
fn a_change_in_a_reference_counts() {
    let user = |id_type| {
        let id = with(holding(json!(id_type)), "name", json!("a.Id"));
        let customer = with(holding(json!("Id")), "name", json!("a.Customer"));
        parse_with(Avro, r#"["null", "a.Customer"]"#, &[("id", id), ("customer", customer)])
    };
    assert_eq!(verdict(&user("long").unwrap(), &user("int").unwrap()), "");
    assert!(verdict(&user("int").unwrap(), &user("long").unwrap()).starts_with("at `a.Id.f`"));
    assert!(
        user("nothing").unwrap_err().starts_with("in the reference `id`, in the field `a.Id.f`")
    );
}

#[test]
fn recursive_types_and_long_chains_are_compared_once() {
    // Each record uses the one before it twice, so there are 2^3000 paths to the first.
    let chain = |first_type| {
        let mut all = vec![record("T0", json!([{"name": "f", "type": ["T0", first_type]}]))];
        for index in 1..3000 {
            let field = |name| json!({"name": name, "type": format!("T{}", index - 1)});
            all.push(record(&format!("T{index}"), json!([field("a"), field("b")])));
        }
        parse_with(Avro, r#""T2999""#, &[("all", json!(all))]).unwrap()
    };
    let narrow = chain("int");
    let wide = chain("long");
    assert_eq!(verdict(&wide, &narrow), "");
    assert!(verdict(&narrow, &wide).starts_with("at `T0.f`"));
}

#[test]
fn the_deepest_schema_fits_the_stack() {
    let deepest = (0..127).fold(json!("int"), |items, _| json!({"type": "array", "items": items}));
    assert_eq!(verdict(&parse(Avro, &deepest), &parse(Avro, &deepest)), "");
}
