"""A small kubelet and StatefulSet controller that knows nothing of throng, and refuses fields that it would miss."""

import http.client
import os
import re
import shutil
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from containers import Container, Host, Mount, Spec, image, require, run, say, wait_for

Object = dict[str, Any]
NAMESPACE = "chat"
DOMAIN = f"{NAMESPACE}.svc.cluster.local"
# As in a real cluster, a new pod runs before its name resolves.
DNS_DELAY_SECONDS = 1.0
# The fields that are applied, and after the bar those that concern only scheduling, accounting or a real engine.
FIELDS = {
    "kinds": "ConfigMap CronJob Job PersistentVolumeClaim Secret Service StatefulSet | PodDisruptionBudget "
    "ServiceAccount",
    "StatefulSet": "minReadySeconds podManagementPolicy replicas serviceName template volumeClaimTemplates | selector",
    "Service": "clusterIP ports publishNotReadyAddresses selector",
    "Job": "template | activeDeadlineSeconds backoffLimit ttlSecondsAfterFinished",
    "pod": "containers initContainers restartPolicy securityContext terminationGracePeriodSeconds volumes | affinity "
    "automountServiceAccountToken enableServiceLinks serviceAccountName topologySpreadConstraints",
    "pod security": "fsGroup fsGroupChangePolicy runAsGroup runAsNonRoot runAsUser sysctls | seccompProfile",
    "container": "args command env lifecycle livenessProbe name ports readinessProbe securityContext startupProbe "
    "volumeMounts workingDir | image imagePullPolicy resources terminationMessagePolicy",
    "container security": "allowPrivilegeEscalation capabilities readOnlyRootFilesystem",
    "capabilities": "drop",
    "lifecycle": "preStop",
    "probe": "exec failureThreshold httpGet initialDelaySeconds periodSeconds timeoutSeconds",
    "httpGet": "path port",
    "valueFrom": "fieldRef",
    "volume": "configMap emptyDir name persistentVolumeClaim projected secret",
    "volumeMount": "mountPath name readOnly",
}


def known(what: str, value: Object) -> Object:
    unknown = value.keys() - FIELDS[what].split()
    require(not unknown, f"{what}: this check does not implement {sorted(unknown)}")
    return value


def port_of(container: Object, port: int | str) -> int:
    return int(next((one["containerPort"] for one in container.get("ports", []) if one["name"] == port), port))


