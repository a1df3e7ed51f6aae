"""How updates and read positions change one row of the channel list, by SPEC.md section 5.10 alone."""

from dataclasses import dataclass, field
from typing import Any

import listing

Fields = dict[str, Any]

CURRENT_GENERATION = 2**32 - 1
COUNTS = ("unread", "mentions", "named")


@dataclass
class Row:
    """A cached row. Its methods return the request that it needs: "no", "soon", "rows" or "now"."""

    epoch: int
    oldest: int
    head: int = 0
    read: int = 0
    generation: int = 0
    counts: dict[str, int] = field(default_factory=lambda: dict.fromkeys(COUNTS, 0))
    hidden: bool = False
    last: Fields | None = None
    level: int = 0
    """The row's own level; 0 if it has its group's."""
    listed_head: int = 0
    confirmed: bool = False
    approximate: bool = False
    last_update: Fields | None = None
    base: int = 0

    @classmethod
    def listed(cls, packed: Fields) -> Row:
        """A row of a `List`."""
        row = cls(**{name: packed[name] for name in ("epoch", "oldest", "head", "read", "generation")})
        row.counts = {name: packed.get(name, 0) for name in COUNTS}
        row.hidden, row.level = bool(packed["flags"] & listing.HIDDEN), packed.get("level", 0)
        row.listed_head, row.base, row.confirmed = row.head, row.head, True
        if "last" in packed:
            row.last = {"seq": packed["last"], "gone": bool(packed["flags"] & listing.GONE), "body": packed.get("body")}
        return row

    def apply_base(self, update: Fields, user: int) -> str:
        """LI-5.10-M8."""
        if update["from"] > self.head:
            return "now"
        counts = dict(self.counts)
        for seq, removes, sender, mentions_all, uncounted in update["items"]:
            if seq <= max(self.head, self.read) or uncounted or sender == user:
                continue
            if not removes:
                counts["unread"] += 1
                counts["mentions"] += bool(mentions_all)
            elif removes > self.read and counts["unread"]:
                if removes <= self.listed_head or counts["mentions"]:
                    return "now"
                counts["unread"] -= 1
        self.counts, self.last_update = counts, None
        need = self._advance(update)
        self.base = self.head
        return need

    def apply_personal(self, update: Fields) -> str:
        """LI-5.10-M29."""
        if update["from"] > self.head:
            if not update["busy"]:
                return "rows"
            self.approximate = True
        self.last_update, self.base = update, max(update["from"], self.head)
        self._count(update, self.head)
        return self._advance(update)

    def apply_read(self, seq: int, generation: int, stored: bool) -> str:
        """LI-5.10-M33."""
        if generation == CURRENT_GENERATION:
            generation = self.generation
        reported, held = (generation, seq), (self.generation, self.read)
        if reported > held and seq >= self.base:
            self.generation, self.read = reported
            self.counts, self.approximate = dict.fromkeys(COUNTS, 0), False
            if self.last_update:
                self._count(self.last_update, seq)
            return self._need()
        return "rows" if stored and reported != held else "no"

    def _count(self, update: Fields, head: int) -> None:
        """Rules 2 to 4 of LI-5.10-M29."""
        floor, start, straddles = max(head, self.read), update["from"], False
        for seq, removes, run, mentions, _ in update["items"]:
            if seq <= floor:
                continue
            length = run // 2 + 1
            if removes:
                change = -length if removes > self.read else 0
                self.approximate |= length > 1 and start < head
                straddles |= length > 1 and removes <= self.read
            else:
                change = min(length, seq - floor)
                self.approximate |= 1 < length < seq - start and start < floor
            for name, applies in zip(COUNTS, (True, mentions, run % 2), strict=True):
                self.counts[name] += change if applies else 0
        most = self.counts["unread"]
        for name in COUNTS:
            most = self.counts[name] = max(0, min(self.counts[name], most))
        self.approximate |= straddles and self.counts["unread"] > 0

    def _advance(self, update: Fields) -> str:
        """The last message and the bounds of the log."""
        removed = [removes for seq, removes, *_ in update["items"] if seq > self.head]
        if self.last and self.last["seq"] in removed:
            self.last |= {"gone": True, "body": None}
        if "last" in update and update["head"] >= self.head:
            is_new = update["last"] > self.head
            if is_new or (self.last and self.last["seq"] == update["last"]):
                self.last = {"seq": update["last"], "gone": update["gone"], "body": update.get("body")}
                self.hidden = self.hidden and not is_new
        loses = self.counts["unread"] and update["oldest"] > max(self.oldest, self.read + 1)
        self.head, self.oldest = max(self.head, update["head"]), max(self.oldest, update["oldest"])
        if self.last and self.last["seq"] < self.oldest:
            self.last = None
        need = self._need()
        return "soon" if loses and need == "no" else need

    def _need(self) -> str:
        """LI-5.10-M30."""
        is_busy = self.last_update is not None and self.last_update["busy"]
        return "rows" if self.approximate and not is_busy else "no"
