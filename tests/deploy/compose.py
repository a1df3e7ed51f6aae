"""Runs deploy/compose without a container engine, and checks that messages and files outlive a restart and a restore.

The services are those of `docker-compose config`. Their networks are one bridge; limits and restarts are not applied.
"""

import contextlib
import graphlib
import json
import os
import re
import shutil
import socket
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path
from threading import Thread
from typing import Any

from containers import ROOT, Container, Host, Mount, Network, Report, Spec, image, main, require, run, say, wait_for

CHANNEL = "/v1/groups/archive/channels/notes"
# A group that is deleted after the backup.
SPAM = "/v1/groups/spam"
CORES = ("core-1", "core-2", "core-3")
# The private keys that each long-running service may see.
KEYS = dict.fromkeys(CORES, "api.key core-1.key core-2.key core-3.key key")
KEYS |= {"store": "key", "edge": "edge-1.key public.key"}


def pump(source: socket.socket, send: Callable[[bytes], object]) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            send(data)


def proxy(outer: socket.socket, target: tuple[str, int]) -> None:
    """Serves a published port like an engine's proxy: each client gets its own socket towards the container."""
    clients: dict[Any, socket.socket] = {}
    while outer.type == socket.SOCK_DGRAM:
        data, peer = outer.recvfrom(65536)
        if peer not in clients:
            clients[peer] = socket.socket(type=socket.SOCK_DGRAM)
            Thread(target=pump, args=(clients[peer], lambda reply, to=peer: outer.sendto(reply, to))).start()
        clients[peer].sendto(data, target)
    outer.listen()
    while True:
        client, inner = outer.accept()[0], socket.create_connection(target)
        Thread(target=pump, args=(client, inner.sendall)).start()
        Thread(target=pump, args=(inner, client.sendall)).start()


class Project:
    """What `docker compose` does with the file and these variables."""

    def __init__(self, host: Host, *variables: str) -> None:
        flags = ["--env-file=/dev/null", f"--file={ROOT}/deploy/compose/compose.yaml", "--profile=*"]
        text = run("env", "-i", *variables, str(shutil.which("docker-compose")), *flags, "config", "--format=json")
        self.services: dict[str, Any] = json.loads(text.replace("$$", "$"))["services"]
        self.host, self.running = host, dict[str, tuple[Container, Network]]()

    def spec(self, name: str) -> Spec:
        service, ours = self.services[name], image()
        mounts = [Mount(None, path) for path in service.get("tmpfs", [])]
        owner, owned = ours.user, (ROOT / "deploy/Containerfile").read_text().partition("--owner throng")[2].split()
        if service["image"] != "throng":
            owner, owned = 1000, ["/data"]
            mounts += [Mount(Path(str(shutil.which(tool))), f"/usr/local/bin/{tool}") for tool in ("weed", "curl")]
        for volume in service["volumes"]:
            # The source of a bind mount is absolute. A new volume belongs to root, unless the image has the directory.
            path, target = self.host.dir / "volumes" / volume["source"], volume["target"]
            if volume["type"] == "volume" and not path.exists():
                path.mkdir(0o700 if target in owned else 0o755, parents=True)
                os.chown(path, owner if target in owned else 0, 0)
            mounts.append(Mount(path, target, volume.get("read_only", False)))
        user, group = map(int, service.get("user", f"{ours.user}:{ours.group}").split(":"))
        require(user != 0 and service.get("read_only"), f"{name} runs as root, or can write to its image")
        argv, env = (service["entrypoint"] or ours.entrypoint) + service["command"], service.get("environment", {})
        return Spec(name, argv, env, user, group, mounts=mounts, workdir=service.get("working_dir", ours.workdir))

    def wait(self, name: str, condition: str) -> None:
        def holds() -> bool:
            container = self.running[name][0]
            code, is_job = container.poll(), condition == "service_completed_successfully"
            require(code is None or (is_job and code == 0), f"{name} exited with {code}: {container.log()[-1000:]}")
            if is_job:
                return code == 0
            kind, *test = self.services[name]["healthcheck"]["test"]
            return container.exec(["sh", "-c", *test] if kind == "CMD-SHELL" else test).returncode == 0

        wait_for(f"{name}: {condition}", holds, 300)

    def up(self, *only: str) -> None:
        """`docker compose up --wait`, or `up --detach` for some services, whose dependencies must be among them."""
        needs = {name: it.get("depends_on", {}) for name, it in self.services.items() if "profiles" not in it}
        for name in graphlib.TopologicalSorter(needs).static_order():
            if name in self.running or (only and name not in only):
                continue
            for other, need in needs[name].items():
                self.wait(other, need["condition"])
            say(f"starting {name}")
            network = self.host.network(name)
            self.host.publish(name, network.address, [name])
            self.running[name] = self.host.start(network, self.spec(name)), network
            for port in self.services[name].get("ports", []):
                outer = socket.socket(type=socket.SOCK_DGRAM if port["protocol"] == "udp" else socket.SOCK_STREAM)
                outer.bind((port["host_ip"], int(port["published"])))
                Thread(target=proxy, args=(outer, (network.address, port["target"]))).start()
        for name, allowed in () if only else KEYS.items():
            self.wait(name, "service_healthy")
            found = self.running[name][0].exec(["bash", "-O", "globstar", "-c", "basename -a /var/**/*key"]).stdout
            require(found.decode().split() == allowed.split(), f"{name} sees the keys {found!r}")

    def down(self) -> None:
        for name, (container, network) in reversed(self.running.items()):
            parts = re.findall(r"(\d+)([ms])", self.services[name].get("stop_grace_period", "10s"))
            code = container.stop(sum(int(count) * (60 if unit == "m" else 1) for count, unit in parts))
            require(code == 0, f"{name} stopped with {code}")
            self.host.publish(name, network.address, [])
            network.close()

    def run(self, name: str, argv: Sequence[str] = (), *mounts: Mount, stdin: bytes = b"") -> str:
        """`docker compose run --no-deps NAME`. `argv` replaces both the entry point and the command."""
        spec = self.spec(name)
        argv, spec.argv = argv or spec.argv, ["sleep", "infinity"]
        spec.mounts += mounts
        done = self.host.start(self.host.network(name), spec).exec(argv, stdin, 300)
        require(done.returncode == 0, f"{argv} failed: {done.stdout[-1000:]!r} {done.stderr[-1000:]!r}")
        return done.stdout.decode()

    def throng(self, *args: str) -> str:
        return self.run("ctl", ["throng", *args, "--cluster=."], Mount(self.host.trace, "/trace", True))

    def messages(self) -> set[str]:
        listed = json.loads(self.throng("ctl", "api", "GET", "/v1/groups/community/channels"))["channels"]
        lines = "".join(self.throng("export", "--group=community", "--channel", it["channel"]) for it in listed)
        return {line for line in lines.splitlines() if json.loads(line)["kind"] == "message"}


