//! The endpoints that manage word lists, and apply them to a text.

mod warnings;

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::moderation::{
    self, ModerationChange, ModerationRequest, WordAction, WordListInfo,
};
use throng_protocol::code::Code;
use throng_protocol::ids::GroupId;
use throng_protocol::limits::BODY_BYTES_MAX;
use throng_protocol::rpc;

use super::{DeletedListOrHook, NamedResource, change, read};
use crate::Api;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::input::Input;
#[cfg(test)]
use crate::openapi::responses::NeedsVersion4;

/// The effect of a word list.
#[derive(Debug, Clone, Copy, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
enum WordListAction {
    /// Rejects a text that has one of the words.
    Reject,
    /// Replaces each character of the word with `*`.
    Mask,
}

/// A word list to create or replace.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct NewWordList {
    action: WordListAction,
    /// Words and phrases. All lists of an app together have at most 20,000 words and exceptions.
    #[cfg_attr(test, schema(example = json!(["spam", "buy now"])))]
    words: Vec<String>,
    /// Harmless words and phrases. A word of this list does not count where one of them contains it.
    /// Default: none. Needs cluster version 5.
    exceptions: Option<Vec<String>>,
    /// Whether a `*` at the start or the end of a word or an exception stands for any letters.
    /// Default: false. Needs cluster version 5.
    wildcards: Option<bool>,
}

/// A word list.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct WordList {
    /// The name.
    name: String,
    /// `reject` or `mask`.
    action: &'static str,
    /// The number of words.
    count: usize,
    /// The number of exceptions.
    exception_count: usize,
    /// Whether a `*` at the start or the end of an entry is a wildcard.
    wildcards: bool,
    /// The words as they were given; only in the response to a `GET` of one list.
    #[serde(skip_serializing_if = "Option::is_none")]
    words: Option<Vec<String>>,
    /// The exceptions as they were given; only in the response to a `GET` of one list.
    #[serde(skip_serializing_if = "Option::is_none")]
    exceptions: Option<Vec<String>>,
    /// Descriptions of entries that are probably mistakes, for a person to read; only in the response to a `PUT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    warnings: Option<Vec<String>>,
}

impl From<WordListInfo> for WordList {
    fn from(info: WordListInfo) -> Self {
        Self {
            name: info.name,
            action: action_name(info.action),
            count: info.words,
            exception_count: info.exceptions,
            wildcards: info.wildcards,
            words: None,
            exceptions: None,
            warnings: None,
        }
    }
}

/// The word lists of an app.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct WordLists {
    /// The lists, ordered by name.
    word_lists: Vec<WordList>,
}

/// A text to check.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct TextCheck {
    /// The text.
    text: String,
    /// The group whose policy applies. Without one, or for a group that does not exist, the app's default applies.
    #[cfg_attr(test, schema(value_type = Option<String>))]
    group: Option<GroupId>,
}

/// The result of a check.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct CheckedText {
    /// `allow`, `mask` or `reject`.
    action: &'static str,
    /// The masked text, or else the original.
    text: String,
}

/// Validates a list as its route does, and its entries as the meta shard does.
pub(crate) fn check_word_list(name: &str, body: &str) -> Result<(), ApiError> {
    crate::webhooks::check_name(name)?;
    let list: NewWordList = crate::setting_checks::parse(body)?;
    let max = moderation::WORD_BYTES_MAX;
    let is_invalid = |word: &String| !(1..=max).contains(&word.len()) || word.contains(char::is_control);
    for (field, entries) in [
        ("words", list.words),
        ("exceptions", list.exceptions.unwrap_or_default()),
    ] {
        if let Some(index) = entries.iter().position(is_invalid) {
            let text = format!("`{field}[{index}]`: a word has 1 to {max} bytes and no control characters");
            return Err(ApiError::invalid(text));
        }
    }
    Ok(())
}

fn action_name(action: WordAction) -> &'static str {
    match action {
        WordAction::Reject => "reject",
        WordAction::Mask => "mask",
    }
}

/// List the app's word lists
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/moderation/word-lists",
    responses((status = OK, description = "The lists, without their words", body = WordLists), NeedsVersion4),
))]
pub(super) async fn list_word_lists(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
) -> Result<Json<WordLists>, ApiError> {
    let lists = read(&api, &app, None).await?.0.word_lists.into_iter();
    let word_lists = lists.map(WordList::from).collect();
    Ok(Json(WordLists { word_lists }))
}

