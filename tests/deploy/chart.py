"""Runs the steps of docs/operate/kubernetes.md with Helm and Kubernetes' controllers, and the pods as processes."""

import copy
import functools
import json
import os
import re
import shutil
import socket
import ssl
import threading
import time
from collections.abc import Callable
from pathlib import Path

from containers import CannotRun, Host, Report, main, require, run, say, wait_for
from kubelet import DOMAIN, NAMESPACE, Cluster, Object, Pod, kubernetes
from manifests import CHART, FILES, attempt, background, listing, released_chart

CORE, EDGE, TOOLBOX = "throng-core", "throng-edge", "throng-toolbox"
# A replay cannot be stopped early, so short ones overlap, each in its own group, for as long as the steps take.
REPLAY_RATE, REPLAY_MESSAGES, REPLAY_EVERY_SECONDS = 10, 300, 25


def kubectl(*argv: str, stdin: object = None) -> str:
    done = attempt("kubectl", *argv, stdin=stdin)
    require(done.returncode == 0, f"`kubectl {' '.join(argv)}` failed: {done.stderr}")
    return done.stdout


def apply(*objects: Object) -> None:
    kubectl("apply", "--server-side", "--force-conflicts", "--field-manager=helm", "-f-", stdin=listing([*objects]))


def annotation(value: Object, name: str) -> str:
    return str((value["metadata"].get("annotations") or {}).get(name, ""))