class App:
    """A back end and a client outside the containers, which know only what `docker compose cp` gives them."""

    def __init__(self, host: Host, address: str) -> None:
        self.dir, self.address = Path(shutil.copytree(host.dir / "volumes/ctl/app", host.dir / address)), address
        self.host, self.file = host, json.loads((self.dir / "cluster.json").read_text())

    def curl(self, url: str, *flags: str | Path) -> str:
        require(f"://{self.address}:" in url, f"{url} is not at a published port")
        return run("curl", "-qsS", "--noproxy", "*", "-m60", "--cacert", self.dir / self.file["ca_cert"], *flags, url)

    def api(self, method: str, path: str, **body: Any) -> Any:
        flags = ["--fail-with-body", f"-X{method}", f"-HAuthorization: Bearer {self.file['api_key']}"]
        return json.loads(self.curl(self.file["server_api"] + path, *flags, *["-d", json.dumps(body)] * bool(body)))

    def download_and_chat(self, content: str) -> None:
        place = next(it["place"] for it in self.api("GET", f"{CHANNEL}/messages")["messages"] if it["seq"] == 1)
        url = self.api("GET", f"{CHANNEL}/messages/{place}/files")["files"][0]["url"]
        require(self.curl(url) == content, "the download differs from the upload")
        require("AccessDenied" in self.curl(url.partition("?")[0]), "the store serves an unsigned URL")
        self.curl(self.file["web_sockets"][0].replace("wss:", "https:"), "--fail")
        require(self.file["edges"] == [f"{self.address}:7443"], f"the app's edges are {self.file['edges']}")
        argv = [str(self.host.binary), "chat", "--cluster=.", "--user=ann", "--group=archive", "--channel=notes"]
        done = subprocess.run(argv, cwd=self.dir, input=self.address, capture_output=True, text=True, timeout=120)
        require(self.address in str(self.api("GET", f"{CHANNEL}/messages")), f"chat sent nothing: {done.stderr}")


def check_isolation(project: Project, app: App, key: str) -> None:
    """The key that signs URLs reads no backup, even one that an operator has put into another bucket of the store."""
    store = project.running["store"][0]
    store.exec(["curl", "-fsS", "-XPUT", "-dsecrets", "http://127.0.0.1:8888/buckets/backups/sunday"])
    signed = ["--aws-sigv4", "aws:amz:us-east-1:s3", f"-uthrong:{key}", "-Hx-amz-content-sha256: UNSIGNED-PAYLOAD"]
    for path, expected in [("files/ready", "ready"), ("backups/sunday", "AccessDenied")]:
        answer = app.curl(f"http://{app.address}:8333/{path}", *signed)
        require(expected in answer, f"the store answers a GET of {path} with {answer}")
    containers = {name: project.running[name][0] for name in KEYS}
    spec = project.spec("ctl")
    spec.argv = ["sleep", "infinity"]
    containers["ctl"] = project.host.start(project.host.network("ctl"), spec)
    for name, container in containers.items():
        found = container.exec(["bash", "-O", "globstar", "-c", "ls -d /var/lib/throng*/**/sunday"])
        require(bool(found.stdout) == (name == "ctl"), f"{name} sees these backups: {found.stdout!r}")


