"""Containers without a container engine: processes in namespaces, on a bridge, with a shared hosts file instead of DNS.

`main` first moves the check into new network, mount and PID namespaces, so it changes nothing on the machine and
leaves nothing running.
"""

import argparse
import contextlib
import itertools
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NoReturn

ROOT = Path(__file__).resolve().parents[2]
# The image has only these programs and throng, so that a command which needs another one fails here too.
PACKAGES = ["bash", "coreutils", "dash", "openssl", "tar"]
HOSTS_BYTES = 32768
STARTED = time.monotonic()
Report = dict[str, Any]


class Miss(Exception):
    """A check failed."""


class CannotRun(Exception):
    """The machine lacks something that the check needs."""


def say(text: str) -> None:
    print(f"{time.monotonic() - STARTED:6.1f} s  {text}", file=sys.stderr, flush=True)


def require(condition: object, otherwise: str) -> None:
    if not condition:
        raise Miss(otherwise)


def wait_for[T](what: str, probe: Callable[[], T | None], seconds: float = 120) -> T:
    deadline = time.monotonic() + seconds
    while not (found := probe()):
        require(time.monotonic() < deadline, f"waited {seconds:.0f} s for {what}")
        time.sleep(0.1)
    return found


def run(*argv: str | Path) -> str:
    done = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300)
    require(done.returncode == 0, f"`{shlex.join(map(str, argv))}` failed: {done.stdout[-1000:]}{done.stderr[-1000:]}")
    return done.stdout


@dataclass
class Image:
    entrypoint: list[str]
    cmd: list[str]
    user: int
    group: int
    workdir: str
    env: dict[str, str]


def image() -> Image:
    """The last stage of the Containerfile. A user's name stands for a system id, as the package would allocate it."""
    stage = (ROOT / "deploy/Containerfile").read_text().rpartition("\nFROM ")[2]
    lines = {word: rest for word, _, rest in (line.partition(" ") for line in stage.splitlines())}
    ids = [int(part) if part.isdigit() else 999 for part in lines["USER"].split(":")]
    env = dict(pair.split("=", 1) for pair in shlex.split(lines.get("ENV", "")))
    return Image(json.loads(lines["ENTRYPOINT"]), json.loads(lines["CMD"]), ids[0], ids[-1], lines["WORKDIR"], env)


@dataclass
class Mount:
    source: Path | None  # None is a tmpfs.
    target: str
    read_only: bool = False


@dataclass
class Spec:
    name: str
    argv: list[str]
    env: dict[str, str] = field(default_factory=dict)
    user: int = 0
    group: int = 0
    groups: list[int] = field(default_factory=list)
    mounts: list[Mount] = field(default_factory=list)
    read_only: bool = True
    workdir: str = "/"


