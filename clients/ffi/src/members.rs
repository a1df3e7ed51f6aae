//! Members and profiles.

use throng_client::{
    Client, DisplayInfoUpdate, GroupId, MemberMatches, MemberQuery, MemberSearch, ProfileUpdate, RoleId,
};

use crate::command::Reply;
use crate::execute::Outcome;
use crate::failure::Failure;
use crate::types::parse_name;
use crate::types::{convert, parse, texts};

// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Member {
    // The user's name.
    pub user: String,
    // The user's roles.
    pub roles: Vec<String>,
}

impl From<throng_client::Member> for Member {
    fn from(member: throng_client::Member) -> Self {
        Self {
            user: member.user.as_str().to_owned(),
            roles: texts(&member.roles, RoleId::as_str),
        }
    }
}

// A page of members.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct MemberPage {
    // The members. A page may be short, even empty, while `next` is set.
    pub members: Vec<Member>,
    // The cursor of the next page; absent on the last one.
    pub next: Option<String>,
    // The number of members of the whole group.
    pub count: u64,
}

// A member that a search has found.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct MemberMatch {
    pub user: String,
    // Empty for none.
    pub display_name: String,
    pub roles: Vec<String>,
}

impl From<MemberMatches> for Reply {
    fn from(matches: MemberMatches) -> Self {
        let mut members = Vec::new();
        for member in matches.members {
            members.push(MemberMatch {
                user: member.user.as_str().to_owned(),
                display_name: member.display_name,
                roles: texts(&member.roles, RoleId::as_str),
            });
        }
        Self::FoundMatches {
            members,
            is_incomplete: matches.incomplete,
        }
    }
}

// A user's profile. Unset fields are empty.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Profile {
    // The user's name.
    pub user: String,
    // The name to display.
    pub display_name: String,
    // The URL of the user's picture.
    pub avatar_url: String,
    // Application-defined text.
    pub data: String,
}

// The profile of a group or a channel. Unset fields are empty.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
#[non_exhaustive]
pub struct Heading {
    // The name to display.
    pub title: String,
    // The description.
    pub topic: String,
}

impl From<throng_client::DisplayInfo> for Reply {
    fn from(info: throng_client::DisplayInfo) -> Self {
        let title = info.title;
        let topic = info.topic;
        Self::FoundHeading {
            heading: Heading { title, topic },
        }
    }
}

pub(crate) async fn page(
    client: &Client,
    group: &GroupId,
    channel: Option<String>,
    cursor: Option<String>,
    limit: u32,
) -> Outcome {
    let channel = channel.map(|name| parse_name("channel", &name)).transpose()?;
    let query = MemberQuery::default().limit(limit);
    let query = channel.into_iter().fold(query, MemberQuery::channel);
    let query = cursor.into_iter().fold(query, MemberQuery::cursor);
    let response = client.members(group, query).await?;
    let page = MemberPage {
        members: convert(response.members),
        next: response.next,
        count: response.count,
    };
    Ok(Reply::FoundMembers { page })
}

pub(crate) async fn find(client: &Client, group: &GroupId, users: &[String]) -> Outcome {
    let members = convert(client.find_members(group, &parse("users", users)?).await?);
    Ok(Reply::NamedMembers { members })
}

pub(crate) fn search(prefix: String, channel: Option<&str>, limit: u32) -> Result<MemberSearch, Failure> {
    let search = MemberSearch::new(prefix).limit(limit);
    Ok(match channel {
        Some(name) => search.channel(parse_name("channel", name)?),
        None => search,
    })
}

impl From<throng_client::Profile> for Profile {
    fn from(profile: throng_client::Profile) -> Self {
        Self {
            user: profile.user.as_str().to_owned(),
            display_name: profile.display_name,
            avatar_url: profile.avatar_url,
            data: profile.data,
        }
    }
}

pub(crate) fn stored_profile(client: &Client, user: &str) -> Outcome {
    let profile = client.stored_profile(&parse_name("user", user)?)?;
    Ok(Reply::FoundProfiles {
        profiles: profile.into_iter().map(Profile::from).collect(),
    })
}

/// Returns the profiles in the order of `users`.
pub(crate) async fn profiles(client: &Client, users: &[String]) -> Outcome {
    let users = parse("users", users)?;
    let mut by_user = client.profiles(&users).await?;
    let profiles = users
        .iter()
        .filter_map(|user| by_user.remove(user))
        .map(Profile::from);
    Ok(Reply::FoundProfiles {
        profiles: profiles.collect(),
    })
}

pub(crate) fn profile_update(
    display_name: Option<String>,
    avatar_url: Option<String>,
    data: Option<String>,
) -> ProfileUpdate {
    let update = display_name
        .into_iter()
        .fold(ProfileUpdate::default(), ProfileUpdate::display_name);
    let update = avatar_url.into_iter().fold(update, ProfileUpdate::avatar_url);
    data.into_iter().fold(update, ProfileUpdate::data)
}

pub(crate) fn display_info_update(title: Option<String>, topic: Option<String>) -> DisplayInfoUpdate {
    let update = title
        .into_iter()
        .fold(DisplayInfoUpdate::default(), DisplayInfoUpdate::title);
    topic.into_iter().fold(update, DisplayInfoUpdate::topic)
}
