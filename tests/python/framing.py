"""Frames, and the checks of fields that need no verifier, as SPEC.md §2 to §6 have them."""

import re
import unicodedata
from collections.abc import Callable

import listing
import notification_fields
import profile_fields

FRAME_BYTES_MAX = 196_608
NAME_BYTES_MAX = 64
BODY_BYTES_MAX = 131_072
TOKEN_BYTES_MAX = 4_096
TEXT_BYTES_MAX = 1_024
PENDING_MAX = 100
KEY_BYTES_MAX = 32
VALUE_BYTES_MAX = 4_096
KEYS_MAX = 300
CONTENT_TYPE_BYTES_MAX = 64
PUSH_TEXT_BYTES_MAX = 1_024
MENTIONS_MAX = 100
TARGETS_MAX = 300
KEYS_PER_CHANGE_MAX = 20
CHANGES_RANGE_MAX = 300
VERSIONS_MAX = 1_000
SIGNAL_BODY_BYTES_MAX = 1_024
SIGNAL_USERS_MAX = 300
SKIPPED_CHANGES_MAX = 64
TYPISTS_NAMED_MAX = 3
ONLINE_USERS_MAX = 100
MODIFY, EXPAND = 2, 5

NAMES = {"group", "channel_name", "user", "sender", "device", "by", "inviter"}
CURSOR_BYTES_MAX = 16_384
MENTIONS_PAGE_MAX = 50
CHANNELS_LISTED_MAX = 100
GROUPS_LISTED_MAX = 100
RIGHTS_MAX = 32
INTENTS_MAX = 16
INBOX_ITEMS_MAX = 200
INBOX_CURSOR_BYTES_MAX = 24_576
BLOCKS_LISTED_MAX = 1_000
BANS_LISTED_MAX = 200
DELETE_MESSAGES_S_MAX = 86_400
REPORTS_LISTED_MAX = 100
REPORTS_CURSOR_BYTES_MAX = 128
REPORTERS_MAX = 20
REPORTED_VERSIONS_MAX = 10
SANCTION_REASON_BYTES_MAX = 512
REACTIONS_MAX = 50
REACTORS_LISTED_MAX = 100
RECEIPTS_MAX = 500
THREADS_PER_PAGE_MAX = 500
ATTACHMENTS_MAX = 10
# The limits of the lists and texts of §5.20, in items or bytes.
FILE_LIMITS = {"attachments": ATTACHMENTS_MAX, "files": 2 * ATTACHMENTS_MAX, "headers": 8, "media_type": 127, "url": 8_192, "value": 8_192}
# The same for §5.21.
SEARCH_LIMITS = {"query": 256, "channels": 50, "cursor": 128, "next": 128}
SEARCH_HITS_MAX = 50
PAGE_ENTRIES_MAX = 300
TEXTS = {"since": CURSOR_BYTES_MAX, "next": CURSOR_BYTES_MAX, "client": TEXT_BYTES_MAX, "edge": TEXT_BYTES_MAX, "reason": TEXT_BYTES_MAX, "message": TEXT_BYTES_MAX}
REQUESTS = {
    "CreateGroup", "CreateChannel", "Join", "Leave", "Send", "Subscribe", "Unsubscribe", "Sync", "History", "Resume",
    "Kick", "Mute", "Change", "Changes", "ReadExpansion", "ReadMessages", "QuerySend",
    "Signal", "ReadMentions", "ReadVersions", "Hide", "ReadHidden", "ReadChannels", "ReadRights", "ReadGroups",
    "MarkRead", "ReadUnread", "ReadTotals", "ReadList", "KeepChannel", "ReadDraft", "MarkAllRead",
    "ReadMembers", "FindMembers", "ReadProfiles", "SetProfile", "ReadGroupProfile", "SetGroupProfile",
    "ReadNotifications", "SetNotifications", "SetQuietHours", "RegisterDevice", "ReadDevices", "RemoveDevice", "SetActivity",
    "ReadOnline", "ReadInbox", "OpenDirect", "SetBlock", "ReadBlocks",
    "Ban", "Unban", "ReadBans", "Report", "ReadReports", "CloseReport", "React", "ReadReactors", "ReadOwnReactions",
    "PinMessage", "ReadIndexed", "ReadReceipts", "ShareReceipts", "PrepareUpload", "ReadFiles", "Search",
    "UpdateThread", "ReadThreads", "CreateGroupWithPolicy", "SetJoinPolicy", "ReadJoinPolicy", "HandOver",
    "CreateInvitation", "ReadInvitations", "RevokeInvitation", "PreviewInvitation", "AcceptInvitation", "SearchMembers",
}
# Requests that name a place in a log by a position or by a time stamp.
BY_TS = {"Subscribe", "Sync", "History", "Resume"}


