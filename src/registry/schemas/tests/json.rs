//! JSON Schema's validation, form and check.

use serde_json::{Map, Value, json};

use super::{Json, assert_invalid, assert_verdicts, form, parse, parse_with, verdict};

const DRAFT_4: &str = "http://json-schema.org/draft-04/schema#";
const DRAFT_7: &str = "http://json-schema.org/draft-07/schema#";

fn of(type_name: &str) -> Value {
    json!({"type": type_name})
}

fn open(properties: Value) -> Value {
    json!({"type": "object", "properties": properties})
}

fn closed(properties: Value) -> Value {
    with(open(properties), "additionalProperties", json!(false))
}

fn with(mut schema: Value, key: &str, value: Value) -> Value {
    schema[key] = value;
    schema
}

/// A schema of the definitions `0` to `count`, which begins with the last.
fn definitions(count: usize, first: Value, next: impl Fn(Value) -> Value) -> Value {
    let link = |index| json!({"$ref": format!("#/$defs/{index}")});
    let later = (1..=count).map(|index| (index.to_string(), next(link(index - 1))));
    with(link(count), "$defs", Map::from_iter(later.chain([("0".to_owned(), first)])).into())
}

/// Ids are derived from this form. Never change it.
#[test]
fn the_form_is_fixed() {
    let text = r#"{"title": "\u00fc\/\"\\\t", "enum": [1.0, -0.0, 1E2, 12.50, 0.001, 1e20, 1e21, -15e-30,
        18446744073709551617, null, true], "Z": {"b": [], "a": 1, "a": {}}}"#;
    let expected = concat!(
        r#"{"Z":{"a":{},"b":[]},"enum":[1,0,100,12.5,0.001,100000000000000000000,1e21,-15e-30,"#,
        r#"18446744073709551617,null,true],"title":"ü/\"\\\u0009"}"#
    );
    assert_eq!(form(Json, text), expected);
}

#[test]
fn an_invalid_schema_names_its_fault() {
    let long_chain = definitions(200, json!({}), |link| link);
    assert_invalid(
        Json,
        &[
            (json!("string"), "in `#`, a schema has to be an object or a boolean"),
            (
                open(json!({"id": of("int")})),
                "in `#/properties/id`, `type` has to be null, boolean",
            ),
            (json!({"required": true}), "`required` has to be an array of strings"),
            (json!({"anyOf": []}), "at least one schema"),
            (json!({"$defs": {"a": {"maxLength": -1}}}), "in `#/$defs/a`, `maxLength` has to be"),
            (json!({"$ref": "#/$defs/a"}), "the `$ref` `#/$defs/a` leads nowhere"),
            (json!({"$ref": "#a"}), "leads nowhere"),
            (json!({"$ref": "other.json"}), "`other.json` isn't fetched: register it"),
            (json!({"$ref": "#"}), "leads back here"),
            (json!({"anyOf": [of("null"), {"not": {"$ref": "#"}}]}), "leads back here"),
            (long_chain, "more than 127 levels"),
            (json!({"$id": "a".repeat(2000)}), "longer than 1024 bytes"),
        ],
    );
}

#[test]
fn values_and_bounds_may_only_widen() {
    let integer = |key, limit: Value| with(of("integer"), key, limit);
    let old_style =
        json!({"$schema": DRAFT_4, "type": "number", "minimum": 0, "exclusiveMinimum": true});
    assert_verdicts(
        Json,
        &[
            (json!({"type": ["number", "null"]}), of("integer"), ""),
            (
                of("integer"),
                of("number"),
                "at `#`, the reader's `type` rejects a number with a fraction",
            ),
            (of("integer"), json!({"enum": [1, 2.0]}), ""),
            (json!({"enum": [true, false, 1]}), of("boolean"), ""),
            (
                json!({"enum": ["a"]}),
                json!({"enum": ["a", "b"]}),
                r#"`enum` rejects the value "b""#,
            ),
            (json!({"const": "a"}), of("string"), "`const` rejects a string"),
            (json!({"maxLength": 1}), json!({"const": "ü"}), ""),
            (json!({"minLength": 0, "minimum": 5}), of("string"), ""),
            (json!({"maxLength": 5}), json!({"maxLength": 6}), "`maxLength` of 5 rejects a string"),
            (json!({"minimum": 1}), integer("exclusiveMinimum", json!(0)), ""),
            (json!({"minimum": 1}), json!({"exclusiveMinimum": 0}), "`minimum` of 1"),
            (json!({"exclusiveMaximum": 1}), json!({"maximum": 1}), "`exclusiveMaximum` of 1"),
            (
                integer("maximum", json!(i64::MAX)),
                integer("maximum", json!(1_u64 << 63)),
                "`maximum`",
            ),
            (json!({"exclusiveMinimum": 0}), old_style.clone(), ""),
            (old_style, with(of("number"), "minimum", json!(0)), "`exclusiveMinimum` of 0"),
        ],
    );
}