class Release:
    """What an operator does with helm and kubectl, or with Argo CD."""

    def __init__(self, cluster: Cluster, name: str = "throng") -> None:
        self.host, self.cluster, self.name, self.certs = cluster.host, cluster, name, cluster.host.dir / "certs"
        self.values = {"backup.enabled": "true"}
        self.synced: list[Object] = []

    def arguments(self, changes: dict[str, str]) -> list[str]:
        flags = [f"--set={name}={value}" for name, value in (self.values | changes).items()]
        return [self.name, CHART, f"--namespace={NAMESPACE}", *flags]

    def require_verdict(self, has_passed: bool, verdict: str) -> None:
        guards = [name for name in list(self.cluster.pods) if name.startswith(f"{self.name}-guard")]
        log = "".join(self.cluster.pods.pop(name).container.log() for name in guards)
        say(log.strip() or "no guard has run")
        is_expected = has_passed != verdict.startswith("refused") and re.search(verdict, log)
        require(is_expected, f"expected the guard's verdict `{verdict}`, and got: {log}")

    def helm(self, changes: dict[str, str], verdict: str = "passed") -> None:
        done = attempt("helm", "upgrade", "--install", *self.arguments(changes))
        require(done.returncode == 0 or "hook" in done.stderr or "-guard" in done.stderr, done.stderr)
        self.require_verdict(done.returncode == 0, verdict)
        self.values |= {} if done.returncode else changes

    def render(self, changes: dict[str, str]) -> tuple[list[Object], list[Object]]:
        """The hooks and the other objects. `helm template` does not reach the cluster."""
        try:
            import yaml
        except ImportError as error:
            raise CannotRun("this check needs the packages of tests/deploy/requirements.txt") from error
        objects = list(filter(None, yaml.safe_load_all(run("helm", "template", *self.arguments(changes)))))
        objects = [one for one in objects if annotation(one, "helm.sh/hook") != "pre-rollback"]
        hooks = [one for one in objects if re.search("pre-(install|upgrade)", annotation(one, "helm.sh/hook"))]
        hooks.sort(key=lambda hook: int(annotation(hook, "helm.sh/hook-weight")))
        return hooks, [one for one in objects if one not in hooks]

    def pre_sync(self, changes: dict[str, str], verdict: str) -> None:
        """Runs the hooks as Argo CD documents it: before every sync, also the first, and for a rollback."""
        hooks = listing(self.render(changes)[0])
        kubectl("delete", "--ignore-not-found", "-f-", stdin=hooks)
        kubectl("create", "-f-", stdin=hooks)
        self.require_verdict(self.job_succeeds(f"{self.name}-guard"), verdict)

    def sync(self, changes: dict[str, str], verdict: str = "passed") -> None:
        """A sync of Argo CD that prunes. Of the annotations, only `Prune=false` prevents that."""
        self.pre_sync(changes, verdict)
        self.values |= changes
        old, self.synced = self.synced, self.render({})[1]
        apply(*self.synced)
        for one in old:
            is_kept = "Prune=false" in annotation(one, "argocd.argoproj.io/sync-options")
            name = one["kind"], one["metadata"]["name"]
            if not is_kept and name not in [(new["kind"], new["metadata"]["name"]) for new in self.synced]:
                kubectl("delete", *name)

    def job_succeeds(self, *job: str) -> bool:
        def end() -> str:
            require(not self.cluster.faults, "; ".join(self.cluster.faults))
            output = kubectl("get", "job", *job, "--output=jsonpath={..status.conditions[*].type}")
            return "".join(re.findall("Complete|Failed", output))

        return wait_for(f"the Job {job[0]}", end, 300) == "Complete"

    def issue(self, cores: int, *flags: str) -> None:
        self.certify(self.certs, cores, *flags)
        apply(*(secret(f"throng-{role}-tls", *(self.certs / role).iterdir()) for role in ("core", "edge", "admin")))

    def certify(self, directory: Path, cores: int, *flags: str) -> None:
        hosts = [f"--host=*.{EDGE}.{DOMAIN}", f"--api-host=*.{CORE}.{DOMAIN}", f"--api-host=throng-api.{DOMAIN}"]
        run(self.host.binary, "ctl", "certs", directory, f"--core-nodes={cores}", "--edges=2", *hosts, *flags)

    def roll_out(self, *stateful_sets: str) -> None:
        for name in stateful_sets or (CORE, EDGE, TOOLBOX):
            done = attempt("kubectl", "rollout", "status", f"statefulset/{name}", "--timeout=280s")
            require(not self.cluster.faults and done.returncode == 0, f"{name}: {done.stderr} {self.cluster.faults}")

    def restart(self, name: str) -> None:
        old = self.cluster.pods[name]
        kubectl("delete", "pod", name)
        wait_for(f"{name} to be ready", lambda: self.cluster.pods[name] is not old and self.cluster.pods[name].is_ready)

    def toolbox(self, *argv: str, stdin: bytes = b"") -> str:
        done = self.cluster.pods[f"{TOOLBOX}-0"].container.exec(argv, stdin, 300)
        require(done.returncode == 0, f"`{' '.join(argv)}` failed: {(done.stdout + done.stderr).decode()[-2000:]}")
        return done.stdout.decode()

    def ctl(self, *argv: str) -> str:
        return self.toolbox("throng", "ctl", *argv, "--cluster", "ctl")

    def add(self, *nodes: int) -> None:
        def is_added(node: int) -> bool:
            add = f"throng ctl node add {node} --address {CORE}-{node - 1}.{CORE}.{DOMAIN}:7101 --cluster ctl"
            done = self.cluster.pods[f"{TOOLBOX}-0"].container.exec(add.split(), seconds=300)
            is_starting = f"core-{node} does not answer".encode() in done.stderr
            require(done.returncode == 0 or is_starting, f"`{add}` failed: {done.stderr.decode()}")
            return done.returncode == 0

        for node in nodes:
            wait_for(f"core node {node} to answer", functools.partial(is_added, node))
        self.ctl("leaders", "spread")

    def settle(self, cores: int = 3) -> None:
        self.roll_out()
        metrics = functools.partial(self.cluster.pods_of(CORE)[-1].get, "observe", "/metrics")
        wait_for("each node to be spare", lambda: len(re.findall(r"_node_may_fail\S+ 1", metrics() or "")) == cores)
        nodes = json.loads(self.ctl("node", "list", "--json"))["nodes"]
        require(len(nodes) == len(self.cluster.pods_of(CORE)) == cores, f"expected {cores} core nodes: {nodes}")

    def messages(self, groups: list[str]) -> dict[str, list[Object]]:
        """The messages of each channel, without the epoch in their ids, which a restore changes."""
        script = (
            'rm -rf /tmp/export; throng ctl history export --cluster ctl "$@" /tmp/export >&2; cat /tmp/export/*.jsonl'
        )
        channels: dict[str, list[Object]] = {}
        lines = self.toolbox("sh", "-ec", script, "sh", *(f"--group={group}" for group in groups)).splitlines()
        for line in map(json.loads, lines):
            if line["type"] == "message":
                line["id"] = line["id"].partition("-")[2]
                channels.setdefault(f"{line['group']}/{line['channel']}", []).append(line)
        return channels


