//! The `settings` lines of an app, a group or a channel. An inherited or default value has no line.

use serde_json::{Map, Value, json};
use throng_output::failure::Failure;
use throng_protocol::cluster::{CAPPED_CHANNELS_MAX, CHANNELS_PER_GROUP_MAX};
use throng_protocol::limits::{
    BODY_BYTES_MAX, EXPANSION_KEYS_MAX, EXPANSION_VALUE_BYTES_MAX, MENTIONS_MAX, TARGETS_MAX,
};

use super::{Export, group_path, merge};
use crate::bulk::client::{FINISH_UPGRADE, escape};
use crate::history::settings::WORD_LIST_FIELDS;
use crate::history::structure::{items, pick, text};

impl Export<'_> {
    pub(super) async fn app_settings(&mut self) -> Result<(), Failure> {
        let app = json!({});
        let settings = self.read_setting("/v1/settings").await?;
        self.setting(&app, "app", &settings)?;
        let limits = self.read_setting("/v1/rate-limits").await?;
        for scope in ["group", "channel", "user"] {
            let defaults = rate_limits(&limits[scope], "default");
            self.setting(&json!({ "name": scope }), "rate_limits", &defaults)?;
        }
        let push = self.read_setting("/v1/push/policy").await?;
        self.setting(&app, "push_policy", &push["policy"])?;
        let lists = self.read_setting("/v1/moderation/word-lists").await?;
        for list in items(&lists["word_lists"]) {
            self.word_list(text(&list["name"])).await?;
        }
        let policy = self.read_setting("/v1/moderation/policy").await?;
        let policy = self.moderation(&policy).await?;
        self.setting(&app, "moderation", &pick(&policy, &["word_lists"]))
    }

    /// `owner` has the fields that name the group in the file.
    pub(super) async fn group_settings(&mut self, owner: &Value, group: &Value) -> Result<(), Failure> {
        let path = group_path(group);
        self.setting(owner, "limits", &lowered_limits(group))?;
        self.setting(owner, "presence", &pick(&group["presence"], &["visible"]))?;
        self.setting(
            owner,
            "reactions",
            &json!({ "allowed": group["allowed_reactions"] }),
        )?;
        if group["list_updates"]["interval_s"] != 1 {
            self.setting(owner, "list_updates", &group["list_updates"])?;
        }
        let push = self.read_setting(&format!("{path}/push/policy")).await?;
        self.setting(owner, "push_policy", &push["policy"])?;
        let policy = self.read_setting(&format!("{path}/moderation")).await?;
        if policy["default"] == false {
            let policy = self.moderation(&policy).await?;
            self.setting(owner, "moderation", &policy)?;
        }
        self.shared_settings(owner, &path).await
    }

    pub(super) async fn channel_settings(
        &mut self,
        owner: &Value,
        path: &str,
        channel: &Value,
    ) -> Result<(), Failure> {
        self.setting(owner, "retention", &channel["retention"])?;
        self.shared_settings(owner, path).await
    }

    /// The settings that both groups and channels have.
    async fn shared_settings(&mut self, owner: &Value, path: &str) -> Result<(), Failure> {
        let delivery = self.read_setting(&format!("{path}/delivery")).await?;
        self.setting(owner, "delivery", &pick(&delivery, &["mode", "max_rate"]))?;
        let default = self.read_setting(&format!("{path}/notifications")).await?;
        self.setting(owner, "notifications", &pick(&default, &["level"]))?;
        let limits = self.read_setting(&format!("{path}/rate-limits")).await?;
        self.setting(owner, "rate_limits", &rate_limits(&limits, "own"))
    }

    /// Writes the word lists of a policy, and returns the policy without its hook, which has a secret.
    async fn moderation(&mut self, policy: &Value) -> Result<Value, Failure> {
        let lists = items(&policy["word_lists"]);
        for name in lists {
            self.word_list(text(name)).await?;
        }
        if let Some(hook) = policy["hook"].as_str() {
            self.leave_out(format!(
                "the use of the pre-send hook {hook} by moderation policies"
            ));
        }
        Ok(json!({ "word_lists": lists }))
    }

    /// Writes a word list, unless the file has it.
    async fn word_list(&mut self, name: &str) -> Result<(), Failure> {
        if !self.word_lists.insert(name.to_owned()) {
            return Ok(());
        }
        let path = format!("/v1/moderation/word-lists/{}", escape(name));
        let list: Value = self.client.get(&path).await?;
        let list = merge(json!({ "words": [] }), &pick(&list, &WORD_LIST_FIELDS));
        self.setting(&json!({ "name": name }), "word_list", &list)
    }

    /// Null if the cluster version is too low to have the setting.
    async fn read_setting(&self, path: &str) -> Result<Value, Failure> {
        match self.client.get(path).await {
            Err(failure) if failure.next == FINISH_UPGRADE => Ok(Value::Null),
            result => result,
        }
    }

    /// Writes the fields of `value` that are set, if there are any. `false` and an empty list are values, so the line is not compacted.
    fn setting(&mut self, owner: &Value, setting: &str, value: &Value) -> Result<(), Failure> {
        let mut value = value.as_object().cloned().unwrap_or_default();
        value.retain(|_, field| !field.is_null() && *field != json!({}));
        if value.is_empty() {
            return Ok(());
        }
        self.write_exact(&merge(
            json!({ "type": "settings", "setting": setting, "value": value }),
            owner,
        ))
    }
}

/// Those of the limits in effect that have this source, as their route takes them.
pub(super) fn rate_limits(limits: &Value, source: &str) -> Value {
    let mut own = Map::new();
    for (kind, limit) in limits.as_object().into_iter().flatten() {
        if limit["source"] == source {
            let fields = ["rate", "per_seconds", "burst", "seconds", "count_only"];
            own.insert(kind.clone(), pick(limit, &fields));
        }
    }
    own.into()
}

/// The limits of a group that are below their maximum. The response does not tell a group's own limit from the cluster's default.
fn lowered_limits(group: &Value) -> Value {
    let is_super = group["members_max"].is_null();
    let channels = if is_super {
        CHANNELS_PER_GROUP_MAX
    } else {
        CAPPED_CHANNELS_MAX
    };
    let maxima = json!({
        "body_bytes": BODY_BYTES_MAX, "expansion_keys": EXPANSION_KEYS_MAX, "expansion_value_bytes": EXPANSION_VALUE_BYTES_MAX,
        "targets": TARGETS_MAX, "mentions": MENTIONS_MAX, "channels": channels,
    });
    let mut limits = group["limits"].as_object().cloned().unwrap_or_default();
    limits.retain(|name, limit| *limit != maxima[name]);
    limits.into()
}
