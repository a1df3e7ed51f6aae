//! The actor and the reason of a sanction, in requests and in responses.

use serde::Deserialize;
use throng_protocol::cluster::sanctions::Note;
use throng_protocol::ids::{GroupId, UserId, UserNumber};

use crate::Api;
use crate::access_requests::Actor;
use crate::caller::{Caller, Identity};
use crate::error::ApiError;

/// The actor and the reason of a request.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub struct Sanctioner {
    /// The acting member, who needs the same permissions as in a client; defaults to the app.
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub by: Option<UserId>,
    /// The employee for whom the app acts, who need not be a user; at most 256 bytes. Needs cluster version 5.
    pub staff: Option<String>,
    /// The reason; at most 512 bytes. Needs cluster version 5.
    pub reason: Option<String>,
}

impl Sanctioner {
    /// With the name of the caller's staff token, if it has one.
    pub fn attributed(mut self, identity: &Identity) -> Result<Self, ApiError> {
        self.staff = identity.staff(self.by.as_ref(), self.staff)?;
        Ok(self)
    }

    /// The validated note.
    pub fn note(&self) -> Result<Note, ApiError> {
        if self.by.is_some() && self.staff.is_some() {
            return Err(
                ApiError::invalid("pass either a member as `by`, or an employee as `staff`")
                    .with_fields(&["staff"]),
            );
        }
        note(self.staff.clone(), self.reason.clone())
    }

    /// The member's user number, or `None` for the app, and the note.
    pub async fn resolve(
        self,
        api: &Api,
        caller: &Caller,
        group: &GroupId,
    ) -> Result<(Option<UserNumber>, Note), ApiError> {
        let actor = self.attributed(&caller.identity)?;
        let note = actor.note()?;
        Ok((
            Actor { by: actor.by }.number(api, &caller.app, group).await?,
            note,
        ))
    }
}

/// The validated note of a request of the app.
pub fn note(staff: Option<String>, reason: Option<String>) -> Result<Note, ApiError> {
    let note = Note {
        staff: staff.unwrap_or_default(),
        reason: reason.unwrap_or_default(),
    };
    note.check()
        .map_err(|(field, cause)| ApiError::invalid(cause).with_fields(&[field]))?;
    Ok(note)
}

/// Declares a response that ends with the actor and the reason of a sanction. With `serde(flatten)`, its schema would become an `allOf`, which
/// changes generated clients.
macro_rules! with_actor {
    ($(#[$meta:meta])* $vis:vis struct $name:ident { $($fields:tt)* }) => {
        $(#[$meta])*
        #[derive(Debug, Default, Serialize)]
        #[cfg_attr(test, derive(utoipa::ToSchema))]
        $vis struct $name {
            $($fields)*
            /// The member who imposed or lifted the sanction, or with `member.joined` the inviter; null for the app. Absent otherwise, and
            /// before cluster version 5. The name of an erased user is replaced.
            #[serde(skip_serializing_if = "Option::is_none")]
            #[cfg_attr(test, schema(value_type = Option<String>))]
            pub(crate) by: Option<serde_json::Value>,
            /// That member's user number.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub(crate) by_number: Option<u64>,
            /// The employee whom the app has named.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub(crate) staff: Option<String>,
            /// The reason, if one was given. Erasing the sanctioned user removes it.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub(crate) reason: Option<String>,
        }

        impl $name {
            /// Sets the fields of the actor.
            pub(crate) fn with_actor(mut self, actor: Option<throng_protocol::cluster::sanctions::Attribution>) -> Self {
                if let Some(actor) = actor {
                    self.by = Some(actor.by.as_ref().map(|(user, _)| user.as_str()).into());
                    self.by_number = actor.by.map(|(_, number)| number.0);
                    self.staff = $crate::sanctions::non_empty(actor.note.staff);
                    self.reason = $crate::sanctions::non_empty(actor.note.reason);
                }
                self
            }
        }
    };
}
pub(crate) use with_actor;

/// A field of a note as JSON.
pub fn non_empty(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}
