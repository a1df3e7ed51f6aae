"""Runs the checks of shows/ against real throng processes, and prints one line of JSON for each."""

import argparse
import importlib
import json
import os
import random
import signal
import sys
import traceback
from pathlib import Path

from harness import Show

HERE = Path(__file__).resolve().parent
SHOWS = sorted(path.stem for path in (HERE / "shows").glob("[a-z]*.py"))


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def arguments() -> argparse.Namespace:
    target = Path(os.environ.get("CARGO_TARGET_DIR", HERE.parents[1] / "target"))
    parser = argparse.ArgumentParser(prog="tests/push/run", description=__doc__)
    parser.add_argument("shows", nargs="+", choices=["all", *SHOWS], metavar="SHOW", help=f"all, {', '.join(SHOWS)}")
    parser.add_argument("--binary", type=Path, default=target / "ci/throng", help="default: target/ci/throng")
    parser.add_argument("--devices", type=positive, help="default: by show")
    parser.add_argument("--core-nodes", type=positive, help="default: by show")
    parser.add_argument("--seed", type=int, default=random.randrange(2**32), help="default: random")
    args = parser.parse_args()
    if not os.access(args.binary, os.X_OK):
        parser.error(f"{args.binary} is not executable; run `cargo build --profile ci` or pass --binary")
    return args


def main() -> int:
    args = arguments()
    # Unwinding stops the processes that a show has started.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    passed = True
    for name in SHOWS if "all" in args.shows else args.shows:
        with Show(name, args.binary.resolve(), args.seed, args.devices, args.core_nodes) as show:
            try:
                importlib.import_module(f"shows.{name}").run(show)
            except Exception as error:
                traceback.print_exc()
                show.missed.append(f"{type(error).__name__}: {error}")
        print(json.dumps(show.report(), ensure_ascii=False), flush=True)
        passed &= not show.missed
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