class Pod:
    """A pod with one container, supervised by a thread. `faults` has its restarts, and a stop that was not clean."""

    def __init__(self, cluster: "Cluster", name: str, template: Object, subdomain: str = "") -> None:
        self.cluster, self.name, self.template, self.subdomain = cluster, name, template, subdomain
        self.spec = known("pod", template["spec"])
        self.security = known("pod security", self.spec.get("securityContext", {}))
        (self.main,) = self.spec["containers"]
        self.home = Path(tempfile.mkdtemp(prefix=f"pod-{name}-", dir=cluster.host.dir))
        self.network = cluster.host.network(name)
        self.ready_since: float | None = None
        self.stopping, self.created = threading.Event(), time.monotonic()
        for sysctl in self.security.get("sysctls", []):
            require(sysctl["name"].startswith("net."), f"{sysctl['name']} is not of the pod's network")
            path = "/proc/sys/" + sysctl["name"].replace(".", "/")
            run(*self.network.enter, "sh", "-c", 'echo "$0" >"$1"', sysctl["value"], path)
        self.volumes = {volume["name"]: self.volume(known("volume", volume)) for volume in self.spec.get("volumes", [])}
        for container in self.spec.get("initContainers", []):
            init = self.start(container)
            require(init.wait() == 0, f"{name}: an init container failed: {init.log()}")
        self.container = self.start(self.main)
        self.supervisor = threading.Thread(target=self.supervise, daemon=True)
        self.supervisor.start()

    def volume(self, volume: Object) -> Mount:
        claim = volume.get("persistentVolumeClaim")
        path = self.cluster.claims / claim["claimName"] if claim else self.home / volume["name"]
        require(not claim or path.exists(), f"{self.name}: there is no claim {path.name}")
        if not claim:
            path.mkdir()
            path.chmod(0o777)
        if not claim and "emptyDir" not in volume:
            self.project(volume)
            return Mount(path, "", True)
        group = self.security.get("fsGroup", 0)
        if group and (path.stat().st_gid != group or self.security.get("fsGroupChangePolicy") != "OnRootMismatch"):
            run("sh", "-ec", 'chgrp -R "$0" "$1"; chmod -R ug+rwX "$1"; chmod g+s "$1"', str(group), path)
        return Mount(path, "", bool(claim and claim.get("readOnly")))

    def project(self, volume: Object) -> None:
        """Writes the current files of a ConfigMap, Secret or projected volume, and swaps `..data` to them."""
        settings = volume.get("projected") or volume.get("secret") or volume.get("configMap")
        if not settings:
            return
        path, group = self.home / volume["name"], self.security.get("fsGroup", 0)
        new, old = Path(tempfile.mkdtemp(prefix="..", dir=path)), (path / "..data").resolve()
        new.chmod(0o755)
        for source in settings.get("sources", [volume]):
            kind, reference = ("Secret", source["secret"]) if "secret" in source else ("ConfigMap", source["configMap"])
            found = self.cluster.objects.get((kind, reference.get("secretName") or reference["name"]))
            require(found or reference.get("optional"), f"{self.name}: there is no {kind} {reference}")
            data = (found.get("stringData") or found["data"]) if found else {}
            for item in reference.get("items", [{"key": key, "path": key} for key in data]) if found else []:
                file = new / item["path"]
                file.write_text(data[item["key"]])
                os.chown(file, 0, group)
                file.chmod(item.get("mode", settings.get("defaultMode", 0o644)) | (0o440 if group else 0))
        (path / "..data_tmp").symlink_to(new.name)
        (path / "..data_tmp").replace(path / "..data")
        for file in new.iterdir():
            if not (path / file.name).is_symlink():
                (path / file.name).symlink_to(f"..data/{file.name}")
        if old.name != "..data":
            shutil.rmtree(old)

    def field(self, path: str) -> str:
        if entry := re.fullmatch(r"metadata\.(labels|annotations)\['(.*)'\]", path):
            return str(self.template["metadata"].get(entry[1], {}).get(entry[2], ""))
        return {"metadata.name": self.name, "metadata.namespace": NAMESPACE, "status.podIP": self.network.address}[path]

    def start(self, container: Object) -> Container:
        security = known("container security", known("container", container).get("securityContext", {}))
        known("capabilities", security.get("capabilities", {}))
        known("lifecycle", container.get("lifecycle", {}))
        defaults = image()
        env: dict[str, str] = {}

        def expand(text: str) -> str:
            return re.sub(r"\$\$|\$\(([^)]*)\)", lambda found: env.get(found[1], found[0]) if found[1] else "$", text)

        for one in container.get("env", []):
            source = known("valueFrom", one.get("valueFrom", {}))
            env[one["name"]] = self.field(source["fieldRef"]["fieldPath"]) if source else expand(one.get("value", ""))
        args = container.get("args", [] if "command" in container else defaults.cmd)
        spec = Spec(self.name, [expand(word) for word in container.get("command", defaults.entrypoint) + args])
        spec.env, spec.workdir = defaults.env | env, container.get("workingDir", defaults.workdir)
        spec.user = self.security.get("runAsUser", defaults.user)
        spec.group = self.security.get("runAsGroup", defaults.group)
        spec.groups = [self.security["fsGroup"]] if "fsGroup" in self.security else []
        spec.read_only = security.get("readOnlyRootFilesystem", False)
        require(spec.user or not self.security.get("runAsNonRoot"), f"{self.name} would run as root")
        for mount in container.get("volumeMounts", []):
            volume = self.volumes[known("volumeMount", mount)["name"]]
            spec.mounts.append(Mount(volume.source, mount["mountPath"], mount.get("readOnly") or volume.read_only))
        return self.cluster.host.start(self.network, spec)

    def get(self, port: int | str, path: str, seconds: float = 30) -> str | None:
        """The body of a successful response."""
        connection = http.client.HTTPConnection(self.network.address, port_of(self.main, port), timeout=seconds)
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.read().decode() if 200 <= response.status < 400 else None
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()

    def succeeds(self, action: Object, seconds: float) -> bool:
        if "exec" in known("probe", action):
            return self.container.exec(action["exec"]["command"], seconds=seconds).returncode == 0
        return self.get(known("httpGet", action["httpGet"])["port"], action["httpGet"]["path"], seconds) is not None

    def probe(self) -> str:
        """Probes the container until it exits, fails a probe or is being stopped, and returns why."""
        probes = {name: self.main.get(f"{name}Probe") for name in ("startup", "liveness", "readiness")}
        due = {name: time.monotonic() + (probe or {}).get("initialDelaySeconds", 0) for name, probe in probes.items()}
        failures, started = dict.fromkeys(probes, 0), False
        while not self.stopping.wait(0.2) and self.container.poll() is None:
            for name in ("liveness", "readiness") if started else ("startup",):
                probe = probes[name] or {}
                if time.monotonic() < due[name]:
                    continue
                due[name] = time.monotonic() + probe.get("periodSeconds", 10)
                passed = not probe or self.succeeds(probe, probe.get("timeoutSeconds", 1))
                failures[name], started = 0 if passed else failures[name] + 1, started or passed
                failed = failures[name] >= probe.get("failureThreshold", 3)
                if name == "readiness" and (passed or failed):
                    self.ready_since = (self.ready_since or time.monotonic()) if passed else None
                elif failed:
                    return f"failed its {name} probe"
            self.publish()
        return f"exited with {self.container.poll()}"

    def supervise(self) -> None:
        try:
            while True:
                reason, self.ready_since = self.probe(), None
                self.publish()
                if self.stopping.is_set() or self.spec.get("restartPolicy") == "Never":
                    return
                self.cluster.faults.append(f"{self.name} {reason}: {self.container.log()[-1000:]}")
                self.terminate()
                if self.stopping.wait(10):
                    return
                self.container = self.start(self.main)
        except Exception as error:
            self.cluster.faults.append(f"supervising {self.name}: {error!r}")

    def publish(self) -> None:
        """A Service's name resolves to its pods directly, so it must not translate ports."""
        names = []
        for service in self.cluster.all("Service"):
            name, spec = service["metadata"]["name"], known("Service", service["spec"])
            if spec["selector"].items() <= self.template["metadata"]["labels"].items():
                for port in spec["ports"]:
                    same = port["port"] == port_of(self.main, port.get("targetPort", port["port"]))
                    require(same, f"Service {name}: this check cannot translate {port}")
                if self.ready_since or spec.get("publishNotReadyAddresses"):
                    has_pod_names = name == self.subdomain and spec.get("clusterIP") == "None"
                    names += [f"{name}.{DOMAIN}"] + [f"{self.name}.{name}.{DOMAIN}"] * has_pod_names
        if time.monotonic() > self.created + DNS_DELAY_SECONDS:
            self.cluster.host.publish(self.name, self.network.address, names)

    def terminate(self) -> int:
        grace, hook = self.spec.get("terminationGracePeriodSeconds", 30), self.main.get("lifecycle", {}).get("preStop")
        deadline = time.monotonic() + grace
        if hook and self.container.poll() is None and not self.succeeds(hook, grace):
            self.cluster.faults.append(f"{self.name}: its preStop hook failed")
        return self.container.stop(max(deadline - time.monotonic(), 2))

    def delete(self) -> None:
        self.stopping.set()
        self.supervisor.join()
        if self.container.poll() is None and (code := self.terminate()):
            self.cluster.faults.append(f"{self.name} stopped with {code}: {self.container.log()[-1000:]}")
        self.cluster.host.publish(self.name, "", [])
        self.network.close()