def secret(name: str, *files: Path, **texts: str) -> Object:
    data = {file.name: file.read_text() for file in files} | texts
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data}


def start_once(cluster: Cluster, name: str, spec: Object, labels: Object) -> Pod:
    old, spec = cluster.pods.get(name), spec | {"restartPolicy": "Never"}
    apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels}, "spec": spec})
    return wait_for(f"{name} to start", lambda: None if cluster.pods.get(name) is old else cluster.pods[name])


class Replays:
    """Replays in pods like the toolbox, which use its cluster.json."""

    def __init__(self, release: Release) -> None:
        release.toolbox("sh", "-c", "cat >trace", stdin=release.host.trace.read_bytes())
        self.release, self.spec = release, release.cluster.pods[f"{TOOLBOX}-0"].spec
        self.pods: list[Pod] = []
        self.stopping, self.thread = threading.Event(), threading.Thread(target=self.repeat, daemon=True)
        self.start()
        self.thread.start()

    def start(self) -> None:
        spec, name = copy.deepcopy(self.spec), f"replay-{len(self.pods)}"
        command = f"throng replay trace --cluster ctl --group {name} --record {name} --observers 4 --json"
        command += f" --rate {REPLAY_RATE} --limit {REPLAY_MESSAGES} --seed {self.release.host.seed}"
        spec["containers"][0]["command"] = command.split()
        self.pods.append(start_once(self.release.cluster, name, spec, {}))

    def repeat(self) -> None:
        while not self.stopping.wait(REPLAY_EVERY_SECONDS):
            self.start()

    def finish(self, report: Report) -> None:
        self.stopping.set()
        self.thread.join()
        for pod in self.pods:
            code, log = pod.container.wait(400), pod.container.log()
            result: Object = next((json.loads(line) for line in log.splitlines() if line.startswith('{"group"')), {})
            for figure in ("sent", "acked", "lost", "duplicated", "reordered"):
                report[figure] = report.get(figure, 0) + result.get(figure, 0)
            if code or not result:
                report["violations"].append(f"{pod.name} exited with {code}: {log[-1500:]}")


def restart(release: Release) -> None:
    before = [pod for name in (CORE, EDGE, TOOLBOX) for pod in release.cluster.pods_of(name)]
    release.helm({"image.tag": "next"}, "passed: each core node may restart")
    release.settle()
    kept = [pod.name for pod in before if not pod.is_deleted(0)]
    require(not kept, f"an upgrade did not replace {kept}")
    release.ctl("upgrade")