class Refused(Exception):
    """A frame or a message that SPEC.md forbids."""

    def __init__(self, code: str, request: str = "0", text: str = ""):
        super().__init__(f"{code}: {text}")
        self.code = code
        self.request = request


def encode_frame(kind: int, payload: bytes) -> bytes:
    """length · type · payload"""
    length = len(payload)
    if length > FRAME_BYTES_MAX:
        raise ValueError("the payload is over the limit")
    prefix = bytearray()
    while length >= 0x80:
        prefix.append(length & 0x7F | 0x80)
        length >>= 7
    prefix.append(length)
    return bytes(prefix) + bytes([kind]) + payload


class FrameReader:
    """Cuts a stream into (type, payload)."""

    def __init__(self):
        self.buffer = bytearray()

    def push(self, data: bytes):
        self.buffer += data

    def next(self):
        """The next frame, or None while more bytes are needed."""
        length = 0
        for place in range(3):
            if place >= len(self.buffer):
                return None
            byte = self.buffer[place]
            length |= (byte & 0x7F) << (7 * place)
            if byte < 0x80:
                if place and byte == 0:
                    raise Refused("malformed_frame", text="the length has a shorter form")
                break
        else:
            raise Refused("malformed_frame", text="the length has more than three bytes")
        if length > FRAME_BYTES_MAX:
            raise Refused("frame_too_large", text=f"{length} bytes")
        header = place + 2
        if len(self.buffer) < header + length:
            return None
        kind = self.buffer[header - 1]
        payload = bytes(self.buffer[header : header + length])
        del self.buffer[: header + length]
        return kind, payload

    def end(self):
        """The stream has ended."""
        if self.buffer:
            raise Refused("malformed_frame", text="the stream ended inside a frame")


