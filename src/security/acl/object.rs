//! The object of a log in an ACL, and the objects that no request ever has.

/// The name of the default log in requests.
const DEFAULT_LOG: &str = "@default";

/// The object for the log of this name. All partitions of a topic share one, and the default log has `default_object`.
pub(crate) fn object_of<'a>(log: &'a str, default_object: &'a str) -> &'a str {
    match log.split_once('~') {
        // The name of a group and a transactional id may have any character.
        Some((topic, _)) if !log.starts_with("group:") && !log.starts_with("transaction:") => topic,
        _ if log == DEFAULT_LOG => default_object,
        _ => log,
    }
}

/// Why a rule for this object never matches, if so. A custom model may have patterns, but no use for a partition.
pub(super) fn flaw_of(object: &str, is_built_in_model: bool) -> Option<String> {
    let topic = object_of(object, object);
    let is_number = |text: &str| text.parse::<u32>().is_ok();
    if topic != object && is_number(&object[topic.len() + 1..]) {
        return Some(format!("all partitions of a topic share one object: use `{topic}`"));
    }
    let flaw = match object {
        DEFAULT_LOG => "the object of the default log is the server's --log-name",
        _ if is_built_in_model && object != "*" && object.contains('*') => {
            "the built-in model has no patterns: name each log, group or transactional id, or use `*` alone"
        }
        _ => return None,
    };
    Some(flaw.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_share_the_object_of_their_topic() {
        let objects = ["a", "a~12", "@default", "*", "group:a~1"].map(|log| object_of(log, "log"));
        assert_eq!(objects, ["a", "a", "log", "*", "group:a~1"]);
    }

    #[test]
    fn objects_that_no_request_has_are_found() {
        for (object, in_built_in, in_custom) in [
            ("a~1", true, true),
            ("@default", true, true),
            ("group:*", true, false),
            ("a*", true, false),
            ("a(~.*)?", true, false),
            ("*", false, false),
            ("a", false, false),
            ("group:a~1", false, false),
            ("transaction:a-*", true, false),
            ("transaction:a~1", false, false),
        ] {
            assert_eq!(flaw_of(object, true).is_some(), in_built_in, "{object}");
            assert_eq!(flaw_of(object, false).is_some(), in_custom, "{object}");
        }
    }
}
