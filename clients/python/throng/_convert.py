"""Conversions to the SDK's types from those of the generated bindings, which applications never see."""

from pathlib import Path
from typing import Any

from . import _native
from ._errors import from_failure
from ._groups import Fence, GroupChannel, Heading, Member, MemberPage, Profile, ProfileChange, Rights
from ._messages import (
    Ack,
    Attachment,
    BlockVersions,
    Entry,
    Event,
    Gone,
    IndexedPage,
    Kind,
    Mentions,
    Missing,
    NotLoaded,
    Page,
    Position,
    Quote,
    Reaction,
    Row,
    ShownReaction,
    Signal,
    Skip,
    SkipReason,
    ThreadSummary,
)
from ._moderation import BannedUser, ReportedMessage, ReportedVersion, ReportReason
from ._notifications import effective_level
from ._pending import ChatItem, ChatSplice, PendingMessage, SendStatus
from ._presence import Audience
from ._time import from_millis
from ._unread import ChannelUnread, GroupUnread, LastMessage, ListedChannel, Mention, MentionPage

#: The bindings, for their enums: the variants are attached at run time, where a type checker cannot follow.
ffi: Any = _native

_KINDS = {kind.value: kind for kind in Kind}


def position(native: _native.Place) -> Position:
    return Position(native.epoch, native.seq)


def ack(native: _native.Ack) -> Ack:
    return Ack(place=position(native.place), ts_ms=native.ts_ms, repeat=native.repeat)


def reactions(native: list[_native.Reaction]) -> dict[str, Reaction]:
    return {
        reaction.reaction: Reaction(count=reaction.count, users=reaction.users, is_mine=reaction.is_mine)
        for reaction in native
    }


def entry(native: _native.LogEntry) -> Entry:
    mentions = native.mentions
    return Entry(
        place=position(native.place),
        ts_ms=native.ts_ms,
        kind=_KINDS.get(native.kind_number, Kind.OTHER),
        id=native.id,
        sender=native.sender,
        body=native.body,
        target=native.target,
        is_gone=native.gone is not None,
        expansion=native.expansion,
        gone=None if native.gone is None else Gone[native.gone.name],
        version=native.version,
        content_type=native.content_type,
        quote=_quote(native.quote),
        mentions=Mentions(
            users=mentions.users, roles=mentions.roles, user_groups=mentions.user_groups, all=mentions.all
        ),
        targets=native.targets,
        uncounted=native.uncounted,
        low_priority=native.low_priority,
        removed_keys=native.removed_keys,
        is_system=native.is_system,
        expansion_incomplete=native.expansion_incomplete,
        reactions=reactions(native.reactions),
        edited_at=None if native.edited_ms is None else from_millis(native.edited_ms),
        reaction_counts={item.reaction: item.count for item in native.reaction_counts},
        shown_reactions=[
            ShownReaction(reaction=item.reaction, count=item.count, is_own=item.is_own)
            for item in native.shown_reactions
        ],
        thread_root=None if native.thread_root is None else position(native.thread_root),
        replies=None if native.replies is None else _thread_summary(native.replies),
        pinned_at=None if native.pinned_ms is None else from_millis(native.pinned_ms),
        attachments=[Attachment(**vars(item)) for item in native.attachments],
    )


def _quote(native: _native.Quote | None) -> Quote | None:
    return None if native is None else Quote(position(native.place), native.channel)


def _thread_summary(native: _native.ThreadSummary) -> ThreadSummary:
    return ThreadSummary(count=native.count, last=native.last, last_at=from_millis(native.last_ms))


def indexed_page(native: Any) -> IndexedPage:
    return IndexedPage(messages=[entry(item) for item in native.messages], next=native.next)


def receipts(native: dict[str, _native.Place]) -> dict[str, Position]:
    return {user: position(read) for user, read in native.items()}


def page(native: _native.EntryPage) -> Page:
    return Page(entries=[entry(item) for item in native.entries], head=position(native.head), oldest=native.oldest)


def versions(native: _native.BlockVersions) -> BlockVersions:
    changed = {block.block: block.version for block in native.changed}
    return BlockVersions(changed=changed, through=native.through, head=position(native.head), oldest=native.oldest)


def event(native: Any) -> Event:
    if isinstance(native, ffi.StreamEvent.DELIVERED):
        return entry(native.entry)
    skip = None if native.skip is None else _skip(native.skip)
    return Missing(position(native.after), position(native.up_to), for_good=native.for_good, skip=skip)


def _skip(native: _native.Skip) -> Skip:
    reason = SkipReason[native.reason.name]
    return Skip(reason=reason, messages=native.messages, changed=tuple(native.changed), revalidate=native.revalidate)


def audience(native: _native.Audience) -> Audience:
    return Audience(typists=list(native.typists), typing=native.typing, viewers=native.viewers)


def signal(event: Any) -> Signal:
    native: _native.Signal = event.signal
    return Signal(
        group=native.group,
        channel=native.channel,
        sender=native.sender,
        sent_at=from_millis(native.sent_ms),
        content_type=native.content_type,
        body=native.body,
        is_typing=native.is_typing,
    )


def profile_change(event: Any) -> ProfileChange:
    return ProfileChange(users=event.users, groups=event.groups, all=event.all)