def check(schema, name: str, fields: dict):
    """Raises Refused for the first field outside its range."""
    request = fields.get("request", "0")

    def refuse(code, text):
        raise Refused(code, request, f"{name}: {text}")

    if name in REQUESTS and request == "0":
        refuse("invalid_field", "request 0")
    if name in notification_fields.FRAMES:
        for field in notification_fields.invalid_fields(name, fields, _is_name):
            refuse("invalid_field", field)
        return
    to_group = name in ("Signal", "Signalled", "ReadMembers", "SearchMembers", "SetGroupProfile") and fields["channel"] == ""
    for field, kind in schema.tables[name]:
        if not (to_group and field == "channel") and not (name in ("Search", "ReadReports") and (field, fields[field]) == ("sender", "")):
            _check_field(schema, field, kind, fields[field], refuse)
    if name in profile_fields.COUNTS_MAX and (invalid := profile_fields.invalid_field(name, fields, _is_name)):
        refuse("invalid_field", invalid)
    if name == "Hello" and not 1 <= len(fields["versions"]) <= 16:
        refuse("invalid_field", "versions")
    if name == "Resume" and not 1 <= len(fields["places"]) <= 500:
        refuse("invalid_field", "places")
    for place in fields.get("places", [fields]) if name in BY_TS else []:
        held = (place.get("epoch", 0), place.get("seq", "0"), place.get("anchor", "0"))
        if place["ts"] != "0" and held != (0, "0", "0"):
            refuse("invalid_field", "a position and a time stamp")
    if name == "Fenced" and len(fields["pending"]) > PENDING_MAX:
        refuse("invalid_field", "pending")
    if name in ("ReadMentions", "Mentioned"):
        if fields.get("limit", 0) > MENTIONS_PAGE_MAX or len(fields.get("mentions", [])) > MENTIONS_PAGE_MAX:
            refuse("invalid_field", "more mentions than an answer has")
    if name in ("Change", "Changes", "ReadExpansion", "ReadVersions"):
        named = fields.get("target") or fields.get("from") or fields.get("seq")
        if fields["epoch"] == 0 or named == "0":
            refuse("invalid_field", "epoch or seq 0")
    if name in ("Signal", "Signalled"):
        _check_signal(fields, refuse)
    if name == "Skipped":
        _check_skipped(fields, refuse)
    if name == "Audience" and len(fields["typists"]) > TYPISTS_NAMED_MAX:
        refuse("invalid_field", "typists")
    if name == "ReadOnline" and not (1 <= len(fields["users"]) <= ONLINE_USERS_MAX and all(map(_is_name, fields["users"]))):
        refuse("invalid_field", "users")
    if name == "Online" and len(fields["states"]) // 2 > ONLINE_USERS_MAX:
        refuse("invalid_field", "states")
    if name in ("ReadInbox", "Inbox", "InboxNews"):
        if len(fields["cursor"]) // 2 > INBOX_CURSOR_BYTES_MAX or len(fields.get("items", [])) > INBOX_ITEMS_MAX:
            refuse("invalid_field", "cursor or items")
    if name == "Blocks" and not (len(fields["users"]) <= BLOCKS_LISTED_MAX and all(map(_is_name, fields["users"]))):
        refuse("invalid_field", "users")
    _check_moderation(name, fields, refuse)
    _check_reactions(name, fields, refuse)
    _check_threads(name, fields, refuse)
    if name in ("Send", "PrepareUpload", "Upload", "Files"):
        _check_files(name, fields, refuse)
    if name in ("Search", "Found"):
        _check_search(name, fields, refuse)
    if name == "Change":
        _check_change(fields, refuse)
    if name == "Changes" and not 0 <= int(fields["to"]) - int(fields["from"]) < CHANGES_RANGE_MAX:
        refuse("invalid_field", "to")
    if name == "ReadVersions" and int(fields["to"]) < int(fields["from"]):
        refuse("invalid_field", "to")
    if name == "Versions":
        blocks = [int(block) for block in fields["blocks"]]
        if len(blocks) != len(fields["versions"]) or len(blocks) > VERSIONS_MAX:
            refuse("invalid_field", "blocks and versions")
        if any(later <= earlier for earlier, later in zip(blocks, blocks[1:])):
            refuse("invalid_field", "blocks do not ascend")
    for one in fields.get("entries", [fields]):
        if len(one.get("keys", [])) != len(one.get("values", [])) or len(one.get("keys", [])) > KEYS_MAX:
            refuse("invalid_field", "keys and values")
        _check_qualities(one.get("qualities"), refuse)
    if name == "Send" and (len(fields["keys"]) > KEYS_PER_CHANGE_MAX or len(set(fields["keys"])) != len(fields["keys"])):
        refuse("invalid_field", "keys")
    if name == "Send" and len(fields["push_text"].encode()) > PUSH_TEXT_BYTES_MAX:
        refuse("invalid_field", "push_text")
    if name in ("ReadMessages", "Hide", "Hidden", "ReadOwnReactions"):
        seqs = [int(seq) for seq in fields["seqs"]]
        if len(seqs) > 300 or 0 in seqs or (name != "Hidden" and not seqs) or (name in ("ReadMessages", "Hide") and fields["epoch"] == 0):
            refuse("invalid_field", "places")
        if any(later <= earlier for earlier, later in zip(seqs, seqs[1:])):
            refuse("invalid_field", "places do not ascend")
    if name == "MarkRead" and fields["epoch"] == 0:
        refuse("invalid_field", "epoch")
    if name in ("ReadChannels", "Channels", "ReadUnread", "Unread"):
        for field in ("after_name", "default_channel"):
            if fields.get(field):
                _check_name(field, fields[field], refuse)
        names = [listed["channel"].encode() for listed in fields.get("channels", [])]
        if len(names) > CHANNELS_LISTED_MAX or b"" in names:
            refuse("invalid_field", "channels")
        if any(later <= earlier for earlier, later in zip(names, names[1:])):
            refuse("invalid_field", "names do not ascend")
    if name == "KeepChannel" and not 1 <= fields["change"] <= 4:
        refuse("invalid_field", "change")
    if name == "List":
        for group in fields["all"]:
            _check_name("all", group, refuse)
        for group in fields["removed"]:
            _check_name("removed", group, refuse)
        for told in fields["groups"]:
            if told["peer"]:
                _check_name("peer", told["peer"], refuse)
            _check_name("group", told["group"], refuse)
            if len(told["title"].encode()) > listing.TITLE_BYTES_MAX:
                refuse("invalid_field", "title")
            try:
                rows = listing.unpack(bytes.fromhex(told["rows"]), int(fields["now_s"]), optional_parts=True)
            except ValueError as error:
                refuse("invalid_field", str(error))
            for table in (told, *rows):
                for field in notification_fields.out_of_range(table):
                    refuse("invalid_field", field)
    if name in ("ReadList", "ListChanged", "ReadThreads", "ThreadsChanged"):
        names = fields["only" if "only" in fields else "channels"]
        if len(names) > listing.NAMED_MAX:
            refuse("invalid_field", "too many channels")
        for named in names:
            for field in ("group", "channel"):
                _check_name(field, named[field], refuse)
    if name == "ListNews":
        _check_name("group", fields["group"], refuse)
        try:
            listing.unpack_news(bytes.fromhex(fields["rows"]), int(fields["now_s"]))
        except ValueError as error:
            refuse("invalid_field", str(error))
    if name == "ListRead":
        _check_name("group", fields["group"], refuse)
        _check_name("channel", fields["channel"], refuse)
        if fields["epoch"] == 0:
            refuse("invalid_field", "epoch")
    if name == "Totals":
        for total in fields["groups"]:
            _check_name("group", total["group"], refuse)
        names = [total["group"].encode() for total in fields["groups"]]
        if len(names) > GROUPS_LISTED_MAX:
            refuse("invalid_field", "groups")
        if any(later <= earlier for earlier, later in zip(names, names[1:])):
            refuse("invalid_field", "names do not ascend")
    if name in ("ReadGroups", "ReadTotals", "ReadThreads") and fields["after_name"]:
        _check_name("after_name", fields["after_name"], refuse)
    if name == "Groups":
        for group in fields["groups"]:
            _check_name("groups", group, refuse)
        names = [group.encode() for group in fields["groups"]]
        if len(names) > GROUPS_LISTED_MAX:
            refuse("invalid_field", "groups")
        if any(later <= earlier for earlier, later in zip(names, names[1:])):
            refuse("invalid_field", "names do not ascend")
    if name == "Rights":
        if len(fields["permissions"]) > RIGHTS_MAX or len(fields["roles"]) > RIGHTS_MAX:
            refuse("invalid_field", "permissions and roles")
        if any(len(permission.encode()) > 64 for permission in fields["permissions"]):
            refuse("invalid_field", "permissions")
        for role in fields["roles"]:
            _check_name("roles", role, refuse)
    for batch in [fields] if name in ("Deliver", "Page") else fields.get("channels" if name == "Found" else "items", []):
        for entry in batch["entries"]:
            _check_reactions("Entry", entry, refuse)
            _check_files("Entry", entry, refuse)
        seqs = [int(entry["seq"]) for entry in batch["entries"]]
        if any(later <= earlier for earlier, later in zip(seqs, seqs[1:])):
            refuse("invalid_field", "entries do not ascend")
        if name == "Deliver" and (not seqs or seqs[0] <= int(fields["prev"])):
            refuse("invalid_field", "prev is not before the first entry")


