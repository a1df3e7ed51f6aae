//! The lines of messages, with their files and reactors.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use throng_output::failure::Failure;
use throng_output::output;
use throng_protocol::cluster::ERASED_NAME;

use super::{Export, Pages, merge};
use crate::bulk::client::escape;
use crate::history::structure::{channel_path, items, pick, text};

/// The part of a file's name that its path keeps. At four bytes each, it fits in any file system's 255.
const NAME_CHARS_MAX: usize = 50;

/// The reactors that the format allows per message. Further ones are only counted.
const REACTORS_MAX: usize = 1_000;

impl Export<'_> {
    /// Writes a channel's messages, and declares their time range complete. `chat` has the fields that name the channel in the file.
    pub(super) async fn messages(&mut self, group: &str, channel: &str, chat: &Value) -> Result<(), Failure> {
        let path = format!("{}/messages", channel_path(group, channel));
        let mut pages = Pages::new(&path, "?limit=300&after=0");
        let (mut from_ms, mut last_ms) = (None, None);
        while let Some(page) = pages.next(self.client).await? {
            let entries = items(&page["messages"]).iter();
            for entry in entries.filter(|entry| entry["kind"] == "message") {
                let mut fields = message(entry, channel, page["oldest"].as_u64().unwrap_or(0));
                // A quote of another channel is not validated when it is sent, and outlives its original.
                if let Some(other) = fields["quote"]["channel"].as_str() {
                    let other = channel_path(group, other);
                    let position = text(&fields["quote"]["id"]);
                    let original = self.client.find(&format!("{other}/messages/{position}")).await?;
                    if original.is_none_or(|original| original["at_ms"].as_u64() > entry["at_ms"].as_u64()) {
                        fields["quote"] = Value::Null;
                    }
                }
                let path = format!("{path}/{}", text(&entry["place"]));
                if let Some(Value::Array(reactions)) = fields.get_mut("reactions") {
                    self.add_reactors(&path, reactions).await?;
                }
                if let Some(sender) = entry["sender"].as_str() {
                    self.save_name("user", sender, &Value::Null)?;
                }
                self.write_message(&path, entry, merge(fields, chat)).await?;
                last_ms = entry["at_ms"].as_u64();
                from_ms = from_ms.or(last_ms);
            }
        }
        // Retention may have removed earlier messages, and later ones may follow.
        let Some(last_ms) = last_ms else { return Ok(()) };
        let range =
            json!({ "type": "complete", "list": "messages", "from_ms": from_ms, "until_ms": last_ms + 1 });
        self.write(chat, range)
    }

    /// Writes the line of the message at `path`, after adding the parts that its entry lacks.
    pub(super) async fn write_message(
        &mut self,
        path: &str,
        entry: &Value,
        mut fields: Value,
    ) -> Result<(), Failure> {
        if entry["expansion_elsewhere"] == true {
            let mut pages = Pages::new(&format!("{path}/expansion"), "");
            while let Some(keys) = pages.next(self.client).await? {
                fields["expansion"] = merge(fields["expansion"].take(), &keys["keys"]);
            }
        }
        let attachments = items(&entry["annotations"]["attachments"]);
        fields["files"] = self.attachments(path, attachments).await?;
        self.messages += 1;
        self.write(&json!({ "type": "message" }), fields)
    }

    /// Names the reactors of the message at `path`. The cluster lists them by number, which differs between clusters.
    async fn add_reactors(&mut self, path: &str, reactions: &mut [Value]) -> Result<(), Failure> {
        let mut room = REACTORS_MAX;
        for reaction in reactions {
            let name = escape(text(&reaction["reaction"]));
            let mut pages = Pages::new(&format!("{path}/reactions/{name}/users"), "");
            let mut users = BTreeSet::new();
            while let Some(page) = pages.next_if_exists(self.client).await? {
                let names = items(&page["users"]).iter().map(text);
                users.extend(names.filter(|name| *name != ERASED_NAME).map(str::to_owned));
                if users.len() > room {
                    self.leave_out(format!("the names of reactors beyond {REACTORS_MAX} per message"));
                    break;
                }
            }
            let users = Vec::from_iter(users.into_iter().take(room));
            room -= users.len();
            for user in &users {
                self.save_name("user", user, &Value::Null)?;
            }
            // The published count can be a second behind.
            reaction["count"] = json!(reaction["count"].as_u64().max(Some(users.len() as u64)));
            reaction["users"] = json!(users);
        }
        Ok(())
    }

    async fn attachments(&mut self, path: &str, attachments: &[Value]) -> Result<Value, Failure> {
        let mut entries = Vec::new();
        for file in attachments {
            if let Some(saved) = self.save(path, &file["id"], text(&file["name"])).await? {
                let fields = pick(file, &["media_type", "width", "height", "duration_ms"]);
                let mut entry = merge(saved, &fields);
                entry["name"] = file["name"].clone();
                if file["thumbnail"].is_string() {
                    let saved = self.save(path, &file["thumbnail"], "thumbnail").await?;
                    entry["thumbnail"] = saved.unwrap_or_default();
                }
                entries.push(entry);
            }
        }
        Ok(entries.into())
    }

    /// Downloads and counts an upload of the message at `path`.
    async fn save(&mut self, path: &str, id: &Value, name: &str) -> Result<Option<Value>, Failure> {
        let target = file_path(self.saved_files + 1, name);
        let saved = self.files.download(self.client, path, id, &target).await?;
        if saved.is_none() {
            output::note(format_args!("a file of {path} is missing"));
        }
        self.saved_files += u64::from(saved.is_some());
        self.missing_files += u64::from(saved.is_none());
        Ok(saved)
    }
}