/// Create or replace a word list
///
/// It applies wherever a policy selects it. It replaces the whole list, including its exceptions. Idempotent.
#[cfg_attr(test, utoipa::path(
    put,
    path = "/v1/moderation/word-lists/{name}",
    request_body = NewWordList,
    responses(
        (status = OK, description = "The list with any warnings, and without its words", body = WordList),
        (status = FORBIDDEN, description = "The cluster version is too low, or the app has 64 lists"),
    ),
))]
pub(super) async fn put_word_list(
    State(api): State<Api>,
    NamedResource { app, name, .. }: NamedResource,
    Input(new): Input<NewWordList>,
) -> Result<Json<WordList>, ApiError> {
    let action = match new.action {
        WordListAction::Reject => WordAction::Reject,
        WordListAction::Mask => WordAction::Mask,
    };
    let list = moderation::WordList {
        action,
        words: new.words,
        exceptions: new.exceptions.unwrap_or_default(),
        wildcards: new.wildcards.unwrap_or_default(),
    };
    let mut response = WordList::from(list.info(name.clone(), 0));
    response.warnings = Some(warnings::of(&list));
    change(&api, &app, ModerationChange::PutWordList { name, list }).await?;
    Ok(Json(response))
}

/// Get a word list with its words
#[cfg_attr(test, utoipa::path(
    get,
    path = "/v1/moderation/word-lists/{name}",
    responses(
        (status = OK, description = "The list", body = WordList),
        NeedsVersion4,
        (status = NOT_FOUND, description = "No such word list"),
    ),
))]
pub(super) async fn get_word_list(
    State(api): State<Api>,
    list: NamedResource,
) -> Result<Json<WordList>, ApiError> {
    let app = list.app;
    let name = list.name.clone();
    match api.call(rpc!(ModerationRequest::Words { app, name })).await? {
        Some(stored) => {
            let mut response = WordList::from(stored.info(list.name, 0));
            response.words = Some(stored.words);
            response.exceptions = Some(stored.exceptions);
            Ok(Json(response))
        }
        None => Err(ApiError::new(
            Code::TargetUnknown,
            format!("there is no word list {}", list.name),
        )),
    }
}

/// Delete a word list
///
/// Policies keep its name, so a new list of that name applies at once. Idempotent.
#[cfg_attr(test, utoipa::path(
    delete,
    path = "/v1/moderation/word-lists/{name}",
    responses((status = OK, description = "The list does not exist any more", body = DeletedListOrHook), NeedsVersion4),
))]
pub(super) async fn delete_word_list(
    State(api): State<Api>,
    NamedResource { app, name, .. }: NamedResource,
) -> Result<Json<DeletedListOrHook>, ApiError> {
    let (config, _) = read(&api, &app, None).await?;
    let existed = config.word_lists.iter().any(|list| list.name == name);
    change(
        &api,
        &app,
        ModerationChange::DeleteWordList { name: name.clone() },
    )
    .await?;
    Ok(Json(DeletedListOrHook { name, existed }))
}

/// Apply the word lists to a text
///
/// For text that the back end stores or sends for a user. It calls no hook.
#[cfg_attr(test, utoipa::path(
    post,
    path = "/v1/moderation/check",
    request_body = TextCheck,
    responses(
        (status = OK, description = "The action, and the text to use", body = CheckedText),
        NeedsVersion4,
        (status = PAYLOAD_TOO_LARGE, description = "The text exceeds 128 KiB"),
    ),
))]
pub(super) async fn check_text(
    State(api): State<Api>,
    Caller { app, .. }: Caller,
    Input(TextCheck { text, group }): Input<TextCheck>,
) -> Result<Json<CheckedText>, ApiError> {
    if text.len() > BODY_BYTES_MAX {
        return Err(ApiError::too_large(format!(
            "`text` exceeds {BODY_BYTES_MAX} bytes"
        )));
    }
    let (action, text) = api
        .call(rpc!(ModerationRequest::Check { app, group, text }))
        .await?;
    let action = action.map_or("allow", action_name);
    Ok(Json(CheckedText { action, text }))
}
