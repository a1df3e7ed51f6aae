"""A small kubelet, with DNS and volumes, under a real API server and kube-controller-manager.

It knows nothing of throng, and refuses fields that it would miss.
"""

import base64
import http.client
import json
import os
import re
import shutil
import ssl
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from containers import Container, Host, Mount, Spec, image, require, run, say, wait_for
from manifests import api_server, background, isolate

Object = dict[str, Any]
NAMESPACE = "chat"
DOMAIN = f"{NAMESPACE}.svc.cluster.local"
# The others need Node objects, or have nothing to do.
CONTROLLERS = "statefulset,job,endpoint,ephemeral-volume,pvc-protection,garbagecollector,root-ca-cert-publisher"
# The fields that are applied, and after the bar those that concern only scheduling, accounting or a real engine.
FIELDS = {
    "pod": "containers restartPolicy securityContext serviceAccountName terminationGracePeriodSeconds volumes | "
    "affinity automountServiceAccountToken dnsPolicy enableServiceLinks hostname nodeName preemptionPolicy priority "
    "schedulerName serviceAccount subdomain tolerations topologySpreadConstraints",
    "pod security": "fsGroup fsGroupChangePolicy runAsGroup runAsNonRoot runAsUser sysctls | seccompProfile",
    "container": "args command env envFrom lifecycle livenessProbe name ports readinessProbe securityContext "
    "startupProbe volumeMounts workingDir | image imagePullPolicy resources terminationMessagePath "
    "terminationMessagePolicy",
    "container security": "allowPrivilegeEscalation capabilities readOnlyRootFilesystem",
    "capabilities": "drop",
    "lifecycle": "preStop",
    "probe": "exec failureThreshold httpGet initialDelaySeconds periodSeconds timeoutSeconds | successThreshold",
    "httpGet": "path port | scheme",
    "valueFrom": "fieldRef",
    "volume": "configMap emptyDir ephemeral name persistentVolumeClaim projected secret",
    "source": "configMap secret serviceAccountToken | downwardAPI",
    "volumeMount": "mountPath name readOnly",
}


def known(what: str, value: Object) -> Object:
    unknown = value.keys() - FIELDS[what].split()
    require(not unknown, f"{what}: this check does not implement {sorted(unknown)}")
    return value


def port_of(container: Object, port: int | str) -> int:
    return int(next((one["containerPort"] for one in container.get("ports", []) if one["name"] == port), port))


def references(volume: Object) -> list[tuple[str, Object]]:
    """The Secrets and ConfigMaps of a volume, each with its resource."""
    sources = [known("source", one) for one in volume["projected"]["sources"]] if "projected" in volume else [volume]
    return [(f"{kind.lower()}s", one[kind]) for one in sources for kind in ("secret", "configMap") if kind in one]


