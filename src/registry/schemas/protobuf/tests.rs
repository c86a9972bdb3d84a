//! Which schemas are valid, the same or compatible, and that hostile ones are handled within bounds.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::FileDescriptorProto;

use super::*;

fn proto3(body: &str) -> String {
    format!("syntax = 'proto3'; package shop; {body}")
}

fn valid(text: &str) -> ProtobufSchema {
    ProtobufSchema::parse(text, &[]).unwrap()
}

fn compiled(text: &str) -> FileDescriptorProto {
    let bytes = STANDARD.decode(valid(text).serialized().unwrap()).unwrap();
    FileDescriptorProto::decode(&*bytes).unwrap()
}

fn in_base64(file: &FileDescriptorProto) -> String {
    STANDARD.encode(file.encode_to_vec())
}

#[track_caller]
fn assert_invalid(text: &str, words: &str) {
    let cause = ProtobufSchema::parse(text, &[]).unwrap_err().to_string();
    assert!(cause.contains(words), "{cause}");
}

/// `words` is empty if the two have to be compatible.
#[track_caller]
fn assert_verdict(writer: &ProtobufSchema, reader: &ProtobufSchema, words: &str) {
    let verdict = reader.check_reads(writer, &mut Steps::default());
    let reason = verdict.err().map(|it| it.to_string()).unwrap_or_default();
    let is_expected = reason.contains(words) && reason.is_empty() == words.is_empty();
    assert!(is_expected, "{} after {}: {reason:?}", reader.as_text(), writer.as_text());
}

#[test]
fn the_forms_never_change() {
    let text = "\u{feff}syntax='proto3'; // Orders.\nmessage M{.M m=1[(a.b)=\"x  y\"];/* */}";
    let form = br#"text syntax = 'proto3' ; message M { .M m = 1 [ ( a.b ) = "x  y" ] ; }"#;
    assert_eq!(valid(text).form(), form);
    let text = r#"message M{map<bool,M>m=0x1F[a=-1.5e-3,b="a\"b"'c',c={d:[+1]#}];}"#;
    let form = r#"map < bool , M > m = 0x1F [ a = - 1.5e - 3 , b = "a\"b" 'c' , c = { d : [ + 1 ] # } ] ;"#;
    assert_eq!(valid(text).form(), format!("text message M {{ {form} }}").as_bytes());

    // The file `f` has source information, and a field `a_b` with the JSON name `aB` and a custom option.
    let sent =
        b"\n\x01f\"\x19\n\x01M\x12\x14\n\x03a_b\x18\x01 \x01(\x05B\x03\x80\x44\x01R\x02aBJ\0";
    let form = b"descriptor \"\x15\n\x01M\x12\x10\n\x03a_b\x18\x01 \x01(\x05B\x03\x80\x44\x01";
    assert_eq!(valid(&STANDARD.encode(sent)).form(), form);
}

#[test]
fn a_chosen_json_name_is_part_of_the_form() {
    let form = |options: &str| {
        let text = proto3(&format!("message M {{ message N {{ int32 a_b = 1 {options}; }} }}"));
        valid(&in_base64(&compiled(&text))).form()
    };
    assert_eq!(form(""), form("[json_name = 'aB']"));
    assert_ne!(form(""), form("[json_name = 'a_b']"));
}

#[test]
fn a_reprinted_text_has_the_same_messages() {
    let form = |body: &str| valid(&proto3(body)).messages_form();
    let original =
        "message M { oneof x { E a = 1; int32 b = 2; } optional int32 c = 3; message N {}
        map<string, N> d = 4; } message O {} enum E { A = 0; }";
    let reprinted = "enum E { A = 0; } message M { option deprecated = true; oneof _c { int32 c = 3; }
        repeated DEntry d = 4; oneof x { int32 b = 2; .shop.E a = 1; }
        message DEntry { option map_entry = true; string key = 1; shop.M.N value = 2; } message N {} } message O {}";
    assert_eq!(form(original), form(reprinted));

    for (old, new) in [
        ("int32 b", "int64 b"),
        ("int32 b", "int32 renamed"),
        ("b = 2", "b = 9"),
        ("optional ", ""),
        ("int32 b = 2; }", "} oneof y { int32 b = 2; }"),
        ("N> d", "O> d"),
        ("A = 0", "B = 0"),
    ] {
        assert_ne!(form(original), form(&original.replace(old, new)), "{new}");
    }
    assert_ne!(form("message A {} message B {}"), form("message B {} message A {}"));
}