def row(native: Any) -> Row:
    if isinstance(native, ffi.ChatRow.LOADED):
        return entry(native.entry)
    return NotLoaded(native.after, native.before, skipped=native.skipped)


def pending_message(native: Any) -> PendingMessage:
    status = next(item for item in SendStatus if isinstance(native.status, getattr(ffi.SendStatus, item.name)))
    return PendingMessage(
        group=native.group,
        channel=native.channel,
        id=native.id,
        created_at=from_millis(native.created_ms),
        body=native.body,
        content_type=native.content_type,
        quote=_quote(native.quote),
        thread_root=None if native.thread_root is None else position(native.thread_root),
        attachments=[Attachment(**vars(item)) for item in native.attachments],
        local_paths={id: Path(path) for id, path in native.local_paths.items()},
        status=status,
        progress=(native.status.sent, native.status.total) if status is SendStatus.UPLOADING else None,
        error=from_failure(native.status) if status is SendStatus.FAILED else None,
    )


def splice(native: _native.RowSplice) -> ChatSplice:
    inserted = [ChatItem(row.key, _content(row.content)) for row in native.inserted]
    return ChatSplice(index=native.index, removed=native.removed, inserted=inserted)


def _content(native: Any) -> Row | PendingMessage:
    if isinstance(native, ffi.RowContent.GAP):
        return NotLoaded(native.after, native.before, skipped=native.skipped)
    return entry(native.entry) if isinstance(native, ffi.RowContent.MESSAGE) else pending_message(native.message)


def listed_channels(view: _native.ListView, *, include_hidden: bool) -> list[ListedChannel]:
    return [
        ListedChannel(
            group=native.group,
            channel=native.channel,
            unread=native.unread,
            mentions=native.mentions,
            is_private=native.is_private,
            is_pinned=native.is_pinned,
            has_draft=native.has_draft,
            last=None if native.last is None else _last_message(native.last),
            group_title=native.group_title,
            title=native.title,
            is_hidden=native.is_hidden,
            head=position(native.head),
            read=position(native.read),
            notifications=effective_level(native.notifications),
            badge=native.badge,
            is_stale=native.is_stale,
            peer=native.peer,
        )
        for native in view.rows
        if include_hidden or not native.is_hidden
    ]


def _last_message(native: _native.Preview) -> LastMessage:
    return LastMessage(
        seq=native.seq,
        at_s=native.at_s,
        is_gone=native.is_gone,
        sender=native.sender,
        body=native.body,
        content_type=native.content_type,
    )


def channel_unread(native: _native.ChannelUnread) -> ChannelUnread:
    return ChannelUnread(
        channel=native.channel,
        unread=native.unread,
        mentions=native.mentions,
        head=position(native.head),
        read=position(native.read),
    )


def group_unread(native: _native.GroupUnread) -> GroupUnread:
    return GroupUnread(group=native.group, unread=native.unread, mentions=native.mentions)


def mention_page(native: _native.MentionPage) -> MentionPage:
    return MentionPage(
        mentions=[_mention(item) for item in native.mentions],
        next=native.next,
        more=native.more,
        missing=native.missing,
    )


def _mention(native: _native.Mention) -> Mention:
    return Mention(
        channel=native.channel,
        place=position(native.place),
        mentioned_at=from_millis(native.ts_ms),
        sender=native.sender,
        by_name=native.by_name,
        by_role=native.by_role,
        by_user_group=native.by_user_group,
        by_all=native.by_all,
    )


def group_channel(native: _native.GroupChannel) -> GroupChannel:
    return GroupChannel(
        channel=native.channel,
        is_private=native.is_private,
        is_archived=native.is_archived,
        is_default=native.is_default,
    )


def rights(native: _native.Rights) -> Rights:
    muted_until = None if native.muted_until_ms is None else from_millis(native.muted_until_ms)
    return Rights(permissions=native.permissions, roles=native.roles, muted_until=muted_until)


def fence(native: _native.Fence) -> Fence:
    return Fence(pending=native.pending, more=native.more)


def banned_user(native: _native.BannedUser) -> BannedUser:
    until = None if native.until_ms is None else from_millis(native.until_ms)
    return BannedUser(user=native.user, until=until, by=native.by, reason=native.reason, is_locked=native.is_locked)


def reported_version(native: _native.ReportedVersion) -> ReportedVersion:
    reported_at = from_millis(native.reported_ms)
    return ReportedVersion(reported_at=reported_at, body=native.body, is_truncated=native.is_truncated)


def reported_message(native: _native.ReportedMessage) -> ReportedMessage:
    return ReportedMessage(
        channel=native.channel,
        place=position(native.place),
        reported_at=from_millis(native.reported_ms),
        reasons=[ReportReason(name) for name in native.reasons],
        sender=native.sender,
        versions=[reported_version(version) for version in native.versions],
        content_type=native.content_type,
        attachments=[Attachment(**vars(item)) for item in native.attachments],
    )


def member(native: _native.Member) -> Member:
    return Member(user=native.user, roles=native.roles)


def member_page(native: _native.MemberPage) -> MemberPage:
    return MemberPage(members=[member(item) for item in native.members], next=native.next, count=native.count)


def profile(native: _native.Profile) -> Profile:
    return Profile(user=native.user, display_name=native.display_name, avatar_url=native.avatar_url, data=native.data)


def heading(native: _native.Heading) -> Heading:
    return Heading(title=native.title, topic=native.topic)
