//! Each page for users has a budget of words, so that a new feature makes room on its page.
//!
//! Move what doesn't fit to the help, or to a comment at its code. If a warning still doesn't fit, don't drop it and
//! don't compress sentences: raise the budget, and give the reason in the commit message.

use std::collections::BTreeMap;
use std::path::Path;

use crate::docs::page::Page;

/// The most words of each page in docs, as `wc -w` counts them.
const BUDGETS: &[(&str, usize)] = &[
    // Lists every page and every subcommand.
    ("README.md", 1100),
    ("access-lists.md", 1250),
    ("backup.md", 2450),
    ("bucket.md", 3200),
    ("cluster.md", 3450),
    ("compaction.md", 1700),
    ("console.md", 590),
    ("embedding.md", 900),
    ("grpc.md", 900),
    ("http.md", 1600),
    ("kafka-differences.md", 2370),
    ("kafka.md", 2000),
    ("kubernetes.md", 3350),
    // Its limits say how many logs stay open, and how much of the disk they reserve.
    ("logs.md", 1560),
    ("monitoring.md", 800),
    ("moving.md", 2600),
    ("operations.md", 2400),
    ("performance.md", 900),
    ("registry.md", 900),
    // Its table of memory includes the open logs, whose number follows from the limit of open files.
    ("reliability.md", 1980),
    ("retention.md", 830),
    ("retries.md", 900),
    ("search.md", 1850),
    ("security.md", 2320),
    ("stored-access.md", 660),
    ("test-against.md", 800),
    ("timestamps.md", 350),
    ("topics.md", 2400),
    ("transactions.md", 1100),
    ("tutorial.md", 760),
    ("undo.md", 1400),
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
