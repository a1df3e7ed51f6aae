//! The slash commands: syntax, help text and spelling suggestions.

use super::names::token;

/// The help entry of a slash command.
#[derive(Debug)]
struct Command {
    name: &'static str,
    /// The argument syntax of each form of the command.
    forms: &'static [&'static str],
    help: &'static str,
}

const fn command(name: &'static str, forms: &'static [&'static str], help: &'static str) -> Command {
    Command { name, forms, help }
}

/// All slash commands. In their syntax, `N` is the number that is printed before a message.
const COMMANDS: &[Command] = &[
    command(
        "quote",
        &["N TEXT", "CHANNEL N TEXT"],
        "quote message N, in this or another channel",
    ),
    command("reply", &["N TEXT"], "reply in the thread of message N"),
    command(
        "thread",
        &["N"],
        "show the newest replies in that thread, and mark it as read",
    ),
    command("follow", &["N"], "follow that thread"),
    command("unfollow", &["N"], "stop following it"),
    command("threads", &[""], "list your threads with their unread counts"),
    command("pin", &["N"], "pin message N for everyone"),
    command("unpin", &["N"], "unpin message N"),
    command("pins", &[""], "show the pinned messages"),
    command(
        "attach",
        &["PATH [CAPTION]"],
        "send a file; quote a path that contains spaces",
    ),
    command("save", &["N [DIRECTORY]"], "download the files of message N"),
    command("react", &["N REACTION"], "react to message N, as in /react 7 👍"),
    command("unreact", &["N REACTION"], "remove your reaction to message N"),
    command("reactors", &["N REACTION"], "show who has added that reaction"),
    command(
        "modify",
        &["N TEXT"],
        "edit message N; after /all or /mention USER, also replace its mentions",
    ),
    command("recall", &["N"], "recall message N"),
    command("delete", &["N"], "delete message N for everyone"),
    command("hide", &["N"], "hide message N permanently, for you only"),
    command("all", &["TEXT"], "send a message that mentions everyone"),
    command(
        "mention",
        &["USER,USER TEXT"],
        "send a message that mentions users",
    ),
    command("role", &["ROLE TEXT"], "send a message that mentions a role"),
    command(
        "usergroup",
        &["NAME TEXT"],
        "send a message that mentions a user group",
    ),
    command(
        "to",
        &["USER,USER TEXT", "USER,USER /signal TYPE TEXT"],
        "send a message or signal to these users only",
    ),
    command("low", &["TEXT"], "send a low-priority message"),
    command(
        "uncounted",
        &["TEXT"],
        "send a message that does not count as unread",
    ),
    command("silent", &["TEXT"], "send a message without a push notification"),
    command(
        "push",
        &["PUSH_TEXT | TEXT"],
        "send a message with another text for push notifications",
    ),
    command(
        "signal",
        &["TYPE TEXT"],
        "send an ephemeral signal to online members",
    ),
    command("typing", &[""], "send a typing indicator"),
    command("online", &["[USER,USER]"], "show which members are online"),
    command(
        "history",
        &["N"],
        "show the 20 messages before N, including skipped ones",
    ),
    command(
        "search",
        &[
            "WORDS",
            "[WORDS] [in:CHANNEL] [from:USER] [has:file] [after:DATE] [before:DATE]",
            "",
        ],
        "search the group for words, \"phrases\" and prefixes*; alone, the next page",
    ),
    command("mentions", &[""], "list your mentions"),
    command("channels", &[""], "list the group's channels"),
    command("groups", &[""], "list your groups"),
    command("list", &[""], "list all your channels, most recent first"),
    command("readall", &[""], "mark all channels as read, on all your devices"),
    command("unread", &[""], "show the group's unread counts by channel"),
    command("read", &[""], "mark this channel as read, on all your devices"),
    command(
        "notify",
        &[
            "[LEVEL [SECONDS]]",
            "group|global LEVEL [SECONDS]",
            "[group] default LEVEL",
        ],
        "show or set notifications: all, mentions, named, none or unset",
    ),
    command(
        "quiet",
        &["FROM-TO ZONE [DAYS]", "off"],
        "set quiet hours, as in /quiet 22:00-07:00 Europe/Berlin mon,tue",
    ),
    command("devices", &[""], "list your registered devices"),
    command("block", &["USER"], "stop a user from addressing you"),
    command("unblock", &["USER"], "lift a block"),
    command("kick", &["USER"], "remove a user from the group"),
    command(
        "ban",
        &["USER"],
        "remove a user from the group, and refuse their joins",
    ),
    command("unban", &["USER"], "lift a ban"),
    command(
        "report",
        &["N [REASON]"],
        "report message N: spam, harassment, sexual, violence, illegal or other",
    ),
    command("mute", &["USER SECONDS"], "mute a user; 0 seconds unmutes"),
    command("set", &["N KEY VALUE"], "set a key on message N"),
    command("unset", &["N KEY"], "remove a key from message N"),
    command("help", &["", "COMMAND"], "show help for all commands, or for one"),
];

fn find(name: &str) -> Option<&'static Command> {
    COMMANDS.iter().find(|command| command.name == name)
}