def rotate(release: Release) -> None:
    """The longer validity tells the new certificates from the old ones in the metrics, which cover the QUIC ports."""
    release.issue(3, "--renew", "--days=500")
    context = ssl.create_default_context(cafile=release.certs / "ca/ca.pem")

    def serves(name: str, port: int, file: str) -> bool:
        with socket.create_connection((name, port), 30) as tcp, context.wrap_socket(tcp, server_hostname=name) as tls:
            return tls.getpeercert(True) == ssl.PEM_cert_to_DER_cert((release.certs / file).read_text())

    def is_rotated(pod: Pod) -> bool:
        metrics = pod.get("observe", "/metrics") or ""
        ends = re.findall(r'_certificate_end_timestamp_seconds\{certificate="\w+(?<!_ca)".*\} (\S+)', metrics)
        port, file = (7401, "core/api.pem") if pod.spec["subdomain"] == CORE else (443, "edge/public.pem")
        is_new = len(ends) == 2 and all(float(end) > time.time() + 400 * 86400 for end in ends)
        return is_new and serves(f"{pod.name}.{pod.spec['subdomain']}.{DOMAIN}", port, file)

    nodes = release.cluster.pods_of(CORE) + release.cluster.pods_of(EDGE)
    wait_for("all nodes to serve their new certificates", lambda: all(map(is_rotated, nodes)))
    require(serves(f"throng-api.{DOMAIN}", 7401, "core/api.pem"), "the Server API's Service has an old certificate")
    release.settle()


def grow(release: Release) -> None:
    release.issue(5)
    release.helm({"core.replicas": "5"})
    release.add(4, 5)
    release.settle(5)


def shrink(release: Release) -> None:
    release.helm({"core.replicas": "3"}, "refused: node 5 is still a member")
    for node in ("5", "4"):
        release.ctl("node", "remove", node)
    release.helm({"core.replicas": "3"})
    kubectl("delete", "pvc", f"data-{CORE}-3", f"data-{CORE}-4")
    release.settle()


def guard_the_quorum(release: Release) -> None:
    cluster, third = release.cluster, {"image.tag": "third"}
    release.ctl("node", "drain", "1")
    wait_for("the drain", lambda: '"core-3"} 0' in (cluster.pods[f"{CORE}-2"].get("observe", "/metrics") or ""))
    release.pre_sync(third, "refused: the quorum needs node 2")
    cluster.held.add(f"{CORE}-0")
    kubectl("delete", "pod", f"{CORE}-0")
    running, good = cluster.pods_of(CORE), json.loads(run("helm", "get", "metadata", "throng", "--output=json"))
    release.helm(third, f"refused: .* first repair {CORE}-0")
    release.pre_sync(third, f"refused: .* first repair {CORE}-0")
    release.pre_sync(third | {"guard.quorum": "false"}, "passed: guard.quorum")
    release.pre_sync({"image.tag": ""}, "passed: .* roll back")
    release.helm({"edge.minReadySeconds": "1"}, "passed: the core pods keep")
    # The previous revision is the refused one.
    release.require_verdict(attempt("helm", "rollback", "throng").returncode == 0, "refused: .* first repair")
    release.require_verdict(attempt("helm", "rollback", "throng", str(good["revision"])).returncode == 0, "passed")
    require(cluster.pods_of(CORE) == running, "a core pod was stopped while another one was down")
    cluster.held.clear()
    release.settle()


