"""The client: one method for each operation of the protocol."""

from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from os import PathLike

from . import _convert, _native
from ._arguments import (
    native_anchor,
    native_ban,
    native_body,
    native_channel,
    native_expansion,
    native_fields,
    native_flag,
    native_level,
    native_limit,
    native_list,
    native_mentions,
    native_millis,
    native_names,
    native_number,
    native_optional_flag,
    native_optional_text,
    native_outgoing,
    native_path,
    native_position,
    native_quiet_hours,
    native_range,
    native_reason,
    native_registration,
    native_seqs,
    native_setting,
    native_shown,
    native_start,
    native_text,
    wrong_type,
)
from ._convert import ffi
from ._errors import map_errors
from ._files import FileMethods
from ._fork import owned
from ._groups import Fence, GroupChannel, Heading, Member, MemberPage, Profile, ProfileChange, Rights
from ._inbox import InboxEvent, open_inbox
from ._invitations import InvitationMethods
from ._lifecycle import LifecycleMethods
from ._messages import Ack, Attachment, BlockVersions, Expansion, Hidden, Mentions, Page, Position, Quote, Signal
from ._moderation import BannedUser, ReportedMessage, ReportReason
from ._notifications import (
    ListedDevice,
    NotificationReview,
    NotificationSettings,
    NotifyLevel,
    PushedMessage,
    QuietHours,
    listed_device,
    notification_settings,
)
from ._presence import OnlineState
from ._reactions import ReactionMethods
from ._search import SearchMethods
from ._session import Token
from ._streams import WINDOW, Chat, Entries, Stream
from ._threads import ThreadMethods
from ._time import to_millis
from ._unread import ChannelUnread, GroupUnread, ListedChannel, MentionPage


