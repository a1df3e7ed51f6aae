"""The client's methods for searching messages and members."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime

from . import _convert, _native
from ._arguments import native_flag, native_limit, native_names, native_optional_text, native_text, wrong_type
from ._calls import Calls
from ._convert import ffi
from ._messages import Entry
from ._time import to_millis


@dataclass(frozen=True)
class SearchHit:
    """A message that a search has found, in its current state."""

    channel: str
    message: Entry


@dataclass(frozen=True)
class SearchPage:
    """A page of hits. It may lack those of `missing` shards that did not respond, and of `unindexed` entries."""

    hits: list[SearchHit]
    #: The `cursor` of the next page; `None` on the last.
    next: str | None
    missing: int
    unindexed: int


@dataclass(frozen=True, kw_only=True)
class MemberMatch:
    """A member that a search has found."""

    user: str
    display_name: str
    """Empty for none."""
    roles: list[str]


@dataclass(frozen=True, kw_only=True)
class MemberMatches:
    """The result of `Client.search_members`."""

    members: list[MemberMatch]
    """Sorted by the text that matched."""
    is_incomplete: bool
    """Whether other members may match too."""


class SearchMethods(Calls):
    """The methods that `Client` has for searching messages and members."""

    async def search(
        self,
        group: str,
        text: str = "",
        *,
        channels: Iterable[str] = (),
        sender: str | None = None,
        since: datetime | None = None,
        until: datetime | None = None,
        has_attachment: bool = False,
        cursor: str | None = None,
        limit: int = 0,
    ) -> SearchPage:
        """Finds the messages of a group or direct chat that match `text` and all filters, newest first.

        `text` has words, `"quoted phrases"` and `prefixes*`, all of which must occur; with a filter it may be empty.
        `since` is inclusive and `until` exclusive. `limit` is at most 50.
        """
        query = _native.SearchQuery(
            text=native_text("text", text),
            channels=native_names("channels", channels),
            sender=native_optional_text("sender", sender),
            since_ms=_native_time("since", since),
            until_ms=_native_time("until", until),
            has_attachment=native_flag("has_attachment", has_attachment),
            cursor=native_optional_text("cursor", cursor),
            limit=native_limit(limit),
        )
        reply = await self._request(ffi.Command.SEARCH(native_text("group", group), query))
        hits = [SearchHit(hit.channel, _convert.entry(hit.message)) for hit in reply.hits]
        return SearchPage(hits, reply.next, reply.missing, reply.unindexed)

    async def search_members(
        self, group: str, prefix: str, *, channel: str | None = None, limit: int = 0
    ) -> MemberMatches:
        """Finds the members whose user name, or a word of whose display name, starts with `prefix`.

        Case and accents do not matter. With a `channel`, it finds only the members who can access it. `limit` is at
        most 100; 0 selects 20. Needs the permission `list_members`.
        """
        prefix, channel = native_text("prefix", prefix), native_optional_text("channel", channel)
        reply = await self._in_group(group, ffi.GroupCommand.SEARCH_MEMBERS(prefix, channel, native_limit(limit)))
        members = [MemberMatch(user=one.user, display_name=one.display_name, roles=one.roles) for one in reply.members]
        return MemberMatches(members=members, is_incomplete=reply.is_incomplete)


def _native_time(name: str, value: datetime | None) -> int | None:
    if not isinstance(value, datetime | None):
        raise wrong_type(name, "a datetime", value)
    return None if value is None else to_millis(value)