#[test]
fn a_descriptor_is_printed_as_the_text_that_it_was_compiled_from() {
    let text = r#"syntax = "proto2";
package shop;
import public "google/protobuf/duration.proto";
option java_package = "a.b";
option optimize_for = CODE_SIZE;

message M {
  required string a = 1 [default = "ü\"\n'", json_name = "A"];
  message First {
  }
  message Second {
  }
  map<string, .google.protobuf.Duration> by_name = 2;
  oneof one {
    bytes b = 3 [default = "\000"];
    group G = 4 {
      repeated int32 c = 1 [packed = true];
    }
  }
  optional .shop.E e = 5 [deprecated = true, default = B];
  extensions 100 to max;
  reserved 6;
  reserved 8 to 9;
  reserved "old";
}

message Last {
}

extend .shop.M {
  repeated group Added = 100 {
  }
}

enum E {
  option allow_alias = true;
  A = -1;
  B = -1;
  reserved 5 to 6;
}

service S {
  rpc Get(.shop.M) returns (stream .shop.Last);
}
"#;
    let descriptor = valid(text).serialized().unwrap();
    assert!(ProtobufSchema::is_descriptor(&descriptor) && !ProtobufSchema::is_descriptor(text));
    assert_eq!(valid(&descriptor).as_text(), text);
    assert_eq!(valid(&descriptor).serialized().unwrap(), descriptor);
}

#[test]
fn a_message_after_a_map_or_a_group_keeps_its_index_in_the_text() {
    let text = "message M { map<bool, M> a = 1; optional group G = 2 {} message AEntry_IndexPlaceholder {
        optional bool b = 1; } map<bool, M> c = 3; extensions 9; } extend M { optional group X = 9 {} } message N {}";
    let printed = r#"syntax = "proto2";

message M {
  message AEntry_IndexPlaceholder_ {}
  message G_IndexPlaceholder {}
  message AEntry_IndexPlaceholder {
    optional bool b = 1;
  }
  map<bool, .M> a = 1;
  optional group G = 2 {
  }
  map<bool, .M> c = 3;
  extensions 9;
}
message X_IndexPlaceholder {}

message N {
}

extend .M {
  optional group X = 9 {
  }
}
"#;
    let descriptor = valid(text).serialized().unwrap();
    let sent = valid(&descriptor);
    assert_eq!(sent.as_text(), printed);
    assert!(ProtobufSchema::needs_placeholders(&descriptor));
    assert_ne!(valid(text).indexes_form(), sent.indexes_form());

    let compiled_again = valid(printed).serialized().unwrap();
    assert!(!ProtobufSchema::needs_placeholders(&compiled_again));
    for twin in [valid(printed), valid(&compiled_again)] {
        assert_eq!(twin.messages_form(), valid(text).messages_form());
        assert_eq!(twin.indexes_form(), sent.indexes_form());
        assert_verdict(&twin, &valid(text), "");
    }
}

#[test]
fn each_file_of_protobuf_itself_is_printed_and_compiled_again() {
    let pool = DescriptorPool::global();
    assert!(pool.files().len() >= 12);
    for file in pool.file_descriptor_protos() {
        let sent = valid(&in_base64(file));
        let again = valid(&valid(sent.as_text()).serialized().unwrap());
        assert!(again.messages_form() == sent.messages_form(), "{}", file.name());
    }
}

#[test]
fn a_text_is_compiled_without_the_options_and_imports_that_are_unknown() {
    let file = compiled(&proto3(
        "import 'rules.proto'; import public 'google/type/date.proto';
         message M { google.type.Date day = 1 [(rules).min = 1, deprecated = true]; }",
    ));
    assert_eq!(file.dependency, ["google/type/date.proto"]);
    assert_eq!(file.public_dependency, [0]);
    let field = &file.message_type[0].field[0];
    assert_eq!(field.type_name(), ".google.type.Date");
    assert_eq!(field.options.as_ref().unwrap().encode_to_vec(), b"\x18\x01");

    // The parser rejects a list, so all options are dropped.
    let file =
        compiled(&proto3("enum E { option (a) = [1]; option allow_alias = true; A = 0; B = 0; }"));
    assert!(file.enum_type[0].options.as_ref().unwrap().allow_alias());
}