class Network:
    """Network and UTS namespaces with an address on the bridge, which an idle process holds."""

    def __init__(self, hostname: str, number: int) -> None:
        self.hostname, self.address = hostname, f"10.89.{1 + number // 250}.{1 + number % 250}"
        idle = ["unshare", "--net", "--uts", "sh", "-ec", 'hostname "$0"; echo; exec cat', hostname]
        self.holder = subprocess.Popen(idle, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.holder.stdout and self.holder.stdout.readline()
        pid, self.link = str(self.holder.pid), f"veth{number}"
        self.enter = ["nsenter", "--target", pid, "--net", "--uts"]
        run("ip", "link", "add", self.link, "up", "master", "br0", "type", "veth", "peer", "eth0", "netns", pid)
        setup = f"ip address add {self.address}/16 dev eth0; ip link set eth0 up; ip link set lo up"
        run(*self.enter, "sh", "-ec", setup)

    def close(self) -> None:
        run("ip", "link", "delete", self.link)
        self.holder.communicate()


class Container:
    """A process that is PID 1 of its own PID and mount namespaces, without capabilities."""

    def __init__(self, host: Host, network: Network, spec: Spec, home: Path) -> None:
        self.output, pid, root = home / "log", home / "pid", home / "root"
        shutil.copytree(host.dir / "image", root, symlinks=True)
        shared = [Mount(Path(path), path, True) for path in ("/usr/lib", "/usr/lib64") if Path(path).exists()]
        shared += [Mount(Path(f"/dev/{name}"), f"/dev/{name}") for name in ("null", "zero", "urandom")]
        shared += [Mount(host.dir / "bin", "/usr/bin", True), Mount(host.hosts, "/etc/hosts", True)]
        shared += [Mount(host.dir / "throng", "/usr/local/bin/throng", True)]
        steps = [["mount", "-n", "--bind", str(root), str(root)]]
        for mount in shared + sorted(spec.mounts, key=lambda mount: mount.target):
            target = f"{root}{mount.target}"
            if mount.source and not mount.source.is_dir():
                steps.append(["sh", "-c", '[ -e "$0" ] || install -D /dev/null "$0"', target])
            source = ["--bind", str(mount.source)] if mount.source else ["-t", "tmpfs", "tmpfs"]
            steps.append(["mount", "-n", "--mkdir", "-o", "ro" if mount.read_only else "rw", *source, target])
        steps += [["mkdir", "-p", f"{root}{spec.workdir}"], ["mount", "-n", "-t", "proc", "proc", f"{root}/proc"]]
        steps += [["mount", "-n", "-o", "remount,bind,ro", str(root)]] * spec.read_only
        script = "\n".join(map(shlex.join, steps))
        # /proc is still the outer one, so this is the id by which the check knows the process.
        script += f'\nread -r id _ </proc/self/stat; echo "$id" >{shlex.quote(str(pid))}; exec "$@"'
        env = {"PATH": "/usr/local/bin:/usr/bin:/bin", "HOSTNAME": network.hostname, **spec.env}
        groups = ",".join(map(str, [spec.group, *spec.groups]))
        self.confine = ["unshare", f"--root={root}", f"--wd={spec.workdir}", "/usr/bin/setpriv", "--no-new-privs"]
        self.confine += [f"--reuid={spec.user}", f"--regid={spec.group}", f"--groups={groups}", "--bounding-set=-all"]
        self.confine += ["/usr/bin/env", "-i", *(f"{name}={value}" for name, value in env.items())]
        argv = [*network.enter, "unshare", "--mount", "--pid", "--fork", "sh", "-ec", script, "sh", *self.confine]
        with self.output.open("wb") as log:
            self.process = subprocess.Popen(argv + spec.argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_for(f"{spec.name} to start", lambda: self.poll() is not None or (pid.exists() and pid.read_text()))
        if not pid.exists():
            raise CannotRun(f"mounting the volumes of {spec.name}: {self.log()}")
        self.pid = int(pid.read_text())

    def poll(self) -> int | None:
        return self.process.poll()

    def wait(self, seconds: float = 120) -> int:
        wait_for(f"{self.output.parent.name} to exit", lambda: self.poll() is not None, seconds)
        return self.process.returncode

    def signal(self, number: int) -> None:
        with contextlib.suppress(ProcessLookupError):
            if self.poll() is None:
                os.kill(self.pid, number)

    def stop(self, grace: float) -> int:
        self.signal(signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            return self.process.wait(grace)
        self.signal(signal.SIGKILL)
        return self.wait()

    def log(self) -> str:
        return self.output.read_text(errors="replace")

    def spawn(self, argv: Sequence[str]) -> subprocess.Popen[bytes]:
        enter = ["nsenter", "--target", str(self.pid), "--net", "--uts", "--mount", "--pid", *self.confine, *argv]
        pipe = subprocess.PIPE
        return subprocess.Popen(enter, stdin=pipe, stdout=pipe, stderr=pipe, start_new_session=True)

    def exec(self, argv: Sequence[str], stdin: bytes = b"", seconds: float = 120) -> subprocess.CompletedProcess[bytes]:
        process = self.spawn(argv)
        try:
            out, err = process.communicate(stdin, seconds)
            return subprocess.CompletedProcess(argv, process.returncode, out, err)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            return subprocess.CompletedProcess(argv, 124, *process.communicate())


class Host:
    """The bridge, the names and the image."""

    address = "10.89.0.1"
    run = staticmethod(run)

    def __init__(self, binary: Path, trace: Path, directory: Path, seed: int) -> None:
        self.binary, self.trace, self.dir, self.seed = binary, trace, directory, seed
        self.hosts, self.numbers, self.lock = directory / "hosts", itertools.count(), threading.Lock()
        self.names: dict[str, str] = {}
        self.hosts.touch()
        self.publish("localhost", "127.0.0.1", ["localhost"])
        root = directory / "image"
        for path in (root / "etc", root / "proc", root / "dev", root / "tmp", directory / "bin"):
            path.mkdir(parents=True)
        (root / "tmp").chmod(0o1777)
        (root / "etc/nsswitch.conf").write_text("hosts: files\n")
        links = {name: f"usr/{name}" for name in ("bin", "lib", "lib64")} | {"dev/fd": "/proc/self/fd"}
        links |= {f"dev/std{name}": f"fd/{number}" for number, name in enumerate(("in", "out", "err"))}
        for name, target in links.items():
            (root / name).symlink_to(target)
        for path in map(Path, [*run("dpkg", "--listfiles", *PACKAGES).splitlines(), "/usr/bin/setpriv"]):
            if path.is_absolute() and path.parent.name == "bin":
                shutil.copy(path, directory / "bin")
        shutil.copyfile(binary, directory / "throng")
        (directory / "throng").chmod(0o755)
        run("mount", "-n", "--bind", self.hosts, "/etc/hosts")
        run("mount", "-n", "--bind", root / "etc/nsswitch.conf", "/etc/nsswitch.conf")
        run("ip", "link", "set", "lo", "up")
        # Without an address of its own, a bridge takes that of a port, and changes it when the port goes.
        run("ip", "link", "add", "br0", "up", "address", "02:00:00:00:00:01", "type", "bridge")
        run("ip", "address", "add", f"{self.address}/16", "dev", "br0")

    def network(self, hostname: str) -> Network:
        return Network(hostname, next(self.numbers))

    def publish(self, owner: str, address: str, names: Sequence[str]) -> None:
        """Replaces the names of `owner`, in place and at a constant size, because the file is mounted and in use."""
        with self.lock, self.hosts.open("r+b", buffering=0) as file:
            self.names[owner] = f"{address} {' '.join(names)}\n" if names else ""
            file.write("".join(self.names.values()).ljust(HOSTS_BYTES, "\n").encode())

    def start(self, network: Network, spec: Spec) -> Container:
        return Container(self, network, spec, self.dir / "containers" / f"{next(self.numbers):03}-{spec.name}")


def main(check: Callable[[Host, Report], None], tools: Sequence[str] = ()) -> NoReturn:
    """Runs a check. Exit codes: 0 passed, 1 a check failed, 2 usage error, 3 could not run."""
    parser = argparse.ArgumentParser()
    parser.add_argument("--binary", type=Path, required=True)
    parser.add_argument("--trace", type=Path, default=ROOT / "docs/sample-trace.jsonl")
    parser.add_argument("--dir", type=Path)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--json", action="store_true")
    parser.add_argument("--outer-network", help=argparse.SUPPRESS)
    args, network = parser.parse_args(), os.readlink("/proc/self/ns/net")
    report: Report = {"violations": []}
    try:
        if args.outer_network in (None, network):
            isolate = ["unshare", "--net", "--mount", "--pid", "--kill-child", "--mount-proc"]
            missing = [tool for tool in (*tools, "ip", "unshare", "setpriv", "dpkg") if not shutil.which(tool)]
            if missing or not args.trace.is_file() or subprocess.run([*isolate, "true"]).returncode:
                raise CannotRun(f"this check needs {', '.join(missing) or f'{args.trace}, and root on Linux'}")
            again = [sys.executable, "-B", *sys.argv, "--outer-network", network]
            sys.exit(subprocess.run(["setpriv", "--pdeathsig", "KILL", *isolate, *again]).returncode)
        os.umask(0o022)
        if args.dir:
            args.dir.mkdir(parents=True, exist_ok=True)
        directory = Path(tempfile.mkdtemp(prefix="throng-deploy-", dir=args.dir)).resolve()
        say(f"data and logs are in {directory}, and are kept after a failure")
        host = Host(args.binary.resolve(), args.trace.resolve(), directory, args.seed)
        try:
            check(host, report)
        except Miss as miss:
            report["violations"].append(str(miss))
        if not report["violations"]:
            shutil.rmtree(directory, ignore_errors=True)
    except Exception as error:
        print(f"error: {error}" if isinstance(error, CannotRun) else traceback.format_exc(), file=sys.stderr)
        os._exit(3)
    report["seconds"] = round(time.monotonic() - STARTED)
    print(json.dumps(report, indent=None if args.json else 2), flush=True)
    # Threads may still supervise containers, which end with this process.
    os._exit(1 if report["violations"] else 0)