class Client(FileMethods, InvitationMethods, LifecycleMethods, ReactionMethods, SearchMethods, ThreadMethods):
    """One user's session. `async with` waits until it is open and closes it on exit; `start` does not wait.

    Requests raise `Error` when they fail. They are queued in the order in which the calls start to run. Cancelling a
    call ends the wait, but not a request that is already queued.
    """

    def __init__(
        self,
        edges: Sequence[str],
        ca: str | PathLike[str] | bytes | None = None,
        token: Token | None = None,
        *,
        device: str = "python",
        server_name: str | None = None,
        user: str | None = None,
        store: str | PathLike[str] | None = None,
        send_for: int | timedelta | None = None,
        proxy: str | None = None,
        in_background: bool = False,
        read_only: bool = False,
    ) -> None:
        """
        - `edges`: the addresses of all edges, as `HOST:PORT`, and their `wss://` URLs for networks that block UDP.
        - `ca`: the CA that signed the edges' certificates, as a file or as PEM or DER bytes; by default, the system's.
        - `token`: required.
        - `device`: the name of this installation. `register_device` needs a stable, unique one, such as a stored UUID.
        - `server_name`: the name on the edges' certificates, if it differs from the hosts in `edges`.
        - `user`: the user that the tokens are issued to; required with `store`.
        - `store`: a local database file, one per user. It persists unacknowledged messages, subscription positions,
          the channel list and the newest messages.
        - `send_for`: how long (a number means seconds) a message in the `store` is retried; by default, two minutes,
          or 30 days after `enqueue`.
        - `proxy`: an HTTP proxy for the `wss://` URLs, as `http://[user:password@]host:port`.
        - `in_background`: makes no connection until `foreground` or `flush`.
        - `read_only`: reads a `store` that another process is using, and never changes it.
        """
        if token is None:
            raise TypeError("Client() needs the argument `token`")
        if not isinstance(token, str) and not callable(token):
            raise wrong_type("token", "a str or a function that returns one", token)
        self._config = _native.Config(
            edges=native_names("edges", edges),
            ca="" if ca is None or isinstance(ca, bytes) else native_path("ca", ca),
            server_name=native_optional_text("server_name", server_name),
            device=native_text("device", device),
            store=None if store is None else native_path("store", store),
            user=native_optional_text("user", user),
            sends_wait_s=None if send_for is None else native_millis("send_for", send_for) // 1000,
        )
        self._options = _native.StartOptions(
            in_background=native_flag("in_background", in_background),
            ca=ca if isinstance(ca, bytes) else None,
            proxy=native_optional_text("proxy", proxy),
            read_only=native_flag("read_only", read_only),
            has_fixed_token=isinstance(token, str),
        )
        self._delivered = {}
        self._token = native_text("token", token) if isinstance(token, str) else token

    # Groups and channels

    async def create_group(self, group: str, *, closed: bool | None = None) -> None:
        """Creates a group. Idempotent for its creator.

        It is `closed` or open from its first moment; by default open, unless the app has the setting `private_groups`.
        If `closed` is true, an existing open group is `already_exists`.
        """
        if closed is None:
            await self._in_group(group, ffi.GroupCommand.CREATE())
        else:
            await self._in_group(group, ffi.GroupCommand.CREATE_WITH_POLICY(native_flag("closed", closed)))

    async def join(self, group: str) -> None:
        """Joins a group."""
        await self._in_group(group, ffi.GroupCommand.JOIN())

    async def leave(self, group: str) -> None:
        """Leaves a group."""
        await self._in_group(group, ffi.GroupCommand.LEAVE())

    async def groups(self) -> list[str]:
        """Lists the user's groups."""
        return list((await self._request(ffi.Command.GROUPS())).names)

    async def create_channel(self, group: str, channel: str) -> None:
        """Creates a channel in a group."""
        await self._in_channel(group, channel, ffi.ChannelCommand.CREATE())

    async def group_channels(self, group: str) -> list[GroupChannel]:
        """Lists the channels of a group that the user can access."""
        reply = await self._in_group(group, ffi.GroupCommand.LIST_CHANNELS())
        return [_convert.group_channel(info) for info in reply.channels]

    async def channels(self, group: str) -> list[str]:
        """Returns the names of `group_channels`."""
        return [info.channel for info in await self.group_channels(group)]

    # Direct chats and the inbox

    async def open_direct(self, user: str) -> tuple[str, str]:
        """Creates or finds the direct chat with a user, if the app allows it. Returns its group and channel."""
        group, channel = (await self._request(ffi.Command.OPEN_DIRECT(native_text("user", user)))).names
        return group, channel

    async def block(self, user: str) -> None:
        """Stops a user from addressing this one: in their direct chat, and with targeted messages and signals."""
        await self._request(ffi.Command.SET_BLOCK(native_text("user", user), True))

    async def unblock(self, user: str) -> None:
        """Lifts a block."""
        await self._request(ffi.Command.SET_BLOCK(native_text("user", user), False))

    async def blocked(self) -> list[str]:
        """Lists the users whom this one has blocked."""
        return list((await self._request(ffi.Command.BLOCKED())).names)

    async def inbox(self, *, after: str | None = None, beginning: bool = False) -> Stream[InboxEvent]:
        """Receives every entry of all capped groups: `after` a cursor, or else from the `beginning` or from now.

        Iteration waits through outages, and raises an `Error` if the cursor has become invalid.
        """
        cursor = native_optional_text("after", after)
        with map_errors():
            return await open_inbox(self._started().inbox(cursor, native_flag("beginning", beginning)))

    # Rights and moderation

    async def rights(self, group: str) -> Rights:
        """Returns the user's permissions, roles and mute in a group."""
        return _convert.rights((await self._in_group(group, ffi.GroupCommand.READ_RIGHTS())).rights)

    async def kick(self, group: str, user: str, *, reason: str = "") -> Fence:
        """Removes a user from a group. A `reason` of up to 512 bytes goes to the app's back end."""
        command = ffi.GroupCommand.KICK(native_text("user", user), native_text("reason", reason))
        return _convert.fence((await self._in_group(group, command)).fence)

    async def mute(self, group: str, user: str, seconds: int | timedelta, *, reason: str = "") -> Fence:
        """Stops a user from sending for a time, with a `reason` as for a kick; 0 unmutes."""
        user, ms, reason = native_text("user", user), native_millis("seconds", seconds), native_text("reason", reason)
        command = ffi.GroupCommand.MUTE(user, ms, reason) if ms else ffi.GroupCommand.UNMUTE(user)
        return _convert.fence((await self._in_group(group, command)).fence)

    async def unmute(self, group: str, user: str) -> Fence:
        """Ends a user's mute."""
        return await self.mute(group, user, 0)

    async def ban(
        self,
        group: str,
        user: str,
        *,
        until: datetime | timedelta | None = None,
        delete_messages: int | timedelta = 0,
        reason: str = "",
    ) -> Fence:
        """Removes a user from a group and refuses their joins, permanently or `until` a time or for a duration.

        `delete_messages` deletes their messages of up to 24 past hours (a number means seconds), in the background.
        A `reason` of up to 512 bytes goes to the app's back end and the group's moderators.
        """
        user, terms = native_text("user", user), native_ban(until, delete_messages)
        command = ffi.GroupCommand.BAN(user, terms, native_text("reason", reason))
        return _convert.fence((await self._in_group(group, command)).fence)

    async def unban(self, group: str, user: str) -> None:
        """Lifts a ban, without making the user a member again."""
        await self._in_group(group, ffi.GroupCommand.UNBAN(native_text("user", user)))

    async def bans(self, group: str, *, limit: int = 0) -> list[BannedUser]:
        """Lists up to `limit` bans of a group; with 0, all. Like `ban` and `unban`, it needs the permission `kick`."""
        reply = await self._in_group(group, ffi.GroupCommand.READ_BANS(native_limit(limit)))
        return [_convert.banned_user(ban) for ban in reply.bans]

    async def report(
        self, group: str, channel: str, target: Position, reason: ReportReason = ReportReason.OTHER
    ) -> None:
        """Reports a message to the moderators. Idempotent."""
        await self._on_message(group, channel, target, ffi.MessageCommand.REPORT(native_reason(reason)))

    async def reports(
        self, group: str, *, limit: int = 0, reasons: Iterable[ReportReason] = (), sender: str | None = None
    ) -> list[ReportedMessage]:
        """Lists up to `limit` open reports, oldest first; with 0, all. Needs the permission `delete_messages`.

        It lists only reports with one of `reasons` unless that is empty, and only of `sender`'s messages if given.
        """
        names = native_list("reasons", reasons, "a list of ReportReasons", lambda _, reason: native_reason(reason))
        command = ffi.GroupCommand.READ_REPORTS(native_limit(limit), names, native_optional_text("sender", sender))
        reply = await self._in_group(group, command)
        return [_convert.reported_message(report) for report in reply.reports]

    async def close_report(self, group: str, channel: str, target: Position) -> None:
        """Closes the report of a message, and keeps the message. Needs the permission `delete_messages`."""
        await self._on_message(group, channel, target, ffi.MessageCommand.CLOSE_REPORT())

    # Sending and changing messages

    async def send(
        self,
        group: str,
        channel: str,
        body: str | bytes,
        *,
        id: int | None = None,
        content_type: str = "",
        quote: Position | Quote | None = None,
        mentions: Mentions | None = None,
        targets: Iterable[str] = (),
        uncounted: bool = False,
        low_priority: bool = False,
        expansion: Mapping[str, str] | None = None,
        push_text: str = "",
        silent: bool = False,
        thread: Position | None = None,
        also_in_channel: bool = False,
        attachments: Iterable[Attachment] = (),
    ) -> Ack:
        """Sends a message. Returns once a quorum of replicas has it on disk.

        Messages to one channel are stored in the order in which the calls start to run: the argument order of
        `asyncio.gather`, or the creation order of tasks.

        - `id`: an idempotency key; the same `id` and message are stored once.
        - `content_type`: the format of the body, defined by the app.
        - `quote`: the message that this one replies to.
        - `targets`: makes the message visible only to these users and the sender.
        - `uncounted`: leaves it out of unread counts.
        - `low_priority`: lets an overloaded channel delay it first.
        - `expansion`: its initial key-value extensions.
        - `push_text`: replaces the body in push notifications; at most 1,024 bytes.
        - `silent`: sends no push notification for it.
        - `thread`: makes it a reply in the thread of this root, which stays out of the channel's unread count.
        - `also_in_channel`: shows such a reply in the channel too, and counts it.
        - `attachments`: up to ten results of `upload`; the body is their caption, and may be empty.
        """
        outgoing = native_outgoing(locals())
        return _convert.ack((await self._in_channel(group, channel, ffi.ChannelCommand.SEND(outgoing))).ack)

    async def query_send(self, group: str, channel: str, id: int) -> Position | None:
        """Returns the position of the user's message with this idempotency key, or `None` if none is stored."""
        command = ffi.ChannelCommand.QUERY_SEND(native_number("id", id))
        position = (await self._in_channel(group, channel, command)).place
        return None if position is None else _convert.position(position)

    async def modify(
        self, group: str, channel: str, target: Position, body: str | bytes, *, mentions: Mentions | None = None
    ) -> Ack:
        """Edits a message. `mentions` replaces its mentions; by default they stay."""
        command = ffi.MessageCommand.MODIFY(native_body(body), None if mentions is None else native_mentions(mentions))
        return await self._change(group, channel, target, command)

    async def recall(self, group: str, channel: str, target: Position) -> Ack:
        """Recalls (unsends) a message."""
        return await self._change(group, channel, target, ffi.MessageCommand.RECALL())

    async def delete(self, group: str, channel: str, target: Position) -> Ack:
        """Deletes another member's message for everyone."""
        return await self._change(group, channel, target, ffi.MessageCommand.DELETE())

    async def expand(
        self,
        group: str,
        channel: str,
        target: Position,
        set: Mapping[str, str] | None = None,
        remove: Sequence[str] = (),
    ) -> Ack:
        """Sets and removes key-value extensions of a message."""
        command = ffi.MessageCommand.EXPAND(native_expansion("set", set), native_names("remove", remove))
        return await self._change(group, channel, target, command)

    async def expansion(self, group: str, channel: str, target: Position) -> Expansion:
        """Reads all key-value extensions of a message; see `Entry.expansion_incomplete`."""
        reply = await self._on_message(group, channel, target, ffi.MessageCommand.READ_EXPANSION())
        return Expansion(values=reply.expansion, reactions=_convert.reactions(reply.reactions))

    # Reading

    async def history(
        self,
        group: str,
        channel: str,
        *,
        before: int | datetime | None = None,
        after: int | datetime | None = None,
        limit: int = 0,
    ) -> Page:
        """Reads a page of entries before or after a sequence number or a time; by default, the newest.

        `after` takes precedence over `before`. A `limit` of 0 uses the cluster's default.
        """
        anchor = native_anchor("before", before) if after is None else native_anchor("after", after)
        command = ffi.ChannelCommand.HISTORY(anchor, after is not None, native_limit(limit))
        return await self._page(group, channel, command)

    async def sync(self, group: str, channel: str, after: Position | datetime, *, limit: int = 0) -> Page:
        """Reads the page that follows a saved position or a time, to catch up without a subscription."""
        if isinstance(after, datetime):
            command = ffi.ChannelCommand.SYNC_AFTER_TIME(to_millis(after), native_limit(limit))
        else:
            command = ffi.ChannelCommand.SYNC_AFTER(native_position("after", after), native_limit(limit))
        return await self._page(group, channel, command)

    async def messages(self, group: str, channel: str, epoch: int, seqs: Iterable[int]) -> Page:
        """Reads up to 300 messages by ascending sequence numbers, such as the originals of quotes."""
        return await self._page(group, channel, ffi.ChannelCommand.MESSAGES(*native_seqs(epoch, seqs)))

    async def changes(self, group: str, channel: str, first: Position, last: int, *, since: int) -> Page:
        """Reads the messages from `first` to `last` (at most 300) that changed after the sequence number `since`."""
        return await self._page(group, channel, ffi.ChannelCommand.CHANGES(*native_range(first, last, since)))

    async def versions(self, group: str, channel: str, first: Position, last: int, *, since: int) -> BlockVersions:
        """Finds the blocks of a long range in which `changes` would return messages."""
        command = ffi.ChannelCommand.VERSIONS(*native_range(first, last, since))
        reply = await self._in_channel(group, channel, command)
        return _convert.versions(reply.versions)

    async def hide(self, group: str, channel: str, epoch: int, seqs: Iterable[int]) -> None:
        """Hides messages for this user, permanently and on all devices."""
        await self._in_channel(group, channel, ffi.ChannelCommand.HIDE(*native_seqs(epoch, seqs)))

    async def hidden(self, group: str, channel: str) -> Hidden:
        """Lists the messages that the user has hidden. Chat views omit them; pages and subscriptions do not."""
        reply = await self._in_channel(group, channel, ffi.ChannelCommand.HIDDEN())
        return Hidden(epoch=reply.epoch, seqs=reply.seqs)

    # Live events

    async def subscribe(
        self,
        group: str,
        channel: str,
        *,
        after: Position | datetime | None = None,
        first: bool = False,
        stored: bool = False,
        allow_skip: bool = False,
    ) -> Entries:
        """Subscribes to a channel, by default from its head. No entry committed after this returns is missed.

        `after` resumes after a position or a time, `first` starts at the first entry, and `stored` resumes where an
        earlier run with the same `store` stopped. With `allow_skip`, the edge may skip entries of a hot channel, and
        `Entries.events` yields a `Missing` in their place.
        """
        key = native_channel(group, channel)
        subscriber = owned(_native.Subscriber(self._started(), native_flag("allow_skip", allow_skip)))
        try:
            with map_errors():
                if isinstance(after, datetime):
                    await subscriber.open_after_time(*key, to_millis(after))
                else:
                    await subscriber.open(*key, native_start(after, first=first, stored=stored))
        except BaseException:
            # The traceback keeps the subscriber alive, and with it a subscription that has just opened.
            subscriber.take()
            raise
        self._delivered.pop(key, None)
        return Entries(subscriber.take(), partial(self._delivered.__setitem__, key))

    def chat(self, group: str, channel: str, *, allow_skip: bool = True, hide_replies: bool = False) -> Chat:
        """Opens a live view of a channel. Messages in the `store` are available at once, even offline.

        In a hot channel the edge may skip messages, which leaves `NotLoaded` rows, unless `allow_skip` is false.
        `hide_replies` omits the replies that are only in their threads.
        """
        kind = ffi.ViewKind.MESSAGES(native_flag("allow_skip", allow_skip), native_flag("hide_replies", hide_replies))
        return self._view(group, channel, kind)

    async def open_chat(
        self,
        group: str,
        channel: str,
        *,
        allow_skip: bool = True,
        hide_replies: bool = False,
        window: int | None = WINDOW,
    ) -> Chat:
        """Like `chat`, but reads the store off the event loop, and keeps at most `window` messages (`None`: all)."""
        kind = ffi.ViewKind.MESSAGES(native_flag("allow_skip", allow_skip), native_flag("hide_replies", hide_replies))
        return await self._open_view(group, channel, kind, window)

    async def signal(
        self,
        group: str,
        channel: str | None,
        body: str | bytes = b"",
        *,
        content_type: str = "",
        users: Iterable[str] = (),
        low_priority: bool = False,
    ) -> None:
        """Sends an ephemeral event of up to 1 KB to the current subscribers of a channel, or (`None`) of the group.

        `users` limits the recipients. Without a channel, they need no subscription.
        """
        channel, content_type = native_optional_text("channel", channel), native_text("content_type", content_type)
        names, is_low = native_names("users", users), native_flag("low_priority", low_priority)
        command = ffi.GroupCommand.SEND_SIGNAL(channel, content_type, native_body(body), names, is_low)
        await self._in_group(group, command)

    async def typing(self, group: str, channel: str) -> None:
        """Signals that the user is typing. Call it at every keystroke: at most one signal is sent every 3 seconds.

        While the client is connecting, it returns at once and sends nothing.
        """
        await self._in_channel(group, channel, ffi.ChannelCommand.TYPING())

    def signals(self) -> Stream[Signal]:
        """Listens for signals to the user and in subscribed channels, including typing notices."""
        return Stream(self._started().signals(), _convert.signal)

    # Mentions and unread counts

    async def mentions(self, group: str, *, cursor: str | None = None, limit: int = 0) -> MentionPage:
        """Reads a page of the user's mentions in a group. `cursor` is the `next` of the preceding page."""
        cursor = native_optional_text("cursor", cursor)
        command = ffi.GroupCommand.READ_MENTIONS(cursor or "", False, native_limit(limit))
        return _convert.mention_page((await self._in_group(group, command)).page)

    async def new_mentions(self, group: str, cursor: str, *, limit: int = 0) -> MentionPage:
        """Reads the mentions that have arrived since the page whose `next` is `cursor`, and skips older ones."""
        command = ffi.GroupCommand.READ_MENTIONS(native_text("cursor", cursor), True, native_limit(limit))
        return _convert.mention_page((await self._in_group(group, command)).page)

    def has_read(self, group: str, channel: str, place: Position) -> None:
        """Advances the user's read position in the background. Call it for every message that is displayed."""
        with map_errors():
            self._started().has_read(*native_channel(group, channel), native_position("place", place))

    async def mark_read(self, group: str, channel: str, place: Position) -> None:
        """Advances the user's read position, and waits until it is stored."""
        await self._in_channel(group, channel, ffi.ChannelCommand.MARK_READ(native_position("place", place)))

    async def mark_unread(self, group: str, channel: str, place: Position) -> None:
        """Moves the read position back: `place` is the last entry that stays read."""
        await self._in_channel(group, channel, ffi.ChannelCommand.MARK_UNREAD(native_position("place", place)))

    async def mark_all_read(self) -> None:
        """Marks all channels of all groups as read."""
        await self._request(ffi.Command.MARK_ALL_READ())

    async def unread_channels(self, group: str) -> list[ChannelUnread]:
        """Returns the unread counts and read positions of a group's channels."""
        reply = await self._in_group(group, ffi.GroupCommand.UNREAD_CHANNELS())
        return [_convert.channel_unread(counts) for counts in reply.channels]

    async def unread(self, group: str) -> dict[str, int]:
        """Returns the counts of `unread_channels`, by channel."""
        return {counts.channel: counts.unread for counts in await self.unread_channels(group)}

    async def unread_groups(self) -> list[GroupUnread]:
        """Returns the unread counts of the user's groups."""
        return [_convert.group_unread(counts) for counts in (await self._request(ffi.Command.UNREAD_GROUPS())).groups]

    # The channel list

    async def channel_list(self, *, include_hidden: bool = False) -> AsyncIterator[list[ListedChannel]]:
        """Yields the user's channel list: pinned channels first, then by newest message, then hidden ones.

        The first value comes from the `store`, and each change yields a full snapshot. Raises `Error` with the code
        `closed` when the client closes.
        """
        channels = owned(self._started().channels())
        version = None
        while True:
            with map_errors():
                view = await channels.next(version)
            version = view.version
            yield _convert.listed_channels(view, include_hidden=native_optional_flag("include_hidden", include_hidden))

    def listed(self) -> AsyncIterator[list[ListedChannel]]:
        """The same as `channel_list`."""
        return self.channel_list()

    async def current_channels(self) -> list[ListedChannel]:
        """Fetches the current channel list from the cluster."""
        channels = owned(self._started().channels())
        with map_errors():
            await channels.refresh()
            return _convert.listed_channels(await channels.next(None), include_hidden=False)

    async def is_list_truncated(self) -> bool:
        """Whether the last channel list was cut at 1,000 groups or 10,000 channels. It sends no request."""
        channels = owned(self._started().channels())
        with map_errors():
            return bool((await channels.next(None)).is_truncated)

    async def is_list_partial(self) -> bool:
        """Whether the last channel list may have stale rows or lack groups, in an outage. It sends no request."""
        channels = owned(self._started().channels())
        with map_errors():
            return bool((await channels.next(None)).is_partial)

    async def pin(self, group: str, channel: str, *, pinned: bool = True) -> None:
        """Pins a channel to the top of the list, or unpins it."""
        await self._in_channel(group, channel, ffi.ChannelCommand.PIN(native_flag("pinned", pinned)))

    async def hide_channel(self, group: str, channel: str, up_to: Position) -> None:
        """Hides a channel from the list until a message follows `up_to`, usually the row's `head`."""
        await self._in_channel(group, channel, ffi.ChannelCommand.HIDE_CHANNEL(native_position("up_to", up_to)))

    async def unhide_channel(self, group: str, channel: str) -> None:
        """Returns a hidden channel to the list."""
        await self._in_channel(group, channel, ffi.ChannelCommand.UNHIDE_CHANNEL())

    async def keep_draft(self, group: str, channel: str, text: str) -> None:
        """Saves a draft for all devices; an empty text clears it."""
        await self._in_channel(group, channel, ffi.ChannelCommand.KEEP_DRAFT(native_text("text", text).encode()))

    async def draft(self, group: str, channel: str) -> str:
        """Returns the saved draft; empty if there is none."""
        body: bytes = (await self._in_channel(group, channel, ffi.ChannelCommand.READ_DRAFT())).body
        return body.decode(errors="replace")

    # Members

    async def members(
        self, group: str, *, channel: str | None = None, cursor: str | None = None, limit: int = 0
    ) -> MemberPage:
        """Reads a page of up to 100 members of a group or a private channel. Needs the permission `list_members`."""
        channel, cursor = native_optional_text("channel", channel), native_optional_text("cursor", cursor)
        reply = await self._in_group(group, ffi.GroupCommand.MEMBERS(channel, cursor, native_limit(limit)))
        return _convert.member_page(reply.page)

    async def member_count(self, group: str) -> int:
        """Returns the number of members of a group. Needs the permission `list_members`."""
        return int((await self._in_group(group, ffi.GroupCommand.MEMBER_COUNT())).count)

    async def find_members(self, group: str, users: Iterable[str]) -> list[Member]:
        """Returns those of `users` who are members, with their roles. Needs the permission `list_members`."""
        reply = await self._in_group(group, ffi.GroupCommand.FIND_MEMBERS(native_names("users", users)))
        return [_convert.member(member) for member in reply.members]

    async def online(self, group: str, users: Iterable[str]) -> dict[str, OnlineState]:
        """Returns by user whether 1 to 100 members are online. The group's presence must be visible."""
        names = native_names("users", users)
        reply = await self._in_group(group, ffi.GroupCommand.READ_ONLINE(names))
        return {user: OnlineState[state.name] for user, state in zip(names, reply.states, strict=True)}

    # Profiles

    async def profile(self, user: str) -> Profile | None:
        """Returns a user's profile, if there is one. Lookups are cached, and concurrent ones are batched."""
        return (await self.profiles([native_text("user", user)])).get(user)

    async def profiles(self, users: Iterable[str]) -> dict[str, Profile]:
        """Returns the profiles of those `users` who have one, by user."""
        reply = await self._request(ffi.Command.PROFILES(native_names("users", users)))
        return {profile.user: _convert.profile(profile) for profile in reply.profiles}

    async def stored_profile(self, user: str) -> Profile | None:
        """Returns a user's profile from the `store`, without using the network."""
        reply = await self._request(ffi.Command.STORED_PROFILE(native_text("user", user)))
        return next(map(_convert.profile, reply.profiles), None)

    async def set_profile(
        self, *, display_name: str | None = None, avatar_url: str | None = None, data: str | None = None
    ) -> None:
        """Changes the given fields of the user's profile, if the app allows it. An empty string clears a field."""
        fields = native_fields(display_name=display_name, avatar_url=avatar_url, data=data)
        await self._request(ffi.Command.SET_PROFILE(**fields))

    async def group_profile(self, group: str) -> Heading:
        """Returns the title and topic of a group."""
        return _convert.heading((await self._in_group(group, ffi.GroupCommand.READ_PROFILE())).heading)

    async def channel_profile(self, group: str, channel: str) -> Heading:
        """Returns the title and topic of a channel."""
        return _convert.heading((await self._in_channel(group, channel, ffi.ChannelCommand.READ_PROFILE())).heading)

    async def set_group_profile(self, group: str, *, title: str | None = None, topic: str | None = None) -> None:
        """Changes the given fields of a group's profile, if the app allows it. Needs the permission `manage`."""
        await self._in_group(group, ffi.GroupCommand.SET_PROFILE(**native_fields(title=title, topic=topic)))

    async def set_channel_profile(
        self, group: str, channel: str, *, title: str | None = None, topic: str | None = None
    ) -> None:
        """Changes the given fields of a channel's profile, if the app allows it. Needs the permission `manage`."""
        fields = native_fields(title=title, topic=topic)
        await self._in_channel(group, channel, ffi.ChannelCommand.SET_PROFILE(**fields))

    def profile_changes(self) -> Stream[ProfileChange]:
        """Listens for changes to the profiles that the client has read."""
        return Stream(self._started().profile_changes(), _convert.profile_change)

    # Notifications

    async def notifications(self, group: str | None = None, channel: str | None = None) -> NotificationSettings:
        """Reads the settings that apply in a channel, in a group or, without either, globally."""
        return notification_settings((await self._notify(group, channel, ffi.NotifyCommand.READ())).settings)

    async def set_notifications(
        self,
        group: str | None = None,
        channel: str | None = None,
        *,
        level: NotifyLevel | None,
        until: datetime | timedelta | None = None,
    ) -> None:
        """Sets the user's level for a channel, a group or, without either, globally. `None` removes the setting.

        `until` is a time or a duration, both by the cluster's clock. A global level only lowers other levels.
        """
        await self._notify(group, channel, native_setting(level, until))

    async def set_default_notifications(
        self, group: str, channel: str | None = None, *, level: NotifyLevel | None
    ) -> None:
        """Sets or removes the level for members without a setting of their own. Needs the permission `manage`."""
        command = ffi.NotifyCommand.SET_DEFAULT(None if level is None else native_level("level", level))
        await self._notify(group, channel, command)

    async def set_quiet_hours(self, hours: QuietHours | None) -> None:
        """Sets or removes the user's quiet hours. They affect neither the channel list nor the badge count."""
        await self._request(ffi.Command.SET_QUIET_HOURS(None if hours is None else native_quiet_hours(hours)))

    async def badge(self) -> int:
        """Fetches the number for the app's icon: the sum of the `badge` of all rows of the channel list."""
        return sum(row.badge for row in await self.current_channels())

    # Devices

    async def register_device(
        self,
        provider: str = "",
        token: str = "",
        *,
        p256dh: bytes = b"",
        auth: bytes = b"",
        language: str = "",
        hide_previews: bool = False,
        thread_badge: bool = False,
    ) -> None:
        """Registers this installation under its `device` name, which must not be the default. Call it on every start.

        - `provider`, `token`: the push address, if there is one. Any other device loses the token.
        - `p256dh`, `auth`: the keys that encrypt pushes (RFC 8291); required for the provider `webpush`.
        - `language`: a BCP 47 tag.
        - `hide_previews`: whether notifications omit the message text.
        - `thread_badge`: whether the badge in pushes counts a thread's replies until the thread is read.
        """
        registration = native_registration(provider, token, p256dh, auth, language, hide_previews, thread_badge)
        await self._request(ffi.Command.REGISTER_DEVICE(registration))

    async def review_notifications(self, shown: Iterable[PushedMessage]) -> NotificationReview:
        """Finds the shown notifications whose message is read, hidden, removed or inaccessible, and the badge count.

        Call it on every start, with at most 300. It raises an `Error` if the state of any is unknown.
        """
        messages = native_list("shown", shown, "a list of PushedMessage", lambda _, message: message)
        native_messages = [native_shown(f"shown[{i}]", message) for i, message in enumerate(messages)]
        review = await self._request(ffi.Command.REVIEW_NOTIFICATIONS(native_messages))
        return NotificationReview(obsolete=[messages[i] for i in review.obsolete], badge=review.badge)

    async def devices(self) -> list[ListedDevice]:
        """Lists the user's registered devices, ordered by name."""
        return [listed_device(device) for device in (await self._request(ffi.Command.DEVICES())).devices]

    async def remove_device(self, name: str) -> None:
        """Removes a device of the user. Idempotent. The device's sessions stay open."""
        await self._request(ffi.Command.REMOVE_DEVICE(native_text("name", name)))

    def set_active(self, active: bool = True) -> None:
        """Reports user input, which lapses after 60 seconds, or that the user has left. Only changes are sent."""
        with map_errors():
            self._started().submit(ffi.Command.SET_ACTIVE(native_flag("active", active)))