class Cluster:
    """The objects and pods of the namespace. Controllers act when the objects change, and return when they are done."""

    def __init__(self, host: Host) -> None:
        self.host, self.claims = host, host.dir / "claims"
        self.objects: dict[tuple[str, str], Object] = {}
        self.pods: dict[str, Pod] = {}
        self.faults: list[str] = []

    def all(self, kind: str) -> list[Object]:
        return [value for (of, _), value in list(self.objects.items()) if of == kind]

    def apply(self, objects: list[Object]) -> None:
        for value in objects:
            known("kinds", {value["kind"]: value})
            self.objects[value["kind"], value["metadata"]["name"]] = value
            if value["kind"] == "PersistentVolumeClaim":
                self.provision(value["metadata"]["name"])
        for pod in self.pods.values():
            for volume in pod.spec.get("volumes", []):
                pod.project(volume)
        with ThreadPoolExecutor() as threads:
            list(threads.map(self.reconcile, self.all("StatefulSet")))

    def provision(self, claim: str) -> None:
        (self.claims / claim / "lost+found").mkdir(0o700, parents=True, exist_ok=True)

    def template(self, stateful_set: Object, pod: str) -> Object:
        """The template of one pod, with a volume for each of its claims."""
        template = stateful_set["spec"]["template"]
        volumes = list(template["spec"].get("volumes", []))
        for name in (claim["metadata"]["name"] for claim in stateful_set["spec"].get("volumeClaimTemplates", [])):
            self.provision(f"{name}-{pod}")
            volumes.append({"name": name, "persistentVolumeClaim": {"claimName": f"{name}-{pod}"}})
        return {**template, "spec": {**template["spec"], "volumes": volumes}}

    def pods_of(self, stateful_set: str) -> list[Pod]:
        return [pod for name, pod in sorted(self.pods.items()) if name.rpartition("-")[0] == stateful_set]

    def reconcile(self, stateful_set: Object) -> None:
        name, spec = stateful_set["metadata"]["name"], known("StatefulSet", stateful_set["spec"])
        require(spec.get("podManagementPolicy") == "Parallel", f"{name}: this check implements only Parallel")
        wanted = [f"{name}-{ordinal}" for ordinal in range(spec["replicas"])]
        self.delete([pod.name for pod in self.pods_of(name) if pod.name not in wanted])
        for pod in reversed(wanted):
            template, old = self.template(stateful_set, pod), self.pods.get(pod)
            if old and old.template == template:
                continue
            if old:
                self.wait_until_ready(wanted, spec.get("minReadySeconds", 0))
                self.delete([pod])
            self.pods[pod] = Pod(self, pod, template, spec["serviceName"])
            say(f"{pod} runs at {self.pods[pod].network.address}")

    def delete(self, pods: list[str]) -> None:
        with ThreadPoolExecutor() as threads:
            list(threads.map(Pod.delete, [self.pods.pop(pod) for pod in pods]))

    def wait_until_ready(self, pods: list[str], seconds: float = 0) -> None:
        def is_ready(pod: str) -> bool:
            require(not self.faults, "; ".join(self.faults))
            since = self.pods[pod].ready_since
            return since is not None and time.monotonic() >= since + seconds

        wait_for(f"{', '.join(pods)} to be ready", lambda: all(map(is_ready, pods)))

    def run_job(self, name: str, spec: Object) -> tuple[int, str]:
        """Runs a Job's pod once, and returns its exit code and output."""
        pod = Pod(self, name, known("Job", spec)["template"])
        code = pod.container.wait(300)
        pod.delete()
        return code, pod.container.log()
