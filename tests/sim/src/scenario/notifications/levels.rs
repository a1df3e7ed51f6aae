//! A model of the effective notification level (SPEC §5.11). It shares no code with the product's decision function.

use throng_protocol::notify::{NotifyLevel, NotifyRule};

/// The rules of a channel in a small group: those that choose a level, by precedence, and then those that only lower it.
pub(super) const RULES: [NotifyRule; 7] = [
    NotifyRule::UserChannel,
    NotifyRule::UserGroup,
    NotifyRule::ChannelDefault,
    NotifyRule::GroupDefault,
    NotifyRule::AppDefault,
    NotifyRule::Global,
    NotifyRule::QuietHours,
];

/// The number of rules that choose a level.
const CHOOSING: usize = 5;

/// All results, given the levels that each of [`RULES`] may have. Rules at the end may be omitted.
pub(super) fn outcomes(possible: &[Vec<Option<NotifyLevel>>]) -> Vec<(NotifyLevel, NotifyRule)> {
    let mut results = vec![(NotifyLevel::All, NotifyRule::SmallGroup)];
    // In this order each rule overrules those before it.
    for place in (0..CHOOSING).rev().chain(CHOOSING..possible.len()) {
        for before in std::mem::take(&mut results) {
            for level in &possible[place] {
                let decides = level.filter(|level| place < CHOOSING || rank(*level) < rank(before.0));
                let result = decides.map_or(before, |level| (level, RULES[place]));
                if !results.contains(&result) {
                    results.push(result);
                }
            }
        }
    }
    results
}

fn rank(level: NotifyLevel) -> u8 {
    match level {
        NotifyLevel::None => 0,
        NotifyLevel::Named => 1,
        NotifyLevel::Mentions => 2,
        _ => 3,
    }
}

#[cfg(test)]
mod tests {
    use NotifyLevel::{All, Mentions, Named};

    use super::*;

    #[test]
    fn the_most_specific_rule_decides_and_the_global_level_only_lowers() {
        let mut possible = vec![vec![None]; RULES.len()];
        assert_eq!(outcomes(&possible), [(All, NotifyRule::SmallGroup)]);
        possible[1] = vec![Some(All), None];
        possible[4] = vec![Some(Named)];
        possible[5] = vec![Some(Mentions)];
        assert_eq!(
            outcomes(&possible),
            [(Mentions, NotifyRule::Global), (Named, NotifyRule::AppDefault)]
        );
    }
}