def repair_and_replace_the_ca(release: Release) -> None:
    """The upgrade that repairs a broken one also moves to the Secrets of cert-manager, which are written here."""
    cluster, old, new = release.cluster, release.certs, release.host.dir / "new-certs"

    def issue(certs: Path, names: str) -> None:
        for key in (key for key in certs.glob("*/*.key") if re.fullmatch(names, key.stem)):
            files = {"tls.key": key, "tls.crt": key.with_suffix(".pem"), "ca.crt": certs / "ca/ca.pem"}
            apply(secret(f"throng-{key.stem}-cert", **{name: file.read_text() for name, file in files.items()}))

    def trust(*certs: Path) -> None:
        data = {"ca.crt": "".join((one / "ca/ca.pem").read_text() for one in certs)}
        apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "trust"}, "data": data})

    def reload(change: Callable[[], None]) -> None:
        nodes, line = cluster.pods_of(CORE) + cluster.pods_of(EDGE), "the cluster certificate and CA: replaced"
        counts = {pod: pod.container.log().count(line) for pod in nodes}
        change()
        wait_for("a reload", lambda: all(pod.container.log().count(line) > count for pod, count in counts.items()))

    release.helm({"core.config": "no_such_setting = 1"})
    wait_for("the broken pod", lambda: cluster.faults)
    every, manager = r"admin|api|public|(core|edge)-\d", "tls.certManager"
    issue(old, every)
    trust(old)
    repair = {f"{manager}.enabled": "true", f"{manager}.issuerRef.name": "ca", f"{manager}.trustBundle": "trust"}
    release.helm(repair | {"core.config": ""}, "passed: the pods that are down")
    wait_for("the repaired pod", lambda: cluster.pods[f"{CORE}-2"].is_ready)
    cluster.faults[:] = [fault for fault in cluster.faults if "no_such_setting" not in fault]
    release.settle()
    release.certify(new, 3)
    reload(lambda: trust(old, new))
    # After a renewal of the CA, cert-manager reissues each certificate at its own time.
    issue(new, "public|api")
    release.restart(f"{EDGE}-0")
    reload(lambda: issue(new, every))
    reload(lambda: trust(new))
    release.restart(f"{CORE}-0")
    release.settle()
    release.ctl("status")


def back_up_and_restore(release: Release, deploy: Callable[[dict[str, str], str], None], store: Path | None) -> None:
    """From the volume, or from the bucket `backups` in the directory of an object store."""
    cluster, restores = release.cluster, "--selector=app.kubernetes.io/component=restore"
    kubectl("create", "job", "now", "--from=cronjob/throng-backup")
    require(release.job_succeeds("now"), "the CronJob failed")
    staged = [name for name in cluster.objects["persistentvolumeclaims"] if name.startswith("now-")]
    require(bool(staged) == bool(store), f"the backup was staged in the claims {staged}")
    kubectl("delete", "job", "now")
    restore = {"restore.from": f"s3://backups/{next((store / 'backups').iterdir()).name}" if store else "latest"}
    release.pre_sync(restore, f"refused: .* the claim data-{CORE}-1 exists")
    kubectl("delete", "statefulset", CORE)
    kubectl("delete", "pvc", "--selector=app.kubernetes.io/instance=throng,app.kubernetes.io/component=core")
    deploy({"restore.from": "s3://backups/missing" if store else "missing"}, "passed: a restore")
    require(not release.job_succeeds(restores), "a backup that does not exist was restored")
    (release.pre_sync if store else release.helm)({"restore.from": ""}, "refused: keep restore.from")
    deploy(restore, "passed: a restore")
    require(release.job_succeeds(restores), "the restore failed")
    job = [pod for name, pod in cluster.pods.items() if name.startswith("throng-restore")][-1]
    if store:
        require(f"{job.name}-tmp" in cluster.objects["persistentvolumeclaims"], "the restore has no staging claim")
    else:
        again = start_once(cluster, "again", job.spec, {}).container
        require(again.wait() == 2, f"a restore into a volume with data exited with {again.poll()}: {again.log()}")
        kubectl("delete", "pod", "again")
    deploy({"restore.from": "", "edge.stopped": "true"}, "passed: no core node runs")
    wait_for("the first node", lambda: any(pod.is_ready for pod in cluster.pods_of(CORE)))
    release.toolbox("sh", "/etc/throng/config/adopt.sh")
    # Revocations need the Server API, and no client may connect before them.
    release.ctl("api", "GET", "/v1/groups/replay-0")
    require(not cluster.pods_of(EDGE), "an edge runs before the revocations can be repeated")
    deploy({"edge.stopped": "false"}, "passed: the core pods keep")
    release.add(2, 3)
    release.settle()


