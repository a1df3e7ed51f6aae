"""The client's methods for closed groups, their invitations, and handing a group over."""

from dataclasses import dataclass
from datetime import datetime, timedelta

from . import _convert, _native
from ._arguments import native_flag, native_millis, native_number, native_text
from ._calls import Calls
from ._convert import ffi
from ._groups import Fence
from ._time import from_millis


@dataclass(frozen=True, kw_only=True)
class JoinPolicy:
    """Who may join a group."""

    is_closed: bool
    """Whether `Client.join` is refused."""
    is_locked: bool
    """Whether only the app adds members: the group accepts no invitations, and no member can open it."""
    is_creator: bool
    """Whether the user has the creator's rights, and so can hand the group over."""


@dataclass(frozen=True, kw_only=True)
class Invitation:
    """A valid invitation."""

    code: str
    """The secret that admits its holder. Pass it on together with the group's name."""
    inviter: str | None
    """The member who created it; `None` for the app."""
    expires_at: datetime
    """Its end, by the cluster's clock."""
    uses: int
    """The number of joins so far."""
    uses_max: int | None
    """The number of joins that it allows; `None` for no limit."""


@dataclass(frozen=True, kw_only=True)
class InvitationPreview:
    """The group to which a code invites."""

    title: str
    """Empty for none."""
    members: int
    """The number of its members."""
    is_member: bool
    """Whether the user is one of them."""


class InvitationMethods(Calls):
    """The methods that `Client` has for closed groups, their invitations, and handing a group over."""

    async def set_join_policy(self, group: str, closed: bool) -> None:
        """Closes or opens a group. Needs the permission `manage`, and that the app has not locked the group."""
        await self._in_group(group, ffi.GroupCommand.SET_JOIN_POLICY(native_flag("closed", closed)))

    async def join_policy(self, group: str) -> JoinPolicy:
        """Reads who may join a group of the user."""
        reply = await self._in_group(group, ffi.GroupCommand.READ_JOIN_POLICY())
        return JoinPolicy(is_closed=reply.is_closed, is_locked=reply.is_locked, is_creator=reply.is_creator)

    async def hand_over(self, group: str, user: str) -> Fence:
        """Gives the creator's rights to another member. Only the creator may, who then stays as an ordinary member."""
        reply = await self._in_group(group, ffi.GroupCommand.HAND_OVER(native_text("user", user)))
        return _convert.fence(reply.fence)

    async def create_invitation(
        self, group: str, *, lifetime: int | timedelta | None = None, uses_max: int | None = None
    ) -> Invitation:
        """Creates an invitation, which ends early if the user loses the permission `invite` that this needs.

        - `lifetime`: at most 365 days (a number means seconds); by default, a week.
        - `uses_max`: the number of users who may join, at least 1; by default, any number.
        """
        ms = None if lifetime is None else native_millis("lifetime", lifetime)
        uses = None if uses_max is None else native_number("uses_max", uses_max, bits=32)
        command = ffi.GroupCommand.CREATE_INVITATION(ms, uses)
        return _invitation((await self._in_group(group, command)).invitations[0])

    async def invitations(self, group: str) -> list[Invitation]:
        """Lists valid invitations, oldest first: the user's own with the permission `invite`, and all with `manage`."""
        reply = await self._in_group(group, ffi.GroupCommand.READ_INVITATIONS())
        return [_invitation(one) for one in reply.invitations]

    async def revoke_invitation(self, group: str, code: str) -> None:
        """Ends one of the `invitations`. Its users stay members. Idempotent."""
        await self._in_group(group, ffi.GroupCommand.REVOKE_INVITATION(native_text("code", code)))

    async def preview_invitation(self, group: str, code: str) -> InvitationPreview:
        """Reads the title and size of the group to which a code invites. Every invalid code is `forbidden`."""
        reply = await self._in_group(group, ffi.GroupCommand.PREVIEW_INVITATION(native_text("code", code)))
        return InvitationPreview(title=reply.title, members=reply.members, is_member=reply.is_member)

    async def accept_invitation(self, group: str, code: str) -> None:
        """Joins a group with a code. For a member it does nothing, so a retry spends no use."""
        await self._in_group(group, ffi.GroupCommand.ACCEPT_INVITATION(native_text("code", code)))


def _invitation(native: _native.Invitation) -> Invitation:
    return Invitation(
        code=native.code,
        inviter=native.inviter,
        expires_at=from_millis(native.expires_ms),
        uses=native.uses,
        uses_max=native.uses_max,
    )
