"""A subscription as SPEC.md sections 6.2 and 6.8 have it in pseudo code, against the vectors of it."""

GAP_WAIT_MS = 500
HELD_MAX = 512
RESETTING = ("FullFence",)


class Receiver:
    """What a client makes of the frames of one channel. Positions are (epoch, seq)."""

    def __init__(self, holds, allow_skip: bool):
        self.position, self.allow_skip = holds, allow_skip
        self.active, self.early = False, []
        self.held, self.must_reach, self.oldest, self.end = {}, 0, 0, None
        self.now, self.moved = 0, 0
        self.asking, self.at_once = False, False
        self.told, self.sync = [], None

    # ---- what comes ---------------------------------------------------------------------------

    def subscribed(self, fields):
        at = (fields["epoch"], int(fields["seq"]))
        self.active, self.end = True, None
        if self.position is None:
            self.position = at
        elif fields["epoch"] != self.position[0] or fields["start"] in RESETTING:
            self.reset(at)
        elif fields["start"] == "FullRetention":
            self.pass_gone(at[1] + 1)
        else:
            self.must_reach = max(self.must_reach, at[1])
        early, self.early = self.early, []
        for handle, frame in early:
            handle(frame)
        self.watch()

    def entries(self, fields, page=False):
        if not self.active:
            return self.early.append((self.entries, fields))
        before = self.position
        if page:
            self.asking = False
        if fields["epoch"] < self.position[0]:
            return None
        if fields["epoch"] > self.position[0]:
            self.reset((fields["epoch"], int(fields["prev"])))
        self.oldest = max(self.oldest, int(fields["oldest"]))
        if page:
            self.pass_gone(self.oldest)
        self.take(fields)
        self.at_once = page and self.position != before
        return self.watch()

    def take(self, fields):
        prev = int(fields["prev"])
        for entry in fields["entries"]:
            seq = int(entry["seq"])
            if self.end is not None and seq > self.end[0]:
                break
            if seq > self.position[1]:
                if prev <= self.position[1]:
                    self.tell(seq)
                else:
                    self.hold(prev, seq)
            prev = seq
        self.release()

    def skipped(self, fields: dict) -> None:
        if not self.active:
            return self.early.append((self.skipped, fields))
        epoch, prev, seq = fields["epoch"], int(fields["prev"]), int(fields["seq"])
        if epoch < self.position[0]:
            return None
        if epoch > self.position[0]:
            self.reset((epoch, prev))
        last = seq if self.end is None else min(seq, self.end[0])
        if last <= self.position[1]:
            return None
        if self.allow_skip:
            revalidate = fields["revalidate"] or (prev, seq) != (self.position[1], last)
            changed = [] if revalidate else fields["changed"]
            self.told.append({"skipped": {"to": str(last), "changed": changed, "revalidate": revalidate}})
            self.move(last)
            self.release()
        else:
            self.must_reach = max(self.must_reach, last)
        return self.watch()

    def ended(self, fields):
        last = int(fields["seq"])
        self.end, self.must_reach = (last, fields["code"]), last
        self.held = {seq: prev for seq, prev in self.held.items() if seq <= last}
        self.watch()

    # ---- what it makes ------------------------------------------------------------------------

    def hold(self, prev, seq):
        self.held[seq] = prev
        if len(self.held) > HELD_MAX:
            self.must_reach = max(self.must_reach, max(self.held))
            del self.held[max(self.held)]

    def release(self):
        while self.held:
            seq = min(self.held)
            if seq > self.position[1] and self.held[seq] > self.position[1]:
                return
            del self.held[seq]
            if seq > self.position[1]:
                self.tell(seq)

    def pass_gone(self, oldest):
        for seq in sorted(seq for seq in self.held if seq < oldest):
            del self.held[seq]
            self.tell(seq)
        if oldest - 1 > self.position[1]:
            self.lose(oldest - 1)

    def reset(self, to):
        self.position, self.held, self.must_reach, self.oldest = to, {}, 0, 0
        self.told.append({"reset": place(to)})

    def lose(self, last):
        self.told.append({"gone": str(last)})
        self.move(last)

    def tell(self, seq):
        if self.position[1] + 1 < min(self.oldest, seq):
            self.lose(min(self.oldest, seq) - 1)
        if not self.told or "entries" not in self.told[-1]:
            self.told.append({"entries": []})
        self.told[-1]["entries"].append(str(seq))
        self.move(seq)

    def move(self, seq):
        self.position, self.moved = (self.position[0], seq), self.now

    def watch(self):
        """Asks for a gap when its time has come, and ends what is over."""
        if self.position is None:
            return
        if self.end is not None and self.position[1] >= self.end[0]:
            self.told.append({"ended": self.end[1]})
            self.active, self.position, self.end = False, None, None
            return
        gap = self.held or self.must_reach > self.position[1]
        if not gap:
            self.moved = None
        elif self.moved is None:
            self.moved = self.now
        if gap and not self.asking and (self.at_once or self.now >= self.moved + GAP_WAIT_MS):
            self.asking, self.at_once = True, False
            self.sync = place(self.position)

    def wait(self, wait_ms):
        self.now += wait_ms
        self.watch()

    def page(self, fields):
        # One that does not help is followed by another wait.
        self.moved = self.now
        self.entries(fields, page=True)


def place(position):
    return position and {"epoch": position[0], "seq": str(position[1])}


def check(vector, decode) -> str:
    """Goes through the steps of a vector."""
    holds = vector["holds"]
    receiver = Receiver(holds and (holds["epoch"], int(holds["seq"])), vector.get("allow_skip", False))
    for number, step in enumerate(vector["steps"]):
        receiver.told, receiver.sync = [], None
        if "wait_ms" in step:
            receiver.wait(step["wait_ms"])
        else:
            kind, fields = decode(bytes.fromhex(step["hex"]))
            if kind == "Subscribed":
                receiver.subscribed(fields)
            elif kind == "Page":
                receiver.page(fields)
            elif kind == "Deliver":
                receiver.entries(fields)
            elif kind == "Skipped":
                receiver.skipped(fields)
            elif fields["request"] == "1":
                receiver.ended(fields)
        found = {"told": receiver.told, "position": place(receiver.position), "sync": receiver.sync}
        expected = {name: step[name] for name in found}
        assert found == expected, f"after step {number}: {found}, not {expected}"
    return f"{len(vector['steps'])} steps"