#[test]
fn a_property_can_be_added_only_to_a_closed_object() {
    let one = json!({"a": of("integer")});
    let two = json!({"a": of("integer"), "b": of("string")});
    let map_of = |name| with(of("object"), "additionalProperties", of(name));
    assert_verdicts(
        Json,
        &[
            (closed(two.clone()), closed(one.clone()), ""),
            (open(two.clone()), closed(one.clone()), ""),
            (open(one.clone()), open(two.clone()), ""),
            (
                open(two.clone()),
                open(one.clone()),
                "at `#/properties/b`, the writer allows any value",
            ),
            (
                closed(one.clone()),
                closed(two.clone()),
                r#"the writer allows the property "b", and the reader"#,
            ),
            (closed(one.clone()), open(one.clone()), "properties that it doesn't list"),
            (
                with(closed(one.clone()), "required", json!(["a"])),
                closed(one.clone()),
                r#"requires the property "a""#,
            ),
            (map_of("number"), closed(one.clone()), ""),
            (map_of("number"), closed(two), "at `#/additionalProperties`"),
            (open(one), map_of("integer"), ""),
        ],
    );
}

#[test]
fn tuples_of_all_drafts_are_compared_by_position() {
    let old = json!({"$schema": DRAFT_7, "items": [of("integer"), of("string")], "additionalItems": false});
    let new = json!({"prefixItems": [of("number"), of("string")], "items": false});
    let short = json!({"prefixItems": [of("integer")], "maxItems": 1});
    assert_verdicts(
        Json,
        &[
            (new.clone(), old.clone(), ""),
            (old.clone(), new.clone(), "at `#/items/0`"),
            (json!({"items": {"type": ["integer", "string"]}}), old, ""),
            (json!({"items": of("integer")}), short, ""),
            (json!({"prefixItems": [true], "items": false}), new.clone(), "an item at index 1"),
            // Draft 7 doesn't know this keyword.
            (
                json!({"prefixItems": [of("number")]}),
                json!({"$schema": DRAFT_7, "prefixItems": [of("number")]}),
                "any value",
            ),
        ],
    );
}

#[test]
fn each_case_has_to_fit_one_branch_of_a_union() {
    let pet = |kind, age| {
        with(
            open(json!({"age": of(age), "kind": {"const": kind}})),
            "required",
            json!(["age", "kind"]),
        )
    };
    let pets = |age| json!({"oneOf": [pet("cat", age), pet("dog", "integer")]});
    let list = |items| json!({"type": "array", "items": of(items)});
    let overlapping = |id| {
        with(
            open(json!({"id": of(id)})),
            "oneOf",
            json!([{"required": ["a"]}, {"required": ["b"]}]),
        )
    };
    assert_verdicts(
        Json,
        &[
            (
                json!({"oneOf": [of("null"), of("number")]}),
                json!({"type": ["integer", "null"]}),
                "",
            ),
            (json!({"anyOf": [{"const": 1}, {"const": 2}]}), json!({"enum": [1, 2]}), ""),
            (
                json!({"anyOf": [of("null"), of("string")]}),
                of("integer"),
                "`anyOf` rejects an integer",
            ),
            (pets("number"), pets("integer"), ""),
            (pets("integer"), pets("number"), "at `#/oneOf/0/properties/age`"),
            (pets("integer"), pet("cow", "integer"), "`oneOf` rejects an object"),
            (json!({"anyOf": [list("string"), list("number")]}), list("integer"), ""),
            (
                json!({"anyOf": [list("string"), list("integer")]}),
                list("number"),
                "no single branch",
            ),
            (json!({"oneOf": [of("number"), of("integer")]}), of("integer"), "several branches"),
            (overlapping("number"), overlapping("integer"), ""),
            (
                json!({"minimum": 0, "maximum": 9}),
                json!({"allOf": [{"minimum": 1}, {"maximum": 8}]}),
                "",
            ),
            (of("string"), json!({"anyOf": [{"not": {}}, of("string")]}), ""),
        ],
    );
}

#[test]
fn a_failed_attempt_proves_nothing() {
    let items = json!({"items": {"$ref": "#/$defs/text"}});
    let reader = json!({"$defs": {"text": of("string"), "list": items},
        "anyOf": [{"$ref": "#/$defs/list"}, {"$ref": "#/$defs/list", "minItems": 0}]});
    assert_verdicts(
        Json,
        &[(reader, json!({"type": "array", "items": of("null")}), "no single branch")],
    );
}

