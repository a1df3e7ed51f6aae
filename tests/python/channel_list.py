"""The channel list by SPEC.md section 5.10 alone, against its vectors."""

from collections.abc import Callable

import listing
from list_rows import Fields, Row

Name = tuple[str, str]

# From the least to the most urgent.
NEEDS = ("no", "soon", "rows", "now")

# The count that the badge shows at each level (NT-5.11-M9).
BADGES = {1: None, 2: "named", 3: "mentions", 4: "unread"}


class ChannelList:
    """A client's list. The methods that apply a frame return the request that each of its rows needs."""

    def __init__(self, user: int) -> None:
        self.user = user
        self.levels: dict[str, int] = {}
        """The level of each group in the list."""
        self.capped: dict[str, bool] = {}
        self.rows: dict[Name, Row] = {}
        self.removed: dict[Name, int] = {}
        """The latest epoch of each channel that has left the list (LI-5.10-M11)."""

    def apply(self, kind: str, fields: Fields) -> dict[Name, str]:
        if kind == "List":
            self._list(fields)
            return {}
        if kind == "ListChanged":
            names = [(named["group"], named["channel"]) for named in fields["channels"]] or [("", "")]
            return {name: "rows" if name in self.rows else "now" for name in names}
        group = fields["group"]
        if kind == "ListRead":
            return {(group, fields["channel"]): self._read(fields)}
        if group not in self.levels:
            return {(group, ""): "now"}
        updates = listing.unpack_news(bytes.fromhex(fields["rows"]), int(fields["now_s"]))
        return {(group, update["channel"]): self._update(group, update, fields["personal"]) for update in updates}

    def _remove(self, name: Name, epoch: int) -> None:
        self.rows.pop(name, None)
        self.removed[name] = max(epoch, self.removed.get(name, 0))

    def _removes(self, fields: Fields, group: str) -> bool:
        """LI-5.10-M2 and LI-5.10-M42."""
        if self.capped.get(group):
            return bool(fields["reset"] or group in fields["removed"])
        return bool(fields["others"] and group not in fields["all"])

    def _list(self, fields: Fields) -> None:
        self.levels = {group: level for group, level in self.levels.items() if not self._removes(fields, group)}
        rows: dict[Name, Row] = {}
        for changed in fields["groups"]:
            self.levels[changed["group"]] = changed["level"] or 4
            packed = listing.unpack(bytes.fromhex(changed["rows"]), int(fields["now_s"]), optional_parts=True)
            rows |= {(changed["group"], row["channel"]): Row.listed(row) for row in packed}
        if not fields["version"]:
            # The response to a row request (LI-5.10-M27).
            for name in rows.keys() & self.rows.keys():
                rows[name].confirmed = self.rows[name].confirmed
                self.rows[name] = rows[name]
            return
        self.capped |= {changed["group"]: changed["capped"] for changed in fields["groups"]}
        whole = {changed["group"] for changed in fields["groups"] if changed["whole"]}
        for name, row in list(self.rows.items()):
            is_stale = name[0] in whole or name[0] not in self.levels or not (row.confirmed or fields["more"])
            if is_stale and name not in rows:
                self._remove(name, row.epoch)
        self.rows |= rows

    def _update(self, group: str, update: Fields, is_personal: bool) -> str:
        """Rule 1 of LI-5.10-M8, then the row's own rules."""
        name, epoch = (group, update["channel"]), update["epoch"]
        row = self.rows.get(name)
        if row and row.epoch > epoch:
            return "no"
        if update["channel_gone"]:
            self._remove(name, epoch)
            return "no"
        if not row or row.epoch != epoch:
            if update["from"] or self.removed.get(name, 0) >= epoch:
                return "now"
            row = self.rows[name] = Row(epoch, update["oldest"])
        return row.apply_personal(update) if is_personal else row.apply_base(update, self.user)

    def _read(self, fields: Fields) -> str:
        row = self.rows.get((fields["group"], fields["channel"]))
        if not row or row.epoch < fields["epoch"]:
            return "now" if fields["stored"] else "no"
        if row.epoch > fields["epoch"]:
            return "no"
        return row.apply_read(int(fields["seq"]), fields["generation"], fields["stored"])

    def shown(self, name: Name, is_personal: bool) -> Fields:
        """A row as vectors have it."""
        row = self.rows[name]
        shown: Fields = {"group": name[0], "channel": name[1], "hidden": row.hidden, "last": None}
        if row.last:
            body = None if row.last["body"] is None else row.last["body"].hex()
            shown["last"] = {"seq": str(row.last["seq"]), "gone": row.last["gone"], "body": body}
        numbers = {"head": row.head, "oldest": row.oldest} | {key: row.counts[key] for key in ("unread", "mentions")}
        if is_personal:
            count = BADGES[row.level or self.levels[name[0]]]
            numbers |= {"read": row.read, "badge": row.counts[count] if count and not row.hidden else 0}
            shown["generation"] = row.generation
        return shown | {key: str(number) for key, number in numbers.items()}


def check(vector: Fields, decode: Callable[[bytes], tuple[str, Fields]]) -> str:
    """Plays a vector; raises where the list shows something else."""
    channels = ChannelList(int(vector["user"]))
    for number, step in enumerate(vector["steps"]):
        needs = channels.apply(*decode(bytes.fromhex(step["hex"])))
        ask, is_personal = max(needs.values(), key=NEEDS.index, default="no"), "only" in step["known"]
        names = sorted(channels.rows, key=lambda name: (name[0].encode(), name[1].encode()))
        known: Fields = {"ask": ask, "rows": [channels.shown(name, is_personal) for name in names]}
        if is_personal:
            only = [name for name, need in needs.items() if need == ask == "rows"]
            known["only"] = [{"group": group, "channel": channel} for group, channel in only]
        assert known == step["known"], f"after step {number}: {known}"
    return f"{len(vector['steps'])} steps"