def _check_qualities(qualities, refuse):
    if qualities is None:
        return
    lists = ("mentioned_roles", "mentioned_user_groups", "mentioned_users", "targets")
    roles, user_groups, users, targets = (qualities[field] for field in lists)
    for field in lists:
        for name in qualities[field]:
            _check_name(field, name, refuse)
    wide = qualities["mention_all"] or roles or user_groups
    if len(roles) + len(user_groups) + len(users) > MENTIONS_MAX or len(targets) > TARGETS_MAX or (targets and wide):
        refuse("invalid_field", "mentions and targets")
    if qualities["priority"] > 1:
        refuse("invalid_field", "priority")
    if len(qualities["content_type"].encode()) > CONTENT_TYPE_BYTES_MAX:
        refuse("invalid_field", "content_type")
    quote = qualities["quote"]
    if quote is not None:
        if quote["channel"]:
            _check_name("channel", quote["channel"], refuse)
        if quote["epoch"] == 0 or quote["seq"] == "0":
            refuse("invalid_field", "quote")


def _check_signal(fields, refuse):
    if len(fields["body"]) // 2 > SIGNAL_BODY_BYTES_MAX:
        refuse("message_too_large", "body")
    if len(fields["content_type"].encode()) > CONTENT_TYPE_BYTES_MAX:
        refuse("invalid_field", "content_type")
    users = fields.get("users", [])
    if len(users) > SIGNAL_USERS_MAX or fields.get("priority", 0) > 1:
        refuse("invalid_field", "users or priority")
    for user in users:
        _check_name("users", user, refuse)


