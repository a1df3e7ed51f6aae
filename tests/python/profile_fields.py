"""The limits of the frames about members, profiles and invitations (SPEC.md §4.8, §4.9, §4.14, Appendix C)."""

import unicodedata
from collections.abc import Callable

BYTES_MAX = {
    "display_name": 256, "avatar_url": 1_024, "data": 1_024, "title": 256, "topic": 1_024,
    "cursor": 512, "next": 512, "prefix": 256, "code": 64,
}
COUNTS_MAX = {
    "Capabilities": {"requests": 256},
    "ReadMembers": {},
    "Members": {"members": 100, "roles": 32},
    "FindMembers": {"users": 100},
    "SearchMembers": {},
    "MemberMatches": {"members": 100, "roles": 32},
    "ReadProfiles": {"users": 64},
    "Profiles": {"profiles": 64},
    "SetProfile": {},
    "ReadGroupProfile": {"channels": 100},
    "GroupProfile": {"channels": 100},
    "SetGroupProfile": {},
    "ProfilesChanged": {"users": 100, "groups": 100},
    "CreateInvitation": {},
    "Invitations": {"invitations": 1_000},
    "RevokeInvitation": {},
    "PreviewInvitation": {},
    "InvitationPreview": {},
    "AcceptInvitation": {},
}
# The fields that the bits of `fields` select, lowest first.
WRITTEN = {"SetProfile": ("display_name", "avatar_url", "data"), "SetGroupProfile": ("title", "topic")}
PAGE_MAX = 100
INVITATION_LIFETIME_S_MAX = 31_536_000


def invalid_field(name: str, fields: dict, is_name: Callable[[str], bool]) -> str | None:
    """The first invalid field of a frame in COUNTS_MAX, or None."""
    if name in ("ReadMembers", "SearchMembers") and fields["limit"] > PAGE_MAX:
        return "limit"
    if name == "CreateInvitation" and fields["lifetime_s"] > INVITATION_LIFETIME_S_MAX:
        return "lifetime_s"
    if name == "ReadProfiles" and not fields["users"]:
        return "users"
    if name not in WRITTEN:
        return _over_limit(fields, COUNTS_MAX[name], is_name)
    if fields["fields"] >> len(WRITTEN[name]):
        return "fields"
    written = {field: fields[field] for bit, field in enumerate(WRITTEN[name]) if fields["fields"] >> bit & 1}
    return _over_limit(written, {}, is_name) or next((field for field, value in written.items() if not _is_allowed(field, value)), None)


def _over_limit(table: dict, counts_max: dict[str, int], is_name: Callable[[str], bool]) -> str | None:
    for field, value in table.items():
        if field in BYTES_MAX and len(value.encode()) > BYTES_MAX[field]:
            return field
        if field not in counts_max:
            continue
        if len(value) > counts_max[field]:
            return field
        for item in value:
            if isinstance(item, str) and not is_name(item):
                return field
            if isinstance(item, dict) and _over_limit(item, counts_max, is_name):
                return field
    return None


def _is_allowed(field: str, value: str) -> bool:
    if field == "data" or not value:
        return True
    for char in value:
        is_control = unicodedata.category(char) == "Cc" or 0x2028 <= ord(char) <= 0x202E or 0x2066 <= ord(char) <= 0x2069
        if is_control and not (field == "topic" and char in "\n\t"):
            return False
    if field == "avatar_url":
        scheme, _, rest = value.partition("://")
        return scheme in ("http", "https") and bool(rest) and not any(char.isspace() for char in rest)
    return True
