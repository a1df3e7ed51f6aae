//! Closed groups and the search by name across an upgrade: no group is created open instead, a lock stays, and old users get indexed.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use throng_client::{Code, GroupId, InvitationOptions};
use throng_protocol::model::ClusterVersion;

use crate::ctl::Ctl;
use crate::deployment::eventually;
use crate::sdk;

/// The group that the release closes.
const LOCKED: &str = "locked";

/// Closes a group and names a user, on the nodes of a release.
pub fn close_and_name(ctl: &Ctl, released: ClusterVersion) -> Result<()> {
    let group = format!("groups/{LOCKED}");
    ctl.api("PUT", &group, &json!({"creator": "ann"}))?;
    ctl.api("PUT", &format!("{group}/policy"), &json!({"join": "closed"}))?;
    ctl.api(
        "POST",
        &format!("{group}/members"),
        &json!({"users": ["Quentin", "Zoë"]}),
    )?;
    if released.stores_profiles() {
        ctl.api(
            "PATCH",
            "users/ann/profile",
            &json!({"display_name": "Ann Müller"}),
        )?;
    }
    Ok(())
}

/// While the cluster version is that of a release, neither a client nor a back end can create a closed group.
pub async fn refuses_closed_groups(ctl: &Ctl) -> Result<()> {
    let ann = sdk::connect(&ctl.binary, &ctl.cluster, "ann", 0).await?;
    let asked = ann.create_group_with_policy(&GroupId::new("family")?, true).await;
    ann.close().await;
    let is_refused = matches!(&asked, Err(error) if error.code == Some(Code::NotSupported));
    ensure!(
        is_refused,
        "a client's closed group is not refused as unsupported: {asked:?}"
    );
    let closed = json!({"creator": "ann", "policy": {"join": "closed"}});
    for (method, body, name) in [
        ("PUT", closed, "not_supported"),
        ("GET", Value::Null, "group_unknown"),
    ] {
        let called = ctl.api(method, "groups/family", &body);
        let is_refused = matches!(&called, Err(error) if error.to_string().contains(name));
        ensure!(
            is_refused,
            "{method} of a closed group is not `{name}`: {called:?}"
        );
    }
    Ok(())
}

/// The group of [`close_and_name`] is locked until the app allows invitations, and its users are found.
pub async fn invite_and_search(ctl: &Ctl, released: ClusterVersion) -> Result<()> {
    let (ann, group) = (
        sdk::connect(&ctl.binary, &ctl.cluster, "ann", 0).await?,
        GroupId::new(LOCKED)?,
    );
    let invite = async || {
        ann.create_invitation(&group, InvitationOptions::default())
            .await
            .map(drop)
    };
    for asked in [invite().await, ann.set_join_policy(&group, false).await] {
        let is_refused = matches!(&asked, Err(error) if error.code == Some(Code::Forbidden));
        ensure!(
            is_refused,
            "a group that the release has closed is not locked: {asked:?}"
        );
    }
    let policy = json!({"join": "closed", "invitations": true});
    ctl.api("PUT", &format!("groups/{LOCKED}/policy"), &policy)?;
    invite().await?;
    ann.close().await;

    let named = released.stores_profiles().then_some(("mull", "ann"));
    for (prefix, user) in [("quen", "Quentin"), ("zoe", "Zoë")].into_iter().chain(named) {
        let path = format!("user-search?prefix={prefix}");
        let complete = eventually(async || {
            let page: Value = serde_json::from_str(&ctl.api("GET", &path, &Value::Null)?)?;
            ensure!(page["incomplete"] == false, "the names are not indexed: {page}");
            Ok(page)
        });
        let page = complete.await?;
        ensure!(
            page["users"][0]["user"] == user,
            "`{prefix}` does not find {user}: {page}"
        );
    }
    Ok(())
}
