//! Detects clock skew. The leader timestamps all records, and timestamps never decrease, so a leader whose clock is an
//! hour ahead would distort them for that hour. A node with a skewed clock therefore leads only if no other one can.

use std::time::Duration;

use super::local_member::Member;

/// The largest tolerated clock skew.
pub(crate) const MAX_DIFFERENCE: Duration = Duration::from_secs(10);

/// How long the others get to elect a leader. After that, this node may be the only one whose log is up to date.
const ELECTION_WAIT: Duration = Duration::from_secs(10);

/// Keeps this node out of elections while its clock is wrong.
#[derive(Debug, Default)]
pub(crate) struct ClockCheck {
    was_wrong: bool,
}

impl ClockCheck {
    /// Returns whether the clock is wrong.
    pub(crate) fn check(&mut self, member: &Member, leaderless_for: Duration) -> bool {
        let is_wrong = member.has_wrong_clock(member.id());
        if is_wrong && !self.was_wrong {
            tracing::warn!("the clock differs from those of the other nodes: this one won't lead");
        }
        self.was_wrong = is_wrong;
        member.consensus.allow_candidacy(!is_wrong || leaderless_for > ELECTION_WAIT);
        is_wrong
    }
}

/// Whether the clock of `id` is far from the median. Of two middle values, being near either is enough.
pub(super) fn is_wrong(id: u64, clocks: &[(u64, u64)]) -> bool {
    let Some((_, clock)) = clocks.iter().find(|(other, _)| *other == id) else { return false };
    let mut all: Vec<u64> = clocks.iter().map(|(_, clock)| *clock).collect();
    all.sort_unstable();
    let is_far = |middle: u64| Duration::from_micros(middle.abs_diff(*clock)) > MAX_DIFFERENCE;
    is_far(all[(all.len() - 1) / 2]) && is_far(all[all.len() / 2])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The indexes of the wrong clocks.
    fn wrong(seconds: &[u64]) -> Vec<u64> {
        let clocks: Vec<(u64, u64)> =
            (0..).zip(seconds.iter().map(|second| second * 1_000_000)).collect();
        (0..seconds.len() as u64).filter(|id| is_wrong(*id, &clocks)).collect()
    }

    #[test]
    fn who_is_far_from_most_others_has_a_wrong_clock() {
        let cases: [(&[u64], &[u64]); 7] = [
            (&[100, 101, 3700], &[2]),
            (&[100, 3700, 3701], &[0]),
            (&[100, 105, 109], &[]),
            // Nobody can tell who is right.
            (&[100, 3700], &[]),
            (&[100, 100, 3700, 3700], &[]),
            (&[100], &[]),
            // There is always a node that may lead.
            (&[100, 200, 300], &[0, 2]),
        ];
        for (seconds, expected) in cases {
            assert_eq!(wrong(seconds), expected, "{seconds:?}");
        }
    }
}
