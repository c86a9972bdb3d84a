//! A forwarded request arrives whole.

use super::*;
use crate::log::LogSettings;

#[test]
fn every_request_comes_through_whole() {
    let name = LogName::new("orders").expect("a name");
    let id = LogId(7);
    let change =
        SettingsChange::from_fn(|key| [None, Some(None), Some(Some(1))][position_of(key) % 3]);
    let update = CursorUpdate { note: Some(String::new()), ..CursorUpdate::new("c", Offset(3)) };
    let held = CursorUpdate {
        hold: Some(false),
        is_foreign: true,
        ..update.clone().expecting(Expected::Absent)
    };
    let settings = LogSettings { retain_bytes: Some(9), ..LogSettings::default() };
    let expected = Expected::At(Offset(0));
    let changes = [
        Change::Create { name: name.clone(), id, settings, max_logs: 0 },
        Change::Configure { name: name.clone(), id, change },
        Change::Delete { name: name.clone(), id },
        Change::SetCursors(vec![(name.clone(), id, update), (LogName::default(), LogId(0), held)]),
        Change::DeleteCursor { name: name.clone(), id, cursor: "c".to_owned(), expected },
        Change::Group(
            "g".to_owned(),
            GroupChange::Reset { offsets: vec![(name.clone(), id, Offset(3))], force: true },
        ),
        Change::Group(
            "g".to_owned(),
            GroupChange::Delete { logs: vec![(name.clone(), id)], force: false },
        ),
        Change::Group("g".to_owned(), GroupChange::DeleteUnused { logs: vec![(name.clone(), id)] }),
    ];
    let actions = [
        TopicAction::Create { n_partitions: 6, settings },
        TopicAction::Configure { n_partitions: None, settings: change },
        TopicAction::Configure { n_partitions: Some(0), settings: change },
        TopicAction::Delete,
    ];
    let texts = [("a".to_owned(), Some(String::new())), ("b".to_owned(), None)].into();
    let producer_codec = Some(BatchCodec::Lz4);
    let definition =
        DefinitionChange { n_replicas: Some(2), texts, producer_codec, is_required: true };
    let topics = actions.map(|action| {
        let definition = definition.clone();
        LeaderRequest::Topic(TopicChange { topic: name.clone(), id: Some(id), action, definition })
    });
    let producer =
        Producer::key("", b"k").expect("a key").not_before(Some(Offset(0))).starting_anywhere();
    let batch = Batch { expected_offset: Some(Offset(0)), ..Batch::of(NewRecord::new("a")) };
    let append = LeaderRequest::Append {
        log: (name, id),
        append: Append::new(Records::Separate(batch), Some(producer.in_transaction(9))),
    };
    let change = TransactionChange::Abort { started_us: None, new_producer_id: 5 };
    let others = [append, LeaderRequest::Transaction { term: None, id: "t".to_owned(), change }];
    for request in changes.map(LeaderRequest::Change).into_iter().chain(topics).chain(others) {
        let decoded = LeaderRequest::of_message(request.to_message()).expect("a request");
        assert_eq!(format!("{decoded:?}"), format!("{request:?}"));
    }
}
