//! The program `proglog` as its users meet it: arguments and input, output and exit codes.
//!
//! Each `*.trycmd` shows commands with their output. After an intended change `TRYCMD=overwrite` writes them again.
//! Tests that need several processes, signals or damage are in modules:
//!
//! - `streams` and `nonblocking_streams`: inputs and outputs that are slow, end early, never end, or don't block
//! - `signals`: an append that is stopped keeps each line that it has read
//! - `rotation`: a service's pipe with limits, long lines, a full disk and signals
//! - `damage`: logs that a crash or a bad disk has left
//! - `wrong_log`: every command on a directory whose topic is damaged, and its hints
//! - `directories`: those without a log, links to nowhere, and logs that were replaced
//! - `own_files`: a log's files as input or output, and the modes of new ones
//! - `messages`: foreign text, typos, and advice
//! - `notes`: why a command shows nothing, and flags that have no effect
//! - `server`: `--server`, the same words for a log elsewhere
//! - `logs`, `cursors` and `retries`: named logs, consumers, and idempotent appends through kills
//! - `topics`: all partitions of a topic, and the commands that mean one
//! - `partitions`: `--partition` and the short flags, and the checks of a partition that lacks files
//! - `limits`: the settings that apply to a log, and what a change of them removes
//! - `growth`: many partitions, many inputs, and long lists in a configuration
//! - `topic_appends` and `topic_routes`: writing, reading and emptying topics, by commands and over HTTP
//! - `groups`: resets, deletions and sorted lists
//! - `group_reads`: `read --group` beside members, resets, retention, transactions and an ACL
//! - `transactions` and `transaction_readers`: listing and aborting them, and all readers beside them
//! - `transaction_upkeep`: compaction, truncation and repairs beside them
//! - `topic_hints`: what users of Kafka's tools type first
//! - `catalog`: commits that a server appends, through kills and beside other commands
//! - `compaction`: compacted and compressed logs
//! - `filters`: searches by key, header and pattern
//! - `tail` and `searches`: the last matches, searches by time, and the flags of grep
//! - `context`: the records around a match, and several logs in one read
//! - `partial_reads`: searches that miss records, reads that are overtaken, and `--follow --until`
//! - `topic_flag`: `-t` for the commands that take a log, and variables that only one command follows
//! - `decoding` and `decoding_routes`: `read --decode` and HTTP's `decode`, with schemas from a topic, a registry or a file
//! - `text_among_schemas`: the warning of `append`
//! - `decoding_doubts`: bytes that can be read in two ways
//! - `decoding_files`: the choices among the files of `--schema`, and what those files may have
//! - `pack` and `pack_kills`: packing by the command and by a server, and kills amid it
//! - `imported_times` and `late_records`: the times that records name themselves, and searches by them
//! - `backup` and `backup_losses`: copies of a directory and of a server, also after its files were removed
//! - `backup_sequences`: what a backup prunes, and what it reports, after several mishaps
//! - `standby`: a copy's time, and the warning and the metrics of `backup --follow`
//! - `promote`: a copy that takes over from its lost source
//! - `unpromoted`: the writers that a copy rejects until then
//! - `kafka`: requests that stock clients don't send on demand
//! - `cluster`: the directory of a stopped node
//! - `exposure`: what `serve` demands before other machines can connect
//! - `token`: tokens, and keys that nobody else may read
//! - `users`: the file of users, and logins with `--user`
//! - `top` and `terminal`: metrics as lines, and what is drawn on a terminal
//! - `dev`: a throwaway server, alone and around a command
//! - `deploy`: the files of `deploy/` fit the program
//!
//! `support` gives each test a directory, `http` sends requests.

mod backup;
pub(crate) mod backup_losses;
mod backup_packs;
mod backup_sequences;
mod catalog;
mod cluster;
mod columns;
mod compaction;
mod context;
mod cursors;
mod damage;
pub(crate) mod decoding;
mod decoding_doubts;
mod decoding_files;
mod decoding_routes;
mod deploy;
mod dev;
mod directories;
mod exposure;
mod filters;
mod gaps;
mod group_reads;
mod groups;
mod growth;
mod http;
mod imported_times;
mod kafka;
mod late_records;
mod limits;
pub(crate) mod logs;
mod messages;
mod nonblocking_streams;
mod notes;
mod own_files;
mod pack;
mod pack_kills;
pub(crate) mod partial_reads;
mod partitions;
mod promote;
mod ranges;
mod retries;
mod rotation;
mod searches;
mod server;
mod signals;
pub(crate) mod standby;
mod streams;
pub(crate) mod support;
mod tail;
mod terminal;
mod text_among_schemas;
mod token;
mod top;
mod topic_appends;
mod topic_flag;
mod topic_hints;
mod topic_routes;
mod topics;
mod transaction_files;
mod transaction_readers;
mod transaction_upkeep;
pub(crate) mod transactions;
mod truncate;
mod unpromoted;
mod users;
mod wrong_log;

#[test]
fn cases() {
    // trycmd passes if it finds no file, and skips the commands of a program that it doesn't know.
    let files =
        std::fs::read_dir("tests/program/cli").expect("a folder").flatten().map(|file| file.path());
    let cases = files.filter(|path| path.extension().is_some_and(|it| it == "trycmd"));
    let text = String::from_iter(cases.map(|path| std::fs::read_to_string(path).expect("a case")));
    let commands = Vec::from_iter(text.lines().filter_map(|line| line.strip_prefix("$ ")));
    assert!(!commands.is_empty(), "there is no case");
    for command in commands {
        assert_eq!(
            command.split(' ').find(|word| !word.contains('=')),
            Some("proglog"),
            "{command}"
        );
    }
    trycmd::TestCases::new().env("NO_COLOR", "1").case("tests/program/cli/*.trycmd");
}
