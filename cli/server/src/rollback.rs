//! The kinds of change that a shard loses when it goes back to an earlier state. Every restore and recovery lists them.

#[doc(hidden)]
pub use crate::compat::rollback::*;
use throng_protocol::placement::Plane;

/// Revocations come first on each plane: they must be repeated, whereas users notice the other losses themselves.
const ROLLED_BACK: [(Plane, &str); 12] = [
    (Plane::Meta, "erasures of users that no recovered shard knows"),
    (Plane::Meta, "suspensions and their lifting"),
    (
        Plane::Meta,
        "removals of token keys and API keys, and deletions of apps",
    ),
    (
        Plane::Meta,
        "new apps and keys, and changes of app settings, rate limits, push policies, word lists, hooks and moderation policies",
    ),
    (Plane::Management, "kicks, bans, leaves, mutes and blocks"),
    (
        Plane::Management,
        "changes of access: private channels, access lists, roles, user groups, join policies and creators",
    ),
    (Plane::Management, "deletions of groups, channels and webhooks"),
    (
        Plane::Management,
        "new users, members, groups, channels and webhooks, and changes of their profiles and settings",
    ),
    (Plane::Message, "recalls, deletions and edits of messages"),
    (
        Plane::Message,
        "new messages and reactions, follows and read positions of threads, and reports and their closing",
    ),
    (Plane::Session, "sign-outs and removals of devices"),
    (
        Plane::Session,
        "new devices, and changes of notification settings, read positions, drafts and pins",
    ),
];

/// The kinds of change that are undone if shards of these planes go back.
pub fn kinds(planes: &[Plane]) -> Vec<&'static str> {
    let kinds = ROLLED_BACK.iter().filter(|(plane, _)| planes.contains(plane));
    kinds.map(|(_, kind)| *kind).collect()
}

/// The warning that lists such kinds.
pub fn warning(kinds: &[&str]) -> String {
    format!(
        "warning: these changes are undone if they are later than the recovered data; repeat them before clients connect:\n  - {}",
        kinds.join("\n  - ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_lists_every_kind_under_its_plane() {
        let manual = include_str!("../../../docs/operate/backup.md");
        for (plane, _) in ROLLED_BACK {
            let row = format!(
                "| {} | {} |",
                format!("{plane:?}").to_lowercase(),
                kinds(&[plane]).join("; ")
            );
            assert!(manual.contains(&row), "{row}");
        }
    }
}