impl Command {
    fn forms(&self) -> impl Iterator<Item = String> {
        let forms = self.forms.iter();
        forms.map(|form| format!("/{} {form}", self.name).trim_end().to_owned())
    }
}

/// The usage line for a command with invalid arguments.
pub(super) fn usage(name: &str) -> String {
    let forms: Vec<String> = find(name).into_iter().flat_map(Command::forms).collect();
    format!("usage: {}", forms.join(" or "))
}

/// The error for an unknown command, with the closest name if one is similar.
pub(super) fn unknown(name: &str) -> String {
    let distance = |command: &&Command| strsim::damerau_levenshtein(command.name, name);
    // Allow one edit per three characters, and at least one.
    let allowed = (name.chars().count() / 3).max(1);
    let near = COMMANDS
        .iter()
        .min_by_key(distance)
        .filter(|near| distance(near) <= allowed);
    let near = near.map_or(String::new(), |near| format!("did you mean /{}? ", near.name));
    let written = if name.is_empty() {
        String::new()
    } else {
        token(name)
    };
    format!(
        "unknown command /{written}; {near}/help lists the commands, and // sends a message that begins with a slash"
    )
}

/// Help with one line per command, or with all forms of the named command. `None` if the name is unknown.
pub(super) fn help(name: Option<&str>) -> Option<Vec<String>> {
    let line = |form: String, help: &str| format!("  {form:<28} {help}");
    let Some(name) = name else {
        let lines = COMMANDS.iter().map(|command| {
            let form = command.forms().next().unwrap_or_default();
            line(form, command.help)
        });
        let notes = [
            "N is the number before a message. Quote names that contain spaces: /kick \"Ann Lee\"".to_owned(),
            "To send a message that begins with a slash, double the slash: //like this".to_owned(),
        ];
        return Some(lines.chain(notes).collect());
    };
    let command = find(name.strip_prefix('/').unwrap_or(name))?;
    let mut lines: Vec<String> = command.forms().map(|form| format!("  {form}")).collect();
    lines.push(format!("    {}", command.help));
    Some(lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_has_a_line_for_each_command_and_fits_a_terminal() {
        let lines = help(None).unwrap();
        assert_eq!(lines.len(), COMMANDS.len() + 2);
        assert!(
            lines.iter().any(|line| line.starts_with("  /kick USER ")),
            "{lines:?}"
        );
        assert!(lines.iter().all(|line| line.chars().count() <= 110), "{lines:?}");
        let expected = ["  /quote N TEXT", "  /quote CHANNEL N TEXT"];
        for name in ["quote", "/quote"] {
            assert_eq!(help(Some(name)).unwrap()[..2], expected);
        }
        assert_eq!(help(Some("quit")), None);
    }

    #[test]
    fn a_misspelt_command_gets_the_nearest_one_as_a_suggestion() {
        assert!(unknown("recat").contains("did you mean /react?"));
        assert!(unknown("Kick").contains("did you mean /kick?"));
        for far in ["etc", "tmp", "x", ""] {
            assert!(!unknown(far).contains("did you mean"), "{far}");
        }
        assert_eq!(usage("quote"), "usage: /quote N TEXT or /quote CHANNEL N TEXT");
    }
}