#[test]
fn a_keyword_that_is_not_understood_may_stay_or_go() {
    let user = |id, pattern| open(json!({"id": of(id), "name": {"pattern": pattern}}));
    let negated = |name| json!({"not": {"$ref": "#/$defs/a"}, "$defs": {"a": of(name)}});
    let condition = |name| json!({"if": of(name), "then": {"minimum": 0}});
    let extensible =
        |properties| with(closed(properties), "patternProperties", json!({"^x": of("string")}));
    let strict = |properties| with(open(properties), "unevaluatedProperties", json!(false));
    assert_verdicts(
        Json,
        &[
            (user("number", "^a"), user("integer", "^a"), ""),
            (
                user("number", "^b"),
                user("number", "^a"),
                "at `#/properties/name`, the reader's `pattern` is new or has changed, so the check can't decide",
            ),
            (json!({"uniqueItems": false}), json!({"format": "date"}), ""),
            (json!({"format": "date"}), of("string"), "level to NONE"),
            (
                json!({"title": "A", "default": 1, "connect.index": 1}),
                json!({"connect.index": 0}),
                "",
            ),
            (negated("null"), negated("string"), "`not` is new or has changed"),
            (condition("number"), condition("integer"), "`if` is new or has changed"),
            (extensible(json!({"a": of("number")})), extensible(json!({"a": of("integer")})), ""),
            (extensible(json!({"xa": of("null")})), extensible(json!({})), "can't decide"),
            (closed(json!({})), extensible(json!({})), "properties that it doesn't list"),
            (
                strict(json!({})),
                strict(json!({"a": {}})),
                "`unevaluatedProperties` is new or has changed",
            ),
            (json!({"$dynamicRef": "#a"}), json!({"$dynamicRef": "#a"}), "can't decide"),
            (json!({"$ref": DRAFT_7}), json!({"$ref": DRAFT_7, "type": "object"}), ""),
        ],
    );
}

#[test]
fn a_ref_hides_its_neighbors_only_in_old_drafts() {
    let short =
        json!({"$ref": "#/definitions/a", "maxLength": 3, "definitions": {"a": of("string")}});
    assert_verdicts(
        Json,
        &[
            (json!({"maxLength": 3}), short.clone(), ""),
            (json!({"maxLength": 3}), with(short, "$schema", json!(DRAFT_7)), "`maxLength`"),
        ],
    );
}

#[test]
fn a_ref_finds_its_target_by_pointer_anchor_name_or_id() {
    let common = |name| {
        json!({"$id": "http://example.com/common/types.json",
        "components": {"a/b c": of(name)}, "$defs": {"id": {"$anchor": "id", "type": name}}})
    };
    for target in [
        "types#/components/a~1b%20c",
        "types#id",
        "../common/types.json#/$defs/id",
        "/common/types.json#id",
    ] {
        let text = json!({"$id": "http://example.com/shop/order.json", "items": {"$ref": target}});
        let schema =
            |name| parse_with(Json, &text.to_string(), &[("types", common(name))]).unwrap();
        assert_eq!(verdict(&schema("number"), &schema("integer")), "");
        assert!(verdict(&schema("integer"), &schema("number")).starts_with("at `types#/"));
    }
}

#[test]
fn recursive_schemas_and_long_chains_are_compared_once() {
    let chain = |name| {
        let first = closed(json!({"id": of(name), "root": {"$ref": "#"}}));
        let next = |link| closed(json!({"a": link, "b": {"anyOf": [link, of("null")]}}));
        parse(Json, &definitions(1000, first, next))
    };
    let narrow = chain("integer");
    let wide = chain("number");
    assert_eq!(verdict(&wide, &narrow), "");
    assert!(verdict(&narrow, &wide).starts_with("at `#/$defs/0/properties/id`"));
}

#[test]
fn a_check_that_is_too_deep_or_too_long_rejects() {
    let nested = |name| {
        definitions(1000, of(name), |link| json!({"anyOf": [{"items": link}, {"items": link}]}))
    };
    let chain = definitions(150, of("number"), |link| link);
    let chain = json!({"items": {"$ref": chain["$ref"]}, "$defs": chain["$defs"]});
    let choices = json!({"allOf": vec![json!({"anyOf": [{"minimum": 0}, {"minimum": 1}]}); 200]});
    assert_verdicts(
        Json,
        &[
            (nested("number"), nested("integer"), "can't decide"),
            (chain, json!({"items": of("integer")}), "more than 127 levels deep"),
            (json!({"minimum": 0}), choices, "more than 5000000 steps"),
        ],
    );
}