def move_to_argo_cd_and_s3(release: Release) -> None:
    store, address = release.host.dir / "store", f"{release.host.address}:9000"
    (store / "backups").mkdir(parents=True)
    keys = {"AWS_ACCESS_KEY_ID": "backups", "AWS_SECRET_ACCESS_KEY": os.urandom(16).hex()}
    apply(secret("backups", AWS_ENDPOINT_URL=f"http://{address}", **keys))
    root = ["MINIO_ROOT_USER=backups", f"MINIO_ROOT_PASSWORD={keys['AWS_SECRET_ACCESS_KEY']}", "MINIO_UPDATE=off"]
    with background(store.with_suffix(".log"), "env", *root, "minio", "server", f"--address={address}", str(store)):
        release.synced = release.render({})[1]
        release.sync({"backup.s3": "s3://backups", "backup.envFrom[0].secretRef.name": "backups"})
        kubectl("get", "pvc", "throng-backups")
        wait_for("MinIO", lambda: "API:" in store.with_suffix(".log").read_text())
        back_up_and_restore(release, release.sync, store)


def guard_other_releases(cluster: Cluster, released: str) -> None:
    """These releases have no certificates, so only their hooks run."""
    shared = dict(pair.split("=") for pair in FILES.split(","))
    shared |= {f"{role}.envFrom[0].secretRef.name": "store" for role in ("core", "backup")}
    new, old = Release(cluster, "new"), Release(cluster, "old")
    new.pre_sync({}, "passed: an installation")
    new.helm(shared, "refused: .* share the Secret store")
    restore, old.values["core.replicas"] = {"restore.from": "latest"}, "1"
    new.pre_sync(restore, "passed: a restore")
    apply(*(one for one in new.render(restore)[1] if one["kind"] == "Job"))
    new.pre_sync(restore, "refused: delete the old Job")
    kubectl("delete", "jobs", "--all")
    run("helm", "install", "old", released, *old.arguments(shared)[2:])
    old.helm(shared, "warning: .* share the Secret store.*\npassed: no core node is ready")
    old.helm({"backup.envFrom[0].secretRef.name": "backups"})
    old.helm(shared, "refused: .* share the Secret store")
    old.pre_sync(shared | {"guard.credentials": "false"}, "^passed")
    run("helm", "rollback", "old", "2")
    old.require_verdict(True, "^passed")
    old.pre_sync(restore, "refused: restore.from would stop the pod")
    run("helm", "uninstall", "old")


def refuse_edge_credentials(release: Release) -> None:
    """Gives a core pod an edge's Secret: first with the edge's certificate, then with one that its key has signed."""
    cluster, name, files = release.cluster, f"{CORE}-2", release.host.dir / "wrong-certs"
    spec, labels = copy.deepcopy(cluster.pods[name].spec), cluster.pods[name].metadata["labels"]
    volumes: Object = {"tls": {"secret": {"secretName": "wrong"}}, "data": {"emptyDir": {}}}
    spec["volumes"] = [{"name": one["name"]} | volumes.get(one["name"], one) for one in spec["volumes"]]
    kubectl("delete", "statefulset", CORE, "--cascade=orphan")
    kubectl("delete", "pod", name)
    shutil.copytree(cluster.pods[f"{EDGE}-0"].home / "tls/..data", files)
    keys = sorted(file.name for file in files.glob("*.key"))
    require(keys == ["edge-1.key", "edge-2.key", "public.key"], f"an edge has the keys {keys}")
    for kind in ("pem", "key"):
        shutil.copy(files / f"edge-1.{kind}", files / f"core-3.{kind}")
        shutil.copy(files / f"public.{kind}", files / f"api.{kind}")
    apply(secret("wrong", *files.iterdir()))
    container = start_once(cluster, name, spec, labels).container
    code, log = container.wait(), container.log()
    kubectl("delete", "pod", name)
    require(code and "belongs to edge 1" in log, f"a core node with an edge's certificate exited with {code}: {log}")

    # This node trusts the edge as a CA, so only its peers can refuse it.
    sign = "openssl req -x509 -key core-3.key -out core-3.pem -CA edge-1.pem -CAkey edge-1.key -subj /CN=core-3"
    sign += " -config /dev/null -addext subjectAltName=DNS:core-3.throng.throng.internal"
    sign += " -addext authorityKeyIdentifier=none"
    run("env", "-C", files, "sh", "-ec", f"{sign}; cat edge-1.pem >>core-3.pem; cat edge-1.pem >>ca.pem")
    apply(secret("wrong", *files.iterdir()))
    peers, refusal = cluster.pods_of(CORE), "invalid peer certificate: Other(OtherError(EndEntityUsedAsCa))"
    pod = start_once(cluster, name, spec, labels)
    wait_for("both peers to refuse the node", lambda: all(refusal in peer.container.log() for peer in peers))
    require(not pod.is_ready, "a core node whose certificate an edge signed became ready")


