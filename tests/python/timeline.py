"""What a client holds of a channel, by SPEC.md sections 5.2, 5.3 and 6.8 alone, against the vectors of it.

Entry by entry, the simple way: of each one that is held, up to where the changes to it are known. The rows of
stretches that the vectors name are read off that.
"""

MESSAGE, MODIFY = 1, 2
RETENTION = 3
TS_COUNTER_BITS = 16
BLOCK_ENTRIES = 300
ABSENCE_ENTRIES_MAX = 300


class Timeline:
    """Messages as they are now, and how far each entry is known."""

    def __init__(self):
        self.enter(1)

    def enter(self, epoch):
        self.epoch, self.oldest = epoch, 1
        self.since = {}  # of each entry that is held, the place up to which changes to it are known
        self.messages, self.waiting = {}, {}

    def take(self, kind, fields, of):
        if kind == "Subscribed":
            return
        if fields["epoch"] != self.epoch:
            if of is not None:
                return
            self.enter(fields["epoch"])
        if kind == "Skipped":
            self.skipped(fields)
            return
        if kind == "Versions":
            self.versions(fields, of)
        else:
            for entry in fields["entries"]:
                self.entry(entry)
            self.hold(kind, fields, of)
        self.keep_from(int(fields["oldest"]))

    def hold(self, kind, fields, of):
        if of is None and not fields["entries"]:
            return
        if of is not None:
            first, last, since = int(of["from"]), int(of["to"]), int(fields["head"])
        else:
            first, last = int(fields["prev"]) + 1, int(fields["entries"][-1]["seq"])
            since = last if kind == "Deliver" else int(fields["head"])
        for seq in range(first, last + 1):
            self.since[seq] = max(self.since.get(seq, 0), since, seq)

    def versions(self, fields, of):
        changed = dict(zip(map(int, fields["blocks"]), map(int, fields["versions"])))
        for seq in range(int(of["from"]), min(int(of["to"]), int(fields["through"])) + 1):
            known = self.known(seq) if seq in self.since else -1
            if known >= int(of["since"]) and changed.get((seq - 1) // BLOCK_ENTRIES, 0) <= known:
                self.since[seq] = max(known, int(fields["head"]))

    def skipped(self, fields: dict) -> None:
        """SK-6.8-M7: cached entries stay current through the range, unless it may have changed them."""
        prev, changed = int(fields["prev"]), set(map(int, fields["changed"]))
        if fields["revalidate"]:
            return
        known = {seq: self.known(seq) for seq in self.since if seq <= prev}
        for seq, since in known.items():
            if since >= prev and seq not in changed:
                self.since[seq] = max(since, int(fields["seq"]))

    def entry(self, entry):
        seq, target = int(entry["seq"]), int(entry["target"])
        if target:
            if entry["hole"] == RETENTION:
                self.keep_from(target + 1)
            self.waiting.setdefault(target, {})[seq] = entry
            self.catch_up(target)
        elif entry["kind"] == MESSAGE:
            held = self.messages.get(seq)
            if held is None or int(held["version"]) < int(entry["version"]):
                self.messages[seq] = dict(entry)
            self.catch_up(seq)

    def catch_up(self, target):
        """CH-5.2-M10: changes are made in their order, each when those before it are."""
        held, waiting = self.messages.get(target), self.waiting.get(target, {})
        for seq in sorted(waiting):
            if held is None or int(held["version"]) < int(waiting[seq]["version"]):
                return
            change = waiting.pop(seq)
            if int(held["version"]) < seq:
                self.change(held, change)
                held["version"] = str(seq)

    @staticmethod
    def change(held, change):
        if held["hole"] and not change["hole"]:
            return
        if change["hole"]:
            left = of_qualities(held["qualities"], lambda name: name in ("uncounted", "targets"))
            held.update(hole=change["hole"], body="", keys=[], values=[], qualities=left)
            return
        is_superseded = not change["body"] and int(change["edited_ms"]) > int(change["ts"]) >> TS_COUNTER_BITS
        if change["kind"] == MODIFY and not is_superseded:
            others = of_qualities(held["qualities"], lambda name: not name.startswith("mention"))
            mentions = of_qualities(change["qualities"], lambda name: name.startswith("mention"))
            held.update(qualities=either(others, mentions))
            is_superseded = int(change["edited_ms"]) > int(change["ts"]) >> 16
            if change["body"] or not is_superseded:  # CH-5.2-M17
                held.update(body=change["body"])
        pairs = dict(zip(held["keys"], held["values"])) | dict(zip(change["keys"], change["values"]))
        kept = sorted((key for key in pairs if key not in change["removed"]), key=str.encode)
        held.update(keys=kept, values=[pairs[key] for key in kept])

    def keep_from(self, oldest):
        self.oldest = max(self.oldest, oldest)
        for held in (self.since, self.messages, self.waiting):
            for seq in [seq for seq in held if seq < self.oldest]:
                del held[seq]

    def known(self, seq):
        """Up to where the changes to an entry are known: those in entries that are held without a gap are."""
        known = self.since[seq]
        while known + 1 in self.since:
            known += 1
        return known

    def state(self, head):
        missing = [seq for seq in range(self.oldest, head + 1) if seq not in self.since]
        stale = [(seq, self.known(seq)) for seq in sorted(self.since)]
        stale = [(seq, known) for seq, known in stale if known < head]
        shown = ("seq", "version", "hole", "body", "keys", "values", "qualities")
        return {
            "head": str(head),
            "gone": str(self.oldest - 1),
            "not_loaded": [{"from": str(a), "to": str(b)} for a, b, _ in rows((seq, 0) for seq in missing)],
            "stale": [{"from": str(a), "to": str(b), "since": str(since)} for a, b, since in rows(stale)],
            "messages": [{name: self.messages[seq][name] for name in shown} for seq in sorted(self.messages)],
        }


NO_QUALITIES = {
    "content_type": "",
    "quote": None,
    "mention_all": False,
    "mentioned_roles": [],
    "mentioned_user_groups": [],
    "mentioned_users": [],
    "uncounted": False,
    "targets": [],
    "priority": 0,
}


def of_qualities(qualities, wanted):
    """Some of them; `None` where nothing is said by those."""
    said = {name: value for name, value in (qualities or {}).items() if wanted(name) and value != NO_QUALITIES[name]}
    return NO_QUALITIES | said if said else None


def either(one, other):
    """Both, of which each says something else."""
    if one is None or other is None:
        return one or other
    return {name: one[name] or other[name] for name in NO_QUALITIES}


def rows(pairs):
    """Neighbours that know the same, put together."""
    found = []
    for seq, since in pairs:
        if found and found[-1][1] + 1 == seq and found[-1][2] == since:
            found[-1][1] = seq
        else:
            found.append([seq, seq, since])
    return found


def end(kind, fields):
    if kind == "Skipped":
        return int(fields["seq"])
    return int(fields["entries"][-1]["seq"] if kind == "Deliver" else fields["head"])


def check(vector, decode) -> str:
    """Goes through the frames of a vector."""
    timeline, head = Timeline(), 0
    for number, step in enumerate(vector["steps"]):
        kind, fields = decode(bytes.fromhex(step["hex"]))
        timeline.take(kind, fields, step["of"])
        head = max(head, end(kind, fields))
        found = timeline.state(head)
        if kind == "Subscribed":
            missing = int(fields["head"]) - int(fields["seq"])
            found["begins_at_head"] = missing > ABSENCE_ENTRIES_MAX
        assert found == step["known"], f"after step {number}: {found}, not {step['known']}"
    return f"{len(vector['steps'])} steps"