#[test]
fn the_tags_of_a_field_are_never_dropped() {
    let serialized = |options: &str| {
        valid(&proto3(&format!("message M {{ string s = 1 [{options}]; }}"))).serialized()
    };
    let both = "(confluent.field_meta).tags = 'A', (.confluent.field_meta) = { tags: ['B'] }";
    let bytes = STANDARD.decode(serialized(both).unwrap()).unwrap();
    assert!(bytes.windows(9).any(|it| it == b"\x82\x44\x06\x1A\x01A\x1A\x01B"));
    assert!(serialized("(confluent.field_meta) = { tags: 'A', unknown: 1 }").is_err());
    assert!(serialized("(confluent.field_meta).tags = 'A', (list) = [1]").is_err());
    assert!(serialized("(confluent.field_meta).doc = 'No tags: none.', (list) = [1]").is_ok());
}

#[test]
fn invalid_texts_are_rejected_with_the_cause() {
    for (body, words) in [
        ("message M { int32 a = 1 }", "schema:1:"),
        ("message M { N a = 1; }", "`N` isn't defined"),
        ("import 'n.proto'; message M { N a = 1; }", "n.proto is missing"),
        ("message M { int32 a = 1; int32 b = 1; }", "two fields with the number 1"),
        ("message M { reserved 1 to 3; int32 a = 3; }", "shop.M.a has the reserved number 3"),
        ("message M { int32 a = 19000; }", "reserved number"),
        ("message M { int32 a = 1; } extend M { int32 b = 1; }", "[shop.b] has the number of a"),
        ("enum E {}", "has no values"),
        ("enum E { A = 1; }", "begin with 0"),
        ("enum E { A = 0; } enum F { A = 0; }", "shop.A is defined twice"),
        ("message M { option deprecated = true int32 a = 1; }", "line 1 has an unexpected `int32`"),
        ("message M { reserved 5 int32 a = 1; }", "unexpected `int32`"),
        ("option java_package = 'a' import 'b.proto';", "unexpected `import`"),
        ("message M { int32 a = 1 [any words]; }", "unexpected `words`"),
        ("option (a) = { [ }; message X {} option (b) = { ] };", "unexpected `}`"),
        ("enum E { A = 0; } service S { rpc Get(E) returns (E); }", "used as a message"),
    ] {
        assert_invalid(&proto3(body), words);
    }
    assert_invalid("edition = '2023';", "editions");
    for nothing in ["", " // Nothing.", "////", "eAE="] {
        assert_invalid(nothing, "declares nothing");
    }
}

#[test]
fn a_descriptor_that_no_text_compiles_to_is_rejected() {
    let changed = |change: fn(&mut prost_reflect::prost_types::FieldDescriptorProto)| {
        let mut file = compiled(&proto3("message M { int32 a = 1; }"));
        change(&mut file.message_type[0].field[0]);
        in_base64(&file)
    };
    assert_invalid(&changed(|it| it.number = Some(0)), "the text of its descriptor");
    assert_invalid(&changed(|it| it.oneof_index = Some(-1)), "the text of its descriptor");
    assert_invalid(&changed(|it| it.name = Some("b = 2; int32 a".into())), "no .proto file");
}

#[test]
fn fields_are_compared_by_their_numbers() {
    let schema = |fields: &str| {
        valid(&proto3(&format!("message M {{ {fields} }} message N {{}} enum E {{ A = 0; }}")))
    };
    let two = "oneof x { int32 a = 1; int32 b = 2; }";
    for (writer, reader, words) in [
        ("int32 a = 1; bool b = 2;", "int64 renamed = 1; string c = 3;", ""),
        ("E a = 1; string b = 2; sint32 c = 3;", "uint64 a = 1; bytes b = 2; sint64 c = 3;", ""),
        ("int32 a = 1;", "string a = 1;", "at `shop.M.a = 1`, the reader has the type `string`"),
        ("int32 a = 1;", "sint32 a = 1;", "`sint32`"),
        ("fixed32 a = 1;", "float a = 1;", "`float`"),
        ("fixed32 a = 1;", "fixed64 a = 1;", "`fixed64`"),
        ("M a = 1;", "M b = 1;", ""),
        ("M a = 1;", "N a = 1;", "`shop.N`"),
        ("N a = 1;", "bytes a = 1;", "`bytes`"),
        ("int32 a = 1;", "repeated int32 a = 1;", ""),
        ("repeated int32 a = 1;", "int32 a = 1;", "at most one value"),
        ("map<int32, N> a = 1; map<bool, N> b = 2;", "map<int64, N> renamed = 1;", ""),
        ("map<int32, N> a = 1;", "map<int32, M> a = 1;", "AEntry.value"),
        ("repeated N a = 1;", "map<int32, N> a = 1;", "a map"),
        ("optional int32 a = 1; int32 b = 2;", "int32 a = 1; optional int32 b = 2;", ""),
        ("int32 a = 1;", two, ""),
        (two, "oneof y { int32 c = 3; int32 b = 2; int32 a = 1; }", ""),
        (two, "", ""),
        ("int32 a = 1; int32 b = 2;", two, "only the reader has it in a `oneof` with `a`"),
        (two, "oneof x { int32 a = 1; } int32 b = 2;", "only the writer"),
        (two, "oneof x { int32 a = 1; } oneof y { int32 b = 2; }", "only the writer"),
        (two, "oneof x { int32 b = 2; }", "`shop.M.a = 1`, the reader lacks"),
        (two, "oneof x { int32 a = 1; }", "`shop.M.b = 2`, the reader lacks"),
    ] {
        assert_verdict(&schema(writer), &schema(reader), words);
    }
}

