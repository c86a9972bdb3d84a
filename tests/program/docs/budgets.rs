//! Each page for users has a budget of words, so that a new feature makes room on its page.
//!
//! Move what doesn't fit to the help, or to a comment at its code. If a warning still doesn't fit, don't drop it and
//! don't compress sentences: raise the budget, and give the reason in a comment.

use std::collections::BTreeMap;
use std::path::Path;

use crate::docs::page::Page;

/// The most words of each page in docs, as `wc -w` counts them.
const BUDGETS: &[(&str, usize)] = &[
    // Lists every page and every subcommand.
    ("README.md", 1100),
    // Raised from 1,200 for custom models and large policies.
    // Raised from 1,300 for the rule that a restore needs.
    // Raised from 1,350 for the link to the rules of the schema registry.
    ("access-lists.md", 1370),
    // Raised from 2,300 for the weekly backups, which keep its size bounded.
    ("backup.md", 2450),
    // Raised from 2,600 for the remedy for each failure of a bucket.
    // Raised from 2,900 for its terms, and the table that leads from a status to its remedy.
    ("bucket.md", 3200),
    // Raised from 2,900 for the warnings of membership changes and of disaster recovery.
    // Raised from 3,000 for the steps that a cluster with TLS and Kafka's clients needs.
    // Raised from 3,100 for the automatic repair and its limits.
    // Raised from 3,350 for `cluster forget`, and the room that a node's copy takes on its peers.
    ("cluster.md", 3450),
    // Raised from 1,600 for how long a deleted key stays on disk.
    ("compaction.md", 1700),
    // Raised from 500 for the warning about text among records with a schema.
    // Raised from 560 for what the options of a search apply to.
    ("console.md", 590),
    ("embedding.md", 900),
    ("grpc.md", 900),
    ("http.md", 1600),
    // Raised from 2,200 for its lists, which have to be complete.
    // Raised from 2,350 for the faults of Java's consumer.
    ("kafka-differences.md", 2450),
    // Raised from 1,500 for the permissions and the topic settings.
    // Raised from 1,750 for the failed nodes that librdkafka is told of.
    // Raised from 1,800 for the warning about large uncompressed batches.
    // Raised from 1,900 for what admin clients need after a change of the leader.
    ("kafka.md", 2050),
    // Raised from 2,600 for the procedures that tests run as printed, each with its warnings.
    // Raised from 3,300 for the flags that the chart passes on.
    ("kubernetes.md", 3350),
    // Its limits say how many logs stay open, and how much of the disk they reserve.
    ("logs.md", 1560),
    // Raised from 500 for the health checks and the log messages.
    // Raised from 750 for what a scrape returns while the disk hangs.
    ("monitoring.md", 800),
    // Raised from 2,200 for the ways in which a copy fails, and the way back.
    // Raised from 2,500 for the move into a running cluster, and the lag in the summary.
    ("moving.md", 2600),
    // Raised from 1,900 for lost segments, the files that a start needs, and the restore that loses nothing.
    // Raised from 2,250 for the warning not to stop a server that has the only copy of a deleted file.
    ("operations.md", 2400),
    // Raised from 800 for where proglog stays behind Kafka, and why.
    ("performance.md", 900),
    ("registry.md", 900),
    // Raised from 1,400 for the tables of limits, which tests check.
    // Raised from 1,900 for the allocator's arenas, which an operator may have to set.
    // Its table of memory includes the open logs, whose number follows from the limit of open files.
    ("reliability.md", 1980),
    // Raised from 700 for the room that a cluster's WAL takes.
    // Raised from 800 for the dry run of a new limit.
    ("retention.md", 830),
    ("retries.md", 900),
    // Raised from 1,700 for JSON's escapes, and the warnings about bytes that can be read in two ways.
    ("search.md", 1850),
    // Raised from 2,200 for the expiry of a chain, and an identity provider's keys.
    ("security.md", 2520),
    ("test-against.md", 800),
    ("timestamps.md", 350),
    ("topics.md", 2400),
    ("transactions.md", 1100),
    // Raised from 700 for the output of `append` and `verify`.
    ("tutorial.md", 760),
    // Raised from 950 for what to do about a damaged backup, and what a size limit removes after a restore.
    // Raised from 1,050 for the groups' offsets, and the producers that were overlooked.
    // Raised from 1,300 for `--replace`, beside the steps for a topic that doesn't fit twice.
    ("undo.md", 1400),
    // Raised from 800 for what the users of the Go original have to know.
    // Raised from 900 for the warning about the order of the nodes.
    ("upgrading.md", 960),
];

#[test]
fn each_page_for_users_is_within_its_budget() {
    let mut budgets = BTreeMap::from_iter(BUDGETS.iter().copied());
    let mut mistakes = Vec::new();
    for path in Page::in_docs().iter().filter(|path| path.parent() == Some(Path::new("docs"))) {
        let name = path.file_name().and_then(|name| name.to_str()).expect("a name");
        let page = Page::read(path);
        let n_words = page.text.split_whitespace().count();
        match budgets.remove(name) {
            Some(budget) if n_words <= budget => {}
            Some(budget) => mistakes.push(format!("{name} has {n_words} words, not {budget}")),
            None if page.has_moved() => {}
            None => mistakes.push(format!("{name} has no budget")),
        }
    }
    mistakes.extend(budgets.keys().map(|name| format!("{name} has a budget, but doesn't exist")));
    assert!(mistakes.is_empty(), "{mistakes:#?}");
}
