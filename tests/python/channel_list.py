"""The list of all channels by SPEC.md section 5.10 alone, against the vectors of it."""

import listing

# The latest epoch of each channel that has left the list, by group and name.
Removed = dict[tuple[str, str], int]


def _row(told: dict) -> dict:
    """A row of an answer as it is held."""
    row = {field: told[field] for field in ("epoch", "head", "oldest", "unread", "mentions", "read", "generation")}
    row |= {"hidden": bool(told["flags"] & listing.HIDDEN), "counted": told["head"], "last": None}
    if "last" in told:
        gone = bool(told["flags"] & listing.GONE)
        row["last"] = {"seq": told["last"], "gone": gone, "body": told.get("body")}
    return row


def _take(held: dict, news: dict, user: int) -> tuple[str, dict]:
    """What news make of a row, and when the client asks."""
    if news["from"] > held["head"]:
        return "now", held
    row = held | {"last": held["last"] and dict(held["last"])}
    for seq, removes, sender, mentions_all, uncounted in news["items"]:
        counts = not uncounted and sender != user
        if seq <= held["head"]:
            continue
        if not removes:
            counts = counts and seq > held["read"]
            row["unread"] += counts
            row["mentions"] += bool(counts and mentions_all)
            continue
        if row["last"] and row["last"]["seq"] == removes:
            row["last"] |= {"gone": True, "body": None}
        if counts and removes > row["read"] and row["unread"]:
            if removes <= row["counted"] or row["mentions"]:
                return "now", held
            row["unread"] -= 1
    if "last" in news and news["head"] >= held["head"]:
        is_new = news["last"] > held["head"]
        if is_new or (row["last"] and row["last"]["seq"] == news["last"]):
            row["last"] = {"seq": news["last"], "gone": news["gone"], "body": news.get("body")}
            row["hidden"] = row["hidden"] and not is_new
    loses = row["unread"] and news["oldest"] > max(row["oldest"], row["read"] + 1)
    row["head"], row["oldest"] = max(row["head"], news["head"]), max(row["oldest"], news["oldest"])
    if row["last"] and row["last"]["seq"] < row["oldest"]:
        row["last"] = None
    return "soon" if loses else "no", row


def _come(rows: dict, removed: Removed, group: str, news: dict, user: int) -> str:
    """Takes news of one channel in; says when the client asks."""
    held = rows.get(news["channel"])
    if held and held["epoch"] > news["epoch"]:
        return "no"
    if news["channel_gone"]:
        rows.pop(news["channel"], None)
        _bury(removed, (group, news["channel"]), news["epoch"])
        return "no"
    if not held or held["epoch"] != news["epoch"]:
        if news["from"] or removed.get((group, news["channel"]), 0) >= news["epoch"]:
            return "now"
        held = {field: 0 for field in ("head", "unread", "mentions", "read", "generation", "counted")}
        held |= {"epoch": news["epoch"], "oldest": news["oldest"], "hidden": False, "last": None}
        held["unconfirmed"] = True
    when, rows[news["channel"]] = _take(held, news, user)
    return when


def _bury(removed: Removed, place: tuple[str, str], epoch: int) -> None:
    """Records a tombstone (LI-5.10-M11)."""
    removed[place] = max(epoch, removed.get(place, 0))


def _list(groups: dict, removed: Removed, fields: dict) -> None:
    """Applies a `List`."""
    before = list(_all(groups))
    if fields["others"]:
        for group in set(groups) - set(fields["all"]):
            del groups[group]
    for told in fields["groups"]:
        rows = listing.unpack(bytes.fromhex(told["rows"]), int(fields["now_s"]))
        held = {} if told["whole"] else groups.get(told["group"], {})
        groups[told["group"]] = held | {row["channel"]: _row(row) for row in rows}
    for (group, channel), row in before:
        held = groups.get(group, {})
        if not fields["more"] and held.get(channel, {}).get("unconfirmed"):
            del held[channel]
        if channel not in held:
            _bury(removed, (group, channel), row["epoch"])


def _read(row: dict, fields: dict) -> None:
    """Another device has read up to a place."""
    place = (int(fields["generation"]), int(fields["seq"]))
    is_all = int(fields["epoch"]) == row["epoch"] and place[1] >= row["head"]
    if is_all and place > (row["generation"], row["read"]):
        row |= {"generation": place[0], "read": place[1], "unread": 0, "mentions": 0}


def check(vector, decode) -> str:
    """Plays a vector; raises where the list shows something else."""
    groups: dict[str, dict] = {}
    removed: Removed = {}
    for number, step in enumerate(vector["steps"]):
        kind, fields = decode(bytes.fromhex(step["hex"]))
        now_s, ask = int(fields.get("now_s", 0)), "no"
        if kind == "List":
            _list(groups, removed, fields)
        elif kind == "ListRead":
            _read(groups[fields["group"]][fields["channel"]], fields)
        elif fields["group"] not in groups:
            ask = "now"
        else:
            group = fields["group"]
            for news in listing.unpack_news(bytes.fromhex(fields["rows"]), now_s):
                when = _come(groups[group], removed, group, news, int(vector["user"]))
                ask = max(ask, when, key=("no", "soon", "now").index)
        known = {"ask": ask, "rows": [_shown(*place, row) for place, row in _all(groups)]}
        assert known == step["known"], f"after step {number}: {known}"
    return f"{len(vector['steps'])} steps"


def _all(groups: dict):
    """All rows, by the bytes of their names."""
    for group in sorted(groups, key=str.encode):
        for channel in sorted(groups[group], key=str.encode):
            yield (group, channel), groups[group][channel]


def _shown(group: str, channel: str, row: dict) -> dict:
    """A row as vectors have it."""
    last = row["last"]
    if last:
        body = None if last["body"] is None else last["body"].hex()
        last = {"seq": str(last["seq"]), "gone": last["gone"], "body": body}
    numbers = {field: str(row[field]) for field in ("head", "oldest", "unread", "mentions")}
    return {"group": group, "channel": channel, "hidden": row["hidden"], "last": last} | numbers