def check(host: Host, report: Report) -> None:
    released = released_chart(host.dir)
    with kubernetes(host) as cluster:
        say("the guard without running nodes")
        guard_other_releases(cluster, released)
        operate(Release(cluster), report)


def operate(release: Release, report: Report) -> None:
    windows = {}
    say("install")
    release.issue(3)
    release.helm({}, "^$")
    release.roll_out()
    release.toolbox("sh", "/etc/throng/config/adopt.sh")
    release.ctl("limits", "preset", "public")
    release.ctl("status")
    release.settle()
    replays, edge = Replays(release), release.cluster.pods[f"{EDGE}-0"]
    wait_for("the first ack", lambda: re.search(r"_ack_seconds_count\S* [1-9]", edge.get("observe", "/metrics") or ""))
    for step in (restart, rotate, grow, shrink):
        say(step.__name__)
        start, pods = time.time(), [pod for name in (CORE, EDGE, TOOLBOX) for pod in release.cluster.pods_of(name)]
        step(release)
        replaced = [pod.name for pod in pods if release.cluster.pods.get(pod.name, pod) is not pod]
        require(step is restart or not replaced, f"{step.__name__} restarted {replaced}")
        windows[step.__name__] = (start * 1e6, time.time() * 1e6)
    say("stop the replay")
    replays.finish(report)
    records = release.cluster.claim(f"data-{TOOLBOX}-0").glob("replay-*/sends.jsonl")
    times = [json.loads(line)["t_us"] for file in records for line in file.read_text().splitlines()]
    report["acked_during"] = {name: sum(start < at < end for at in times) for name, (start, end) in windows.items()}
    require(all(report["acked_during"].values()), "no message was acked during a step")
    groups = [pod.name for pod in replays.pods]
    before = release.messages(groups)
    stored = sum(map(len, before.values()))
    require(stored == report["acked"], f"{report['acked']} messages were acked, but {stored} are stored")
    restore_with_helm = functools.partial(back_up_and_restore, deploy=release.helm, store=None)
    for name, later in (
        ("guard the quorum", guard_the_quorum),
        ("repair an upgrade, and replace the CA", repair_and_replace_the_ca),
        ("back up and restore", restore_with_helm),
        ("back up and restore with Argo CD's steps and S3", move_to_argo_cd_and_s3),
    ):
        say(name)
        later(release)
        after = release.messages(groups)
        report |= {"channels": len(after), "restored": sum(map(len, after.values()))}
        different = sorted(channel for channel in before | after if before.get(channel) != after.get(channel))
        require(not different, f"these channels differ after the step `{name}`: {different}")
    say("an edge's credentials")
    refuse_edge_credentials(release)
    report["edge_refused_as_core"] = True
    require(not release.cluster.faults, "; ".join(release.cluster.faults))


if __name__ == "__main__":
    main(check, tools=["helm", "kubectl", "kube-apiserver", "kube-controller-manager", "etcd", "minio", "openssl"])