def _check_skipped(fields: dict, refuse: Callable[[str, str], None]) -> None:
    """SK-6.8-M5"""
    prev, changed = int(fields["prev"]), [int(seq) for seq in fields["changed"]]
    if int(fields["seq"]) <= prev:
        refuse("invalid_field", "seq")
    if len(changed) > SKIPPED_CHANGES_MAX or any(not earlier < later <= prev for earlier, later in zip([0, *changed], changed)):
        refuse("invalid_field", "changed")


def _check_moderation(name: str, fields: dict, refuse: Callable[[str, str], None]) -> None:
    """The limits of the frames for sanctions and reports (§4.3, §4.11, §4.12)."""
    sanctions = [fields] if name in ("Kick", "Mute", "Ban") else fields.get("bans", [])
    if any(len(one["reason"].encode()) > SANCTION_REASON_BYTES_MAX for one in sanctions):
        refuse("invalid_field", "reason")
    if name == "Ban" and fields["delete_messages_s"] > DELETE_MESSAGES_S_MAX:
        refuse("invalid_field", "delete_messages_s")
    if name == "Bans" and len(fields["bans"]) > BANS_LISTED_MAX:
        refuse("invalid_field", "bans")
    if name == "ReadReports" and len(fields["cursor"].encode()) > REPORTS_CURSOR_BYTES_MAX:
        refuse("invalid_field", "cursor")
    if name == "Reports":
        if len(fields["reports"]) > REPORTS_LISTED_MAX or len(fields["next"].encode()) > REPORTS_CURSOR_BYTES_MAX:
            refuse("invalid_field", "reports or next")
        for report in fields["reports"]:
            if len(report["versions"]) > REPORTED_VERSIONS_MAX or len(report["content_type"].encode()) > 64:
                refuse("invalid_field", "versions or content_type")
            _check_files("ReportedMessage", report, refuse)
    if any(len(one["reasons"]) // 2 > REPORTERS_MAX for one in ([fields] if name == "ReadReports" else fields.get("reports", []))):
        refuse("invalid_field", "reasons")


def _check_reactions(name: str, fields: dict, refuse: Callable[[str, str], None]) -> None:
    """The limits of the tables that have reactions (§4.6, §5.15, §5.16)."""
    reactions = [fields["reaction"]] if "reaction" in fields else fields.get("reactions", [])
    if len(reactions) > REACTIONS_MAX or not all(_is_name(one) and one.strip(" \ufe0e\ufe0f") for one in reactions):
        refuse("invalid_field", "reactions")
    if name == "Entry" and len(fields["reaction_counts"]) != len(reactions):
        refuse("invalid_field", "reaction_counts")
    if name == "React" and not 1 <= fields["action"] <= 3:
        refuse("invalid_field", "action")
    if name == "ReadReactors" and fields["limit"] > REACTORS_LISTED_MAX:
        refuse("invalid_field", "limit")
    if name == "Reactors" and not (len(fields["users"]) <= REACTORS_LISTED_MAX and all(map(_is_name, fields["users"]))):
        refuse("invalid_field", "users")
    if name == "OwnReactions":
        if len(fields["messages"]) > PAGE_ENTRIES_MAX:
            refuse("invalid_field", "messages")
        for message in fields["messages"]:
            _check_reactions("OwnReactionSet", message, refuse)


def _check_threads(name: str, fields: dict, refuse: Callable[[str, str], None]) -> None:
    """The limits of the frames for threads and read receipts (§5.17, §5.19)."""
    if name == "Send" and (fields["thread_epoch"] == 0) != (fields["thread_seq"] == "0"):
        refuse("invalid_field", "thread_seq")
    if name == "ReadIndexed":
        named = {fields["root_epoch"] != 0, fields["root_seq"] != "0"}
        if not 1 <= fields["index"] <= 3 or named != {fields["index"] == 1}:
            refuse("invalid_field", "index")
    if name == "UpdateThread" and fields["follow"] > 2:
        refuse("invalid_field", "follow")
    if name == "Threads" and (len(fields["threads"]) > THREADS_PER_PAGE_MAX or (fields["next"] and not _is_name(fields["next"]))):
        refuse("invalid_field", "threads or next")
    if len(fields.get("receipts", [])) > RECEIPTS_MAX * (2 if name == "ReceiptsChanged" else 1):
        refuse("invalid_field", "receipts")
    if name == "ShareReceipts" and fields["change"] > 2:
        refuse("invalid_field", "change")


def _check_files(name: str, fields: dict, refuse: Callable[[str, str], None]) -> None:
    """The limits of the tables for attachments (§5.20)."""
    attachments = fields.get("attachments", [])
    limits = {**FILE_LIMITS, "name": FILE_LIMITS["url"] if name == "Upload" else 255}
    for table in (fields, *attachments, *fields.get("headers", []), *fields.get("files", [])):
        for field, value in table.items():
            if field in limits and len(value.encode() if isinstance(value, str) else value) > limits[field]:
                refuse("invalid_field", field)
    uploads = {"PrepareUpload": [fields], "Send": attachments}.get(name, [])
    for one in uploads:
        if "0" in (one["id"], one["size"]) or not re.fullmatch(r"[!-.0-:<-~]+/[!-.0-:<-~]+ *(;[ -~]*)?", one["media_type"]):
            refuse("invalid_field", "id, size or media_type")
    ids = [id for one in uploads for id in (one["id"], one.get("thumbnail", "0")) if id != "0"]
    if len(set(ids)) != len(ids):
        refuse("invalid_field", "an upload twice")


def _check_search(name: str, fields: dict, refuse: Callable[[str, str], None]) -> None:
    """The limits of the frames for search (§5.21)."""
    for field, value in fields.items():
        if field in SEARCH_LIMITS and len(value.encode() if isinstance(value, str) else value) > SEARCH_LIMITS[field]:
            refuse("invalid_field", field)
    if name == "Search" and (fields["limit"] > SEARCH_HITS_MAX or not all(map(_is_name, fields["channels"]))):
        refuse("invalid_field", "limit or channels")


def _check_change(fields, refuse):
    if not 2 <= fields["kind"] <= EXPAND:
        refuse("invalid_field", "kind")
    keys = fields["keys"] + fields["removed"]
    if fields["kind"] == EXPAND and not 1 <= len(keys) <= KEYS_PER_CHANGE_MAX:
        refuse("invalid_field", "keys")
    if len(set(keys)) != len(keys):
        refuse("invalid_field", "a key twice")
    if fields["kind"] == MODIFY and fields["qualities"] is not None:
        said = fields["qualities"]
        if said["content_type"] or said["quote"] or said["uncounted"] or said["targets"] or said["priority"]:
            refuse("invalid_field", "a modification changes mentions alone")


def _check_key(field, key, refuse):
    control = any(unicodedata.category(char) == "Cc" for char in key)
    if control or not 1 <= len(key.encode()) <= KEY_BYTES_MAX:
        refuse("invalid_field", field)


def _is_name(value: str) -> bool:
    return 1 <= len(value.encode()) <= NAME_BYTES_MAX and not any(unicodedata.category(char) == "Cc" for char in value)


def _check_name(field, value, refuse):
    if not _is_name(value):
        refuse("invalid_field", field)


def _check_field(schema, field, kind, value, refuse):
    if kind == "string":
        if field in NAMES or field == "channel":
            _check_name(field, value, refuse)
        limit = TOKEN_BYTES_MAX if field == "token" else TEXTS.get(field)
        if limit is not None and len(value.encode()) > limit:
            refuse("invalid_field", field)
        if field == "after" and len(value.encode()) > KEY_BYTES_MAX:
            refuse("invalid_field", field)
    elif field in ("keys", "removed"):
        for key in value:
            _check_key(field, key, refuse)
    elif field == "values":
        if any(len(text.encode()) > VALUE_BYTES_MAX for text in value):
            refuse("invalid_field", field)
    elif kind == "[string]":
        if any(len(text.encode()) > TEXT_BYTES_MAX for text in value):
            refuse("invalid_field", field)
        for name in value if field == "pending" else []:
            _check_name(field, name, refuse)
    elif field == "body" and len(value) // 2 > BODY_BYTES_MAX:
        refuse("message_too_large", field)
    elif field == "limit" and value > 300:
        refuse("invalid_field", field)
    elif kind in schema.enums and kind != "ErrorClass" and not isinstance(value, str):
        refuse("invalid_field", field)
    elif kind.startswith("[") and kind[1:-1] in schema.tables:
        if field == "opens" and len(value) > INTENTS_MAX:
            refuse("invalid_field", field)
        for one in value:
            for inner, inner_kind in schema.tables[kind[1:-1]]:
                if (field, inner) in (("opens", "channel"), ("reports", "sender"), ("bans", "by"), ("invitations", "inviter")) and one[inner] == "":
                    continue
                _check_field(schema, inner, inner_kind, one[inner], refuse)


def decode_message(schema, kind: int, payload: bytes):
    """(name, fields), or None for a frame that is skipped."""
    name = schema.kinds.get(kind)
    if name is None:
        if kind >= 128:
            raise Refused("unknown_critical_frame")
        return None
    fields = schema.decode(name, payload)
    check(schema, name, fields)
    if "class" in fields and not isinstance(fields["class"], str):
        fields["class"] = "Fatal"
    return name, fields


def encode_message(schema, name: str, fields: dict) -> bytes:
    """A whole frame."""
    kind = next(number for number, known in schema.kinds.items() if known == name)
    return encode_frame(kind, schema.encode(name, fields))
