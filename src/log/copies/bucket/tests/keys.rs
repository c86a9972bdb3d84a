//! The names of objects. The sweep deletes only names that parse, so no other spelling may.

use crate::log::copies::bucket::ObjectKey;
use crate::log::{LogId, ObjectId, Offset};

#[test]
fn each_kind_of_object_has_one_name() {
    let id = ObjectId { cycle: 7, random: 0xabc };
    let names = [
        (ObjectKey::Root, "root", None),
        (ObjectKey::Manifest(id), "manifests/7-0000000000000abc", Some(7)),
        (ObjectKey::Increment(id), "increments/7-0000000000000abc", Some(7)),
        (
            ObjectKey::Pack { log: LogId(0xA1), base: Offset(300), id },
            "logs/00000000000000a1/300-7-0000000000000abc.store",
            Some(7),
        ),
    ];
    for (key, name, cycle) in names {
        assert_eq!(key.to_string(), name);
        assert_eq!(ObjectKey::parse(name), Some(key));
        assert_eq!(key.cycle(), cycle);
    }
}

#[test]
fn the_longest_name_has_86_bytes() {
    let id = ObjectId { cycle: u64::MAX, random: u64::MAX };
    let key = ObjectKey::Pack { log: LogId(u64::MAX), base: Offset(u64::MAX), id };
    assert_eq!(key.to_string().len(), 86);
    assert_eq!(ObjectKey::parse(&key.to_string()), Some(key));
}

#[test]
fn any_other_spelling_is_foreign() {
    let names = [
        "",
        "/root",
        "root/",
        "other/root",
        "manifests/",
        "manifests/7",
        "manifests/7-abc",
        "manifests/07-0000000000000abc",
        "manifests/+7-0000000000000abc",
        "manifests/7-0000000000000ABC",
        "manifests/7-0000000000000abc.bak",
        "manifests/18446744073709551616-0000000000000abc",
        "nested/increments/7-0000000000000abc",
        "logs/a1/300-7-0000000000000abc.store",
        "logs/00000000000000A1/300-7-0000000000000abc.store",
        "logs/00000000000000a1/0300-7-0000000000000abc.store",
        "logs/00000000000000a1/300-7-0000000000000abc.index",
        "logs/00000000000000a1/300.store",
    ];
    for name in names {
        assert_eq!(ObjectKey::parse(name), None, "{name}");
    }
}