/// The fields of a message's line, except its files, from an entry of a log whose first retained seq is `oldest`.
pub(super) fn message(entry: &Value, channel: &str, oldest: u64) -> Value {
    let options = &entry["qualities"];
    let annotations = &entry["annotations"];
    let is_retained = |position: &Value| {
        let seq = text(position).rsplit('-').next().unwrap_or_default();
        seq.parse().is_ok_and(|seq: u64| seq >= oldest)
    };
    let mut fields = pick(annotations, &["edited_ms", "pinned_ms", "reactions"]);
    fields = merge(fields, &pick(entry, &["at_ms", "sender", "hole", "expansion"]));
    fields = merge(fields, &pick(options, &["content_type", "mentions", "targets"]));
    fields["id"] = entry["place"].clone();
    if entry["hole"].is_null() {
        let field = if entry["text"].is_string() { "text" } else { "body" };
        fields[field] = entry[field].clone();
    }
    let root = &annotations["thread"];
    let quote = &options["quote"];
    if is_retained(root) {
        fields["thread"] = root.clone();
        fields["also_in_channel"] = json!(options["uncounted"] != true);
    }
    let other = quote["channel"].as_str().filter(|other| *other != channel);
    // The shard adds a reply's quote of its root.
    if other.is_some() || (is_retained(&quote["place"]) && quote["place"] != *root) {
        fields["quote"] = json!({ "channel": other, "id": quote["place"] });
    }
    fields
}

/// A sender chooses the name, so only harmless characters are kept. Its end has the extension.
fn file_path(number: u64, name: &str) -> String {
    let name = name.replace(|c: char| !c.is_alphanumeric() && !".-".contains(c), "_");
    let excess = name.chars().count().saturating_sub(NAME_CHARS_MAX);
    let name = String::from_iter(name.chars().skip(excess));
    format!("files/{number:06}-{name}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::format::compact;

    #[test]
    fn a_line_omits_the_quote_of_its_root_and_references_to_removed_messages() {
        let mut reply = json!({ "place": "1-9", "text": "", "annotations": { "thread": "1-4" } });
        reply["qualities"] = json!({ "quote": { "place": "1-4" } });
        let line = |oldest| compact(&message(&reply, "general", oldest));
        let full = json!({ "id": "1-9", "text": "", "thread": "1-4", "also_in_channel": true });
        assert_eq!(line(4), full);
        assert_eq!(line(5), json!({ "id": "1-9", "text": "" }));
    }

    #[test]
    fn a_file_path_is_short_and_stays_in_its_directory() {
        assert_eq!(file_path(7, "../a b.png"), "files/000007-.._a_b.png");
        let long = file_path(7, &("报".repeat(80) + ".pdf"));
        assert!(long.len() < 255 && long.ends_with("报.pdf"));
    }
}
