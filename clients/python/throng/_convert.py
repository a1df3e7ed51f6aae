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
    Place,
    Quote,
    Reaction,
    Row,
    ShownReaction,
    Signal,
    Skip,
    SkipReason,
    ThreadSummary,
)
from ._moderation import BannedUser, ReportedMessage, ReportReason
from ._notifications import effective_level
from ._pending import ChatItem, ChatSplice, PendingMessage, SendStatus
from ._presence import Audience
from ._time import from_millis
from ._unread import ChannelUnread, GroupUnread, LastMessage, Listed, Mention, MentionPage

#: The bindings, for their enums: the variants are attached at run time, where a type checker cannot follow.
ffi: Any = _native

_KINDS = {kind.value: kind for kind in Kind}


def place(of: _native.Place) -> Place:
    return Place(of.epoch, of.seq)


def ack(of: _native.Ack) -> Ack:
    return Ack(place=place(of.place), ts_ms=of.ts_ms, repeat=of.repeat)


def reactions(of: list[_native.Reaction]) -> dict[str, Reaction]:
    return {one.reaction: Reaction(count=one.count, users=one.users, is_mine=one.is_mine) for one in of}


def entry(of: _native.LogEntry) -> Entry:
    named = of.mentions
    return Entry(
        place=place(of.place),
        ts_ms=of.ts_ms,
        kind=_KINDS.get(of.kind_number, Kind.OTHER),
        id=of.id,
        sender=of.sender,
        body=of.body,
        target=of.target,
        is_gone=of.gone is not None,
        expansion=of.expansion,
        gone=None if of.gone is None else Gone[of.gone.name],
        version=of.version,
        content_type=of.content_type,
        quote=_quote(of.quote),
        mentions=Mentions(users=named.users, roles=named.roles, user_groups=named.user_groups, all=named.all),
        targets=of.targets,
        uncounted=of.uncounted,
        low_priority=of.low_priority,
        removed_keys=of.removed_keys,
        is_system=of.is_system,
        expansion_incomplete=of.expansion_incomplete,
        reactions=reactions(of.reactions),
        edited_at=None if of.edited_ms is None else from_millis(of.edited_ms),
        reaction_counts={one.reaction: one.count for one in of.reaction_counts},
        shown_reactions=[
            ShownReaction(reaction=one.reaction, count=one.count, is_own=one.is_own) for one in of.shown_reactions
        ],
        thread_root=None if of.thread_root is None else place(of.thread_root),
        replies=None if of.replies is None else _thread_summary(of.replies),
        pinned_at=None if of.pinned_ms is None else from_millis(of.pinned_ms),
        attachments=[Attachment(**vars(one)) for one in of.attachments],
    )


def _quote(of: _native.Quote | None) -> Quote | None:
    return None if of is None else Quote(place(of.place), of.channel)


def _thread_summary(of: _native.ThreadSummary) -> ThreadSummary:
    return ThreadSummary(count=of.count, last=of.last, last_at=from_millis(of.last_ms))


def indexed_page(of: Any) -> IndexedPage:
    return IndexedPage(messages=[entry(one) for one in of.messages], next=of.next)


def receipts(of: dict[str, _native.Place]) -> dict[str, Place]:
    return {user: place(read) for user, read in of.items()}


def page(of: _native.EntryPage) -> Page:
    return Page(entries=[entry(one) for one in of.entries], head=place(of.head), oldest=of.oldest)


def versions(of: _native.BlockVersions) -> BlockVersions:
    changed = {one.block: one.version for one in of.changed}
    return BlockVersions(changed=changed, through=of.through, head=place(of.head), oldest=of.oldest)


def event(of: Any) -> Event:
    if isinstance(of, ffi.StreamEvent.DELIVERED):
        return entry(of.entry)
    skip = None if of.skip is None else _skip(of.skip)
    return Missing(place(of.after), place(of.up_to), for_good=of.for_good, skip=skip)


def _skip(of: _native.Skip) -> Skip:
    reason = SkipReason[of.reason.name]
    return Skip(reason=reason, messages=of.messages, changed=tuple(of.changed), revalidate=of.revalidate)


def audience(of: _native.Audience) -> Audience:
    return Audience(typists=list(of.typists), typing=of.typing, viewers=of.viewers)


def signal(event: Any) -> Signal:
    of: _native.Signal = event.signal
    return Signal(
        group=of.group,
        channel=of.channel,
        sender=of.sender,
        sent_at=from_millis(of.sent_ms),
        content_type=of.content_type,
        body=of.body,
        is_typing=of.is_typing,
    )


def profile_change(event: Any) -> ProfileChange:
    return ProfileChange(users=event.users, groups=event.groups, all=event.all)