class Pod:
    """A pod with one container. `faults` has its restarts, and a stop that was not clean."""

    def __init__(self, cluster: Cluster, pod: Object) -> None:
        self.cluster, self.metadata, self.spec = cluster, pod["metadata"], known("pod", pod["spec"])
        self.name = name = str(self.metadata["name"])
        self.security = known("pod security", self.spec.get("securityContext", {}))
        (self.main,) = self.spec["containers"]
        self.home = Path(tempfile.mkdtemp(prefix=f"pod-{name}-", dir=cluster.host.dir))
        self.network, self.is_ready, self.lock = cluster.host.network(name), False, threading.Lock()
        self.reported: Object = {}
        for sysctl in self.security.get("sysctls", []):
            require(sysctl["name"].startswith("net."), f"{sysctl['name']} is not of the pod's network")
            path = "/proc/sys/" + sysctl["name"].replace(".", "/")
            run(*self.network.enter, "sh", "-c", 'echo "$0" >"$1"', sysctl["value"], path)
        self.volumes = {volume["name"]: self.volume(known("volume", volume)) for volume in self.spec.get("volumes", [])}
        self.container = self.start(self.main)

    def volume(self, volume: Object) -> Mount:
        claim = volume.get("persistentVolumeClaim")
        claim = {"claimName": f"{self.name}-{volume['name']}"} if "ephemeral" in volume else claim
        path = self.cluster.claim(claim["claimName"]) if claim else self.home / volume["name"]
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
        assert settings
        path, group = self.home / volume["name"], self.security.get("fsGroup", 0)
        new, old = Path(tempfile.mkdtemp(prefix="..", dir=path)), (path / "..data").resolve()
        new.chmod(0o755)
        files: dict[str, str] = {}
        for resource, reference in references(volume):
            data = self.cluster.data(resource, reference) or {}
            items = reference.get("items", [{"key": key, "path": key} for key in data]) if data else []
            files |= {item["path"]: data[item["key"]] for item in items}
        for token in (
            one["serviceAccountToken"] for one in settings.get("sources", []) if "serviceAccountToken" in one
        ):
            account = f"serviceaccounts/{self.spec['serviceAccountName']}/token"
            files[token["path"]] = json.load(self.cluster.request("POST", account, {"spec": {}}))["status"]["token"]
        for name, text in files.items():
            (new / name).write_text(text)
            os.chown(new / name, 0, group)
            (new / name).chmod(settings["defaultMode"] | (0o440 if group else 0))
        (path / "..data_tmp").symlink_to(new.name)
        (path / "..data_tmp").replace(path / "..data")
        for file in new.iterdir():
            if not (path / file.name).is_symlink():
                (path / file.name).symlink_to(f"..data/{file.name}")
        if old.name != "..data":
            shutil.rmtree(old)

    def field(self, path: str) -> str:
        if entry := re.fullmatch(r"metadata\.(labels|annotations)\['(.*)'\]", path):
            return str(self.metadata.get(entry[1], {}).get(entry[2], ""))
        return {"metadata.name": self.name, "metadata.namespace": NAMESPACE, "status.podIP": self.network.address}[path]

    def start(self, container: Object) -> Container:
        security = known("container security", known("container", container).get("securityContext", {}))
        known("capabilities", security.get("capabilities", {}))
        known("lifecycle", container.get("lifecycle", {}))
        defaults = image()
        env = {"KUBERNETES_SERVICE_HOST": self.cluster.host.address, "KUBERNETES_SERVICE_PORT": str(self.cluster.port)}
        for source in container.get("envFrom", []):
            env |= self.cluster.data("secrets", source["secretRef"]) or {}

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
        except OSError, http.client.HTTPException:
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
        while not self.is_deleted(0.2) and self.container.poll() is None:
            for name in ("liveness", "readiness") if started else ("startup",):
                probe = probes[name] or {}
                if time.monotonic() < due[name]:
                    continue
                due[name] = time.monotonic() + probe.get("periodSeconds", 10)
                passed = not probe or self.succeeds(probe, probe.get("timeoutSeconds", 1))
                failures[name], started = 0 if passed else failures[name] + 1, started or passed
                failed = failures[name] >= probe.get("failureThreshold", 3)
                if name == "readiness" and (passed or failed):
                    self.is_ready = passed
                elif failed:
                    return f"failed its {name} probe"
            self.report("Running")
        return f"exited with {self.container.poll()}"

    def is_deleted(self, seconds: float) -> bool:
        return self.cluster.deleted[self.metadata["uid"]].wait(seconds)

    def report(self, phase: str) -> None:
        ready = {"type": "Ready", "status": str(self.is_ready)}
        status = {"phase": phase, "podIP": self.network.address, "conditions": [ready]}
        if status != self.reported:
            ready = ready | {"lastTransitionTime": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())}
            patch = {"metadata": {"uid": self.metadata["uid"]}, "status": status | {"conditions": [ready]}}
            self.cluster.request("PATCH", f"pods/{self.name}/status", patch)
            self.reported = status

    def supervise(self) -> None:
        """Runs the container until the pod has ended or is deleted."""
        self.report("Running")
        while True:
            reason, self.is_ready = self.probe(), False
            if self.is_deleted(0) or self.spec["restartPolicy"] == "Never":
                break
            self.report("Running")
            self.cluster.faults.append(f"{self.name} {reason}: {self.container.log()[-1000:]}")
            self.terminate()
            if self.is_deleted(10):
                break
            self.container = self.start(self.main)
        if self.container.poll() is None and (code := self.terminate()):
            self.cluster.faults.append(f"{self.name} stopped with {code}: {self.container.log()[-1000:]}")
        self.network.close()
        self.report("Failed" if self.container.poll() else "Succeeded")

    def terminate(self) -> int:
        grace, hook = self.spec.get("terminationGracePeriodSeconds", 30), self.main.get("lifecycle", {}).get("preStop")
        deadline = time.monotonic() + grace
        if hook and self.container.poll() is None and not self.succeeds(hook, grace):
            self.cluster.faults.append(f"{self.name}: its preStop hook failed")
        return self.container.stop(max(deadline - time.monotonic(), 2))