def restore(project: Project, is_new_host: bool) -> None:
    """The manual's steps. A new host has only the backup and the store's volume."""
    volumes = project.host.dir / "volumes"
    archive = subprocess.check_output(["tar", "--create", "--directory", volumes / "ctl", "monday"])
    if is_new_host:
        for volume in set(volumes.iterdir()) - {volumes / "store"}:
            shutil.rmtree(volume)
        project.run("setup")
        project.run("ctl", ["tar", "--extract"], stdin=archive)
    else:
        for name in CORES:
            project.run(name, ["mv", "-T", "core", "before-restore"])
    project.run("ctl", ["throng", "ctl", "verify", "monday"])
    recover = "ctl recover --config /etc/throng/core.toml --id 1 --copy /backups/monday".split()
    for flag in ("--dry-run", "--others-are-lost"):
        argv = [*project.services["core-1"]["entrypoint"], *recover, flag]
        project.run("core-1", argv, Mount(volumes / "ctl", "/backups", True))
    project.up("setup", "store", "core-1")
    project.wait("core-1", "service_healthy")
    project.up(*CORES)
    project.run("adopt")
    for method in ("GET", "DELETE"):
        project.throng("ctl", "api", method, SPAM)
    for id in (2, 3):
        project.throng("ctl", "node", "add", str(id), f"--address=core-{id}:7101")
    project.throng("ctl", "leaders", "spread")
    project.up()
    project.throng("ctl", "files", "claim")


def check(host: Host, report: Report) -> None:
    project = Project(host)
    project.up()
    secrets = {path: path.read_bytes() for path in (host.dir / "volumes/ca/ca.key", host.dir / "volumes/store-key/key")}
    flags = ["--limit=300", "--observers=2", f"--seed={host.seed}", "--json"]
    replay = json.loads(project.throng("replay", "/trace", *flags))
    report.update(acked=replay["acked"], lost=replay["lost"])
    before = project.messages()
    require(0 < replay["acked"] <= len(before), f"{replay['acked']} messages were acked, and {len(before)} are stored")
    app, content = App(host, "127.0.0.1"), os.urandom(500_000).hex()
    (app.dir / "note").write_text(content)
    app.api("PUT", "/v1/groups/archive", creator="ann")
    app.api("PUT", CHANNEL)
    file = {"size": len(content), "media_type": "text/plain"}
    to = app.api("PUT", f"{CHANNEL}/uploads/1", sender="ann", **file)
    app.curl(to["url"], "-fT", app.dir / "note", *(f"-H{name}: {value}" for name, value in to["headers"].items()))
    app.api("PUT", f"{CHANNEL}/uploads/1", sender="ann", **file)
    app.api("POST", f"{CHANNEL}/messages", sender="ann", attachments=[{"id": "1", "name": "note", **file}])
    app.download_and_chat(content)
    project.throng("ctl", "files", "verify")
    project.throng("ctl", "backup", "sunday")
    check_isolation(project, app, secrets[host.dir / "volumes/store-key/key"].decode())

    project.down()
    project = Project(host, f"THRONG_HOST={host.address}")
    project.up()
    report["lost"] += len(before - project.messages())
    require(report["lost"] == 0, "messages are lost")
    moved = App(host, host.address)
    moved.download_and_chat(content)
    kept = all(moved.file[key] == app.file[key] for key in ("app_secret", "api_key"))
    require(kept and all(path.read_bytes() == secret for path, secret in secrets.items()), "a secret has changed")
    project.throng("ctl", "files", "verify", "--origin=https://chat.example.com")
    moved.api("PUT", SPAM, creator="ann")
    project.throng("ctl", "backup", "monday")
    project.throng("ctl", "api", "DELETE", SPAM)
    project.run("ctl")

    for is_new_host, address in ((False, "127.0.0.2"), (True, "127.0.0.3")):
        project.down()
        # Another address each time, because the published ports are never closed.
        project = Project(host, f"THRONG_HOST={address}")
        restore(project, is_new_host)
        # A restore changes the ids.
        old, new = (sorted(json.loads(line)["ts"] for line in lines) for lines in (before, project.messages()))
        require(old == new, f"the restored messages differ: {len(old)} were backed up, and {len(new)} are stored")
        App(host, address).download_and_chat(content)
        project.throng("ctl", "files", "verify")
        project.run("ctl")


if __name__ == "__main__":
    main(check, tools=["docker-compose", "weed", "curl"])
