//! The enums nested in requests. Their variants have no rows in `table.rs`: they share the wire version and peers of their request.
//!
//! A new variant does not compile until it is listed here. Older nodes cannot decode it, so first give it a row of its own in
//! `table.rs`, and in the `spec` of each command of `throng-state` that carries it.

use crate::cluster::events::WebhookChange;
use crate::cluster::invitations::JoinPolicy;
use crate::cluster::moderation::ModerationChange;
use crate::cluster::push::{MemberSelection, MessageSelection};
use crate::cluster::{
    AccessQuery, AppChange, MemberQuery, NodesChange, NotifyChange, Selection, ShardsChange,
};
use crate::model::{AccessChange, ChannelPrefsChange, FenceKind};

/// Fails to compile unless the lists name every variant of their enums.
#[doc(hidden)]
#[macro_export]
macro_rules! declared_variants {
    ($($name:ident: $($variant:ident),+;)+) => {
        $(const _: fn(&$name) = |value| match value {
            $($name::$variant { .. })|+ => {}
        };)+
    };
}

declared_variants! {
    AccessChange: SetList, LetIn, PutOut, PutUserGroup, RemoveUserGroup, Fill, TakeOut, DeleteChannel, SetDefault,
        SetClosed, DeleteGroup;
    AccessQuery: List, Listed, UserGroups, UserGroup, Channel;
    AppChange: Create, Delete, AddKey, RemoveKey, RemoveApiKey;
    FenceKind: Kick, Left, Mute, Rights, Access, Channel;
    ChannelPrefsChange: Pin, Hide, Draft;
    JoinPolicy: Open, Invitation, Locked;
    MemberQuery: Page, Find;
    MemberSelection: Listed, Walk;
    MessageSelection: Range, Listed;
    ModerationChange: PutWordList, DeleteWordList, PutHook, DeleteHook, SetPolicy, SelectWordLists;
    NodesChange: Add, Replace, Remove;
    NotifyChange: Global, QuietHours, Level;
    Selection: All, Super, NoDirect, Named;
    ShardsChange: Balance, Move, Add, SetClosed, Assign, Dissolve;
    WebhookChange: Put, Delete, SetPaused, Seek, Rotate, Progress;
}