class Cluster:
    """The only machine. It watches the namespace, and runs each pod in a thread."""

    def __init__(self, host: Host, port: int, token: str) -> None:
        self.host, self.port, self.token = host, port, token
        self.tls = ssl.create_default_context(cafile=host.dir / "apiserver.crt")
        # The latest pod of each name, also after its end.
        self.pods: dict[str, Pod] = {}
        self.deleted: dict[str, threading.Event] = {}
        # The pods that stay pending, as if their machine were down.
        self.held: set[str] = set()
        self.faults: list[str] = []
        handlers = {"pods": self.on_pod, "endpoints": self.on_endpoints, "secrets": self.on_data}
        handlers |= {"configmaps": self.on_data, "persistentvolumeclaims": lambda _: None}
        self.objects: dict[str, dict[str, Object]] = {resource: {} for resource in handlers}
        for resource, handler in handlers.items():
            self.spawn(self.watch, resource, handler)

    def spawn(self, work: Callable[..., None], *arguments: object) -> None:
        def guarded() -> None:
            try:
                work(*arguments)
            except Exception as error:
                self.faults.append(f"the kubelet's {work.__name__}: {error!r}")

        threading.Thread(target=guarded, daemon=True).start()

    def request(self, method: str, path: str, body: Object | None = None) -> http.client.HTTPResponse:
        """A pod may be gone or replaced at any time, so 404 and 409 are no errors."""
        connection = http.client.HTTPSConnection(self.host.address, self.port, context=self.tls)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind, "Connection": "close"}
        text = json.dumps(body) if body else None
        connection.request(method, f"/api/v1/namespaces/{NAMESPACE}/{path}", text, headers)
        response = connection.getresponse()
        require(response.status in (200, 201, 404, 409), f"{method} {path}: {response.status} {response.reason}")
        return response

    def watch(self, resource: str, handler: Callable[[Object], None]) -> None:
        for event in map(json.loads, self.request("GET", f"{resource}?watch=1&resourceVersion=0&timeoutSeconds=86400")):
            value = event["object"]
            if event["type"] == "DELETED":
                del self.objects[resource][value["metadata"]["name"]]
                value = {"metadata": value["metadata"] | {"deletionTimestamp": "past"}}
            else:
                self.objects[resource][value["metadata"]["name"]] = value
            handler(value)

    def on_pod(self, pod: Object) -> None:
        if (uid := pod["metadata"]["uid"]) not in self.deleted:
            self.deleted[uid] = threading.Event()
            self.spawn(self.run_pod, pod)
        if "deletionTimestamp" in pod["metadata"]:
            self.deleted[uid].set()

    def on_endpoints(self, endpoints: Object) -> None:
        """A Service's name resolves to its pods directly, so it must not translate ports."""
        service, names = endpoints["metadata"]["name"], {}
        spec = json.load(self.request("GET", f"services/{service}")).get("spec")
        for subset in endpoints.get("subsets", []) if spec else []:
            ports = [sorted(one["port"] for one in side["ports"]) for side in (spec, subset)]
            require(ports[0] == ports[1], f"Service {service}: this check cannot translate {ports}")
        for one in (one for subset in endpoints.get("subsets", []) for one in subset.get("addresses", [])):
            own = [f"{one['hostname']}.{service}.{DOMAIN}"] if "hostname" in one else []
            names[one["targetRef"]["name"]] = one["ip"], [f"{service}.{DOMAIN}", *own]
        for pod in list(self.pods):
            self.host.publish(f"{service}/{pod}", *names.get(pod, ("", [])))

    def on_data(self, value: Object) -> None:
        for pod in list(self.pods.values()):
            for volume in pod.spec["volumes"]:
                names = [one.get("secretName") or one["name"] for _, one in references(volume)]
                if value["metadata"]["name"] in names and pod.container.poll() is None:
                    with pod.lock:
                        pod.project(volume)

    def data(self, resource: str, reference: Object) -> dict[str, str] | None:
        found = self.objects[resource].get(reference.get("secretName") or reference["name"])
        if found and resource == "secrets":
            return {key: base64.b64decode(text).decode() for key, text in found["data"].items()}
        return found["data"] if found else None

    def claim(self, name: str) -> Path:
        claim = wait_for(f"the claim {name}", lambda: self.objects["persistentvolumeclaims"].get(name))
        path = self.host.dir / "claims" / f"{name}-{claim['metadata']['uid']}"
        (path / "lost+found").mkdir(0o700, parents=True, exist_ok=True)
        return path

    def run_pod(self, pod: Object) -> None:
        name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        needs = [one for volume in pod["spec"]["volumes"] for one in references(volume) if not one[1].get("optional")]
        while not self.deleted[uid].wait(0.2):
            if name not in self.held and all(self.data(*need) for need in needs):
                binding = {"metadata": {"name": name, "uid": uid}, "target": {"name": "machine"}}
                if self.request("POST", f"pods/{name}/binding", binding).status == 201:
                    self.pods[name] = running = Pod(self, pod)
                    say(f"{name} runs at {running.network.address}")
                    running.supervise()
                self.deleted[uid].wait()
        self.request("DELETE", f"pods/{name}", {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})

    def pods_of(self, stateful_set: str) -> list[Pod]:
        pods = [pod for name, pod in sorted(self.pods.items()) if name.rpartition("-")[0] == stateful_set]
        return [pod for pod in pods if not pod.is_deleted(0)]


@contextmanager
def kubernetes(host: Host) -> Iterator[Cluster]:
    isolate(host.dir)
    manager = f"""kube-controller-manager --kubeconfig={host.dir}/kubeconfig --controllers={CONTROLLERS}
        --root-ca-file={host.dir}/apiserver.crt --leader-elect=false --secure-port=0"""
    with api_server(host.dir, host.address) as (port, token), background(host.dir / "manager.log", *manager.split()):
        yield Cluster(host, port, token)