def row(of: Any) -> Row:
    if isinstance(of, ffi.ChatRow.LOADED):
        return entry(of.entry)
    return NotLoaded(of.after, of.before, skipped=of.skipped)


def pending_message(of: Any) -> PendingMessage:
    status = next(one for one in SendStatus if isinstance(of.status, getattr(ffi.SendStatus, one.name)))
    return PendingMessage(
        group=of.group,
        channel=of.channel,
        id=of.id,
        created_at=from_millis(of.created_ms),
        body=of.body,
        content_type=of.content_type,
        quote=_quote(of.quote),
        thread_root=None if of.thread_root is None else place(of.thread_root),
        attachments=[Attachment(**vars(one)) for one in of.attachments],
        local_paths={id: Path(path) for id, path in of.local_paths.items()},
        status=status,
        progress=(of.status.sent, of.status.total) if status is SendStatus.UPLOADING else None,
        error=from_failure(of.status) if status is SendStatus.FAILED else None,
    )


def splice(of: _native.RowSplice) -> ChatSplice:
    inserted = [ChatItem(row.key, _content(row.content)) for row in of.inserted]
    return ChatSplice(index=of.index, removed=of.removed, inserted=inserted)


def _content(of: Any) -> Row | PendingMessage:
    if isinstance(of, ffi.RowContent.GAP):
        return NotLoaded(of.after, of.before, skipped=of.skipped)
    return entry(of.entry) if isinstance(of, ffi.RowContent.MESSAGE) else pending_message(of.message)


def listed(view: _native.ListView, *, include_hidden: bool) -> list[Listed]:
    return [
        Listed(
            group=of.group,
            channel=of.channel,
            unread=of.unread,
            mentions=of.mentions,
            is_private=of.is_private,
            is_pinned=of.is_pinned,
            has_draft=of.has_draft,
            last=None if of.last is None else _last_message(of.last),
            group_title=of.group_title,
            title=of.title,
            is_hidden=of.is_hidden,
            head=place(of.head),
            read=place(of.read),
            notifications=effective_level(of.notifications),
            badge=of.badge,
            is_stale=of.is_stale,
            peer=of.peer,
        )
        for of in view.rows
        if include_hidden or not of.is_hidden
    ]


def _last_message(of: _native.Preview) -> LastMessage:
    return LastMessage(
        seq=of.seq, at_s=of.at_s, is_gone=of.is_gone, sender=of.sender, body=of.body, content_type=of.content_type
    )


def channel_unread(of: _native.ChannelUnread) -> ChannelUnread:
    return ChannelUnread(
        channel=of.channel, unread=of.unread, mentions=of.mentions, head=place(of.head), read=place(of.read)
    )


def group_unread(of: _native.GroupUnread) -> GroupUnread:
    return GroupUnread(group=of.group, unread=of.unread, mentions=of.mentions)


def mention_page(of: _native.MentionPage) -> MentionPage:
    return MentionPage(mentions=[_mention(one) for one in of.mentions], next=of.next, more=of.more, missing=of.missing)


def _mention(of: _native.Mention) -> Mention:
    return Mention(
        channel=of.channel,
        place=place(of.place),
        mentioned_at=from_millis(of.ts_ms),
        sender=of.sender,
        by_name=of.by_name,
        by_role=of.by_role,
        by_user_group=of.by_user_group,
        by_all=of.by_all,
    )


def group_channel(of: _native.GroupChannel) -> GroupChannel:
    return GroupChannel(
        channel=of.channel, is_private=of.is_private, is_archived=of.is_archived, is_default=of.is_default
    )


def rights(of: _native.Rights) -> Rights:
    muted_until = None if of.muted_until_ms is None else from_millis(of.muted_until_ms)
    return Rights(permissions=of.permissions, roles=of.roles, muted_until=muted_until)


def fence(of: _native.Fence) -> Fence:
    return Fence(pending=of.pending, more=of.more)


def banned_user(of: _native.BannedUser) -> BannedUser:
    return BannedUser(user=of.user, until=None if of.until_ms is None else from_millis(of.until_ms))


def reported_message(of: _native.ReportedMessage) -> ReportedMessage:
    at, reasons = from_millis(of.reported_ms), [ReportReason(name) for name in of.reasons]
    return ReportedMessage(channel=of.channel, place=place(of.place), reported_at=at, reasons=reasons)


def member(of: _native.Member) -> Member:
    return Member(user=of.user, roles=of.roles)


def member_page(of: _native.MemberPage) -> MemberPage:
    return MemberPage(members=[member(one) for one in of.members], next=of.next, count=of.count)


def profile(of: _native.Profile) -> Profile:
    return Profile(user=of.user, display_name=of.display_name, avatar_url=of.avatar_url, data=of.data)


def heading(of: _native.Heading) -> Heading:
    return Heading(title=of.title, topic=of.topic)