#[test]
fn packages_messages_and_required_fields_have_to_stay() {
    let required = "message M { required int32 a = 1; }";
    let optional = "message M { optional int32 a = 1; }";
    let extended =
        |kind| format!("message M {{ extensions 1; }} extend M {{ optional {kind} a = 1; }}");
    for (writer, reader, words) in [
        ("package a;", "package b;", "the package `b`"),
        ("message M {}", "message N {} message M {}", ""),
        ("message M { message N {} }", "message M {}", "at `M.N`, the reader lacks"),
        ("message M {}", required, "the reader requires"),
        (optional, required, "the reader requires"),
        (required, "message M {}", "the writer requires"),
        (required, optional, ""),
        (
            "message M { optional group G = 1 {} }",
            "message M { optional G g = 1; message G {} }",
            "group",
        ),
        (&extended("int32"), &extended("int64"), ""),
        (&extended("int32"), &extended("string"), "`string`"),
        (optional, &extended("string"), "`string`"),
    ] {
        assert_verdict(&valid(writer), &valid(reader), words);
    }
}

#[test]
fn the_imported_messages_that_a_schema_uses_are_compared() {
    let schema = |body: &str, money: &str| {
        let references = [Text { name: "money.proto", text: &proto3(money) }];
        ProtobufSchema::parse(&proto3(body), &references).unwrap()
    };
    let old = "message Money { int32 cents = 1; } message Unused {}";
    for body in ["import 'money.proto'; message M { Money m = 1; }", "import public 'money.proto';"]
    {
        let new = "message Money { string cents = 1; } message Unused {}";
        assert_verdict(&schema(body, old), &schema(body, new), "shop.Money.cents");
    }
    let body = "import 'money.proto'; message M { Money m = 1; }";
    assert_verdict(&schema(body, old), &schema(body, "message Money { int64 cents = 1; }"), "");
}

#[test]
fn checks_end_when_the_steps_are_used_up() {
    let schema = valid(&proto3("message M { M m = 1; }"));
    let mut steps = Steps::default();
    assert!(steps.take(usize::MAX, "").is_err());
    let reason = schema.check_reads(&schema, &mut steps).unwrap_err().to_string();
    assert!(reason.contains("NONE"), "{reason}");
}

#[test]
fn hostile_texts_are_bounded_in_memory_and_stack() {
    assert_invalid(&"message M {".repeat(10_000), "levels deep");
    let fields = String::from_iter((1..5000).map(|n| format!("M m{n} = {n};")));
    let long_names =
        format!("syntax = 'proto3'; package {}; message M {{ {fields} }}", "a".repeat(1000));
    assert_invalid(&long_names, "longer than 4 MiB");
    let messages = String::from_iter((0..200).map(|n| format!("message M{n} {{}}")));
    let text = &format!("package {}; {messages}", "a".repeat(1000));
    let error =
        ProtobufSchema::parse("message M {}", &[Text { name: "a", text }; 100]).unwrap_err();
    assert!(error.to_string().contains("too long"), "{error}");

    let any = "[a/google.protobuf.Any] {".repeat(5000) + "}".repeat(5000).as_str();
    let ranges = String::from_iter((2..2000).map(|n| format!(", {n}")));
    for statement in [
        format!("option (confluent.message_meta) = {{ {any} }};"),
        format!("option (confluent.message_meta){} = 1;", ".a".repeat(5000)),
        format!("extensions 1{ranges} [{}a = 1];", "a = 1,".repeat(10_000)),
    ] {
        assert_eq!(compiled(&format!("message M {{ {statement} }}")).message_type[0].name(), "M");
    }
}
