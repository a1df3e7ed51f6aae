"""Checks webhooks and the examples of docs/events.md against `throng up`. Exits with 1 if a figure misses its bound."""

import argparse
import json
import os
import random
import signal
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path.append(str(TESTS / "push"))

import gap  # noqa: E402
import receivers  # noqa: E402
import signatures  # noqa: E402
from harness import Show  # noqa: E402
from support import up  # noqa: E402

# Each entry has its own cluster, because `gap` shortens the retention. They mostly wait, so they run concurrently.
CHECKS = {"webhooks": [signatures.run, receivers.run], "gap": [gap.run]}


def arguments() -> argparse.Namespace:
    target = Path(os.environ.get("CARGO_TARGET_DIR", TESTS.parent / "target"))
    parser = argparse.ArgumentParser(prog="tests/events/run", description=__doc__)
    parser.add_argument("--only", choices=CHECKS, help="default: all checks")
    parser.add_argument("--binary", type=Path, default=target / "ci/throng", help="default: target/ci/throng")
    parser.add_argument("--core-nodes", type=int, choices=[1, 3, 5], default=1, help="default: 1")
    parser.add_argument("--seed", type=int, default=random.randrange(2**32), help="default: random")
    parser.add_argument("--json", action="store_true", help="print the result as one line of JSON")
    args = parser.parse_args()
    if not os.access(args.binary, os.X_OK):
        parser.error(f"{args.binary} is not executable; run `cargo build --profile ci` or pass --binary")
    return args


def run(show: Show, name: str, core_nodes: int) -> None:
    try:
        cluster = up(show, name, core_nodes)
        for check in CHECKS[name]:
            check(show, cluster)
    except Exception as error:
        traceback.print_exc()
        show.missed.append(f"{name}: {type(error).__name__}: {error}")


def main() -> int:
    args = arguments()
    # Unwinding stops the processes that a check has started.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with Show("events", args.binary.resolve(), args.seed, None, None) as show:
        pool = show.enter_context(ThreadPoolExecutor())
        list(pool.map(lambda name: run(show, name, args.core_nodes), [args.only] if args.only else CHECKS))
    summary = "\n".join([*show.missed, f"{'FAILED' if show.missed else 'passed'} with seed {args.seed}"])
    print(json.dumps(show.report()) if args.json else summary)
    return 1 if show.missed else 0


if __name__ == "__main__":
    sys.exit(main())
