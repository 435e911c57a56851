"""Stand-ins for `docker` and `kubectl`, with the commands that the manual uses.

A container is a machine on which the last stage of `deploy/Dockerfile` has run. It gets the user, the mounts and the
command of its template. Published ports, services and limits are not modelled.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from machines import PODS, PROGRAMS, ROOT, STATE, SYSTEM_PATH, Machine, run, wait_for

VOLUMES = STATE / "volumes"
STATEFUL_SET = STATE / "stateful-set.json"

COMPOSE_KEYS = "depends_on entrypoint group_add healthcheck image ports pull_policy restart stop_grace_period volumes"
POD_KEYS = """containers enableServiceLinks initContainers restartPolicy securityContext terminationGracePeriodSeconds
    topologySpreadConstraints volumes"""
CONTAINER_KEYS = """args command env image imagePullPolicy livenessProbe name ports readinessProbe resources
    securityContext volumeMounts"""


def check_keys(mapping: dict[str, Any], known: str) -> None:
    assert set(mapping) <= set(known.split()), f"the stand-in lacks one of {list(mapping)}"


@dataclass
class Container:
    """The settings of a container's processes. It is created from its image."""

    name: str
    user: str = "0"
    group: str = "0"
    groups: list[str] = field(default_factory=list)
    environment: list[str] = field(default_factory=list)
    entrypoint: list[str] = field(default_factory=list)
    arguments: list[str] = field(default_factory=list)

    @staticmethod
    def create(name: str, image: str) -> "Container":
        machine, container = Machine(name), Container(name)
        machine.create()
        if image.startswith("nats:"):
            program = shutil.which(image.replace("nats:", "nats-server-"))
            assert program, f"this test needs {image}"
            machine.mount(Path(program), "/nats-server", is_read_only=True)
            return container

        assert image == "quipu"
        # An unoptimized program would take long to load the system's authorities for each connection to NATS.
        container.environment.append("SSL_CERT_FILE=/etc/quipu/ca.crt")
        for line in (ROOT / "deploy/Dockerfile").read_text().split("\nFROM ")[-1].splitlines()[1:]:
            match line.split(" ", 1):
                case ["COPY", rest]:
                    machine.mount(PROGRAMS / "quipu", rest.split()[-1], is_read_only=True)
                case ["RUN", rest] if not rest.startswith("apt-get"):
                    machine.sh(rest)
                case ["USER", rest]:
                    container.user, container.group = machine.sh(f"id -u {rest}; id -g {rest}").split()
                case ["ENV", rest]:
                    container.environment += rest.split()
                case ["ENTRYPOINT", rest]:
                    container.entrypoint = json.loads(rest)
                case ["CMD", rest]:
                    container.arguments = json.loads(rest)
                case words:
                    assert words[0] in ["#", "EXPOSE", "RUN", "VOLUME"], line
        return container

    @staticmethod
    def running(name: str) -> "Container":
        return Container(**json.loads((Machine(name).directory / "container.json").read_text()))

    def command(self, words: list[str]) -> list[str]:
        groups = ",".join([self.group, *self.groups])
        login = ["setpriv", "--reuid", self.user, "--regid", self.group, "--groups", groups]
        return [*Machine(self.name).enter, *login, "env", "-i", f"PATH={SYSTEM_PATH}", *self.environment, *words]

    def run(self, words: list[str]) -> None:
        print(run(*self.command(words)), end="")

    def run_and_remove(self) -> None:
        self.run(self.entrypoint + self.arguments)
        Machine(self.name).destroy()

    def start(self) -> None:
        machine = Machine(self.name)
        (machine.directory / "container.json").write_text(json.dumps(vars(self)))
        with machine.log.open("ab") as log:
            command = self.command(self.entrypoint + self.arguments)
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        (machine.directory / "pid").write_text(str(process.pid))


def stop(names: list[str]) -> None:
    """Sends SIGTERM to the containers that run, waits for their end, and removes them."""
    machines = [machine for machine in map(Machine, names) if machine.directory.exists()]
    for machine in machines:
        os.kill(int((machine.directory / "pid").read_text()), signal.SIGTERM)
    wait_for("the containers' end", lambda: not any(machine.processes() for machine in machines))
    for machine in machines:
        machine.destroy()


def compose_project() -> dict[str, Any]:
    def substitute(value: Any) -> Any:
        if isinstance(value, dict):
            return {key: substitute(inner) for key, inner in value.items()}
        if isinstance(value, list):
            return [substitute(inner) for inner in value]
        if isinstance(value, str):
            return re.sub(r"\$\$|\$\{(\w+)[^}]*\}", lambda found: os.environ[found[1]] if found[1] else "$", value)
        return value

    return substitute(yaml.safe_load(Path(os.environ["COMPOSE_FILE"]).read_text()))


def create_service(project: dict[str, Any], name: str) -> Container:
    service, machine = project["services"][name], Machine(name)
    check_keys(service, COMPOSE_KEYS)
    container = Container.create(name, service["image"])
    container.groups = service.get("group_add", [])
    container.entrypoint = service.get("entrypoint", container.entrypoint)

    for source, target, *options in (volume.split(":") for volume in service["volumes"]):
        directory = Path(source) if source not in project["volumes"] else VOLUMES / f"{project['name']}_{source}"
        if source in project["volumes"] and not directory.exists():
            # A new volume is a copy of the image's directory.
            machine.sh(f"mkdir -p {target}")
            run("cp", "-a", f"{machine.root}{target}", directory)
        machine.mount(directory, target, is_read_only=options == ["ro"])
    return container


def docker(words: list[str]) -> None:
    project = compose_project()
    services = project["services"]
    match words:
        case ["compose", "up", "--wait"]:
            containers = [create_service(project, name) for name in services]
            for container in containers:
                container.start()
            for container in containers:
                if check := services[container.name].get("healthcheck"):
                    command = container.command(check["test"][1:])
                    wait_for(f"the health of {container.name}", lambda command=command: run(*command) == "")
        case ["compose", "down"]:
            stop([name for name in services if "depends_on" in services[name]])
            stop(list(services))
        case ["compose", "exec", name, *command]:
            Container.running(name).run(command)
        case ["compose", "run", "--rm", name, *arguments]:
            container = create_service(project, name)
            container.arguments = arguments
            container.run_and_remove()
        case ["volume", "rm", *names]:
            run("rm", "-r", *(VOLUMES / name for name in names))
        case _:
            sys.exit(f"the stand-in lacks `docker {' '.join(words)}`")


def apply_secret(secret: dict[str, Any]) -> None:
    """Replaces all files of a secret's volume at once, through the link `..data`, as the kubelet does."""
    volume = VOLUMES / f"secret-{secret['metadata']['name']}"
    volume.mkdir(exist_ok=True)
    version = Path(tempfile.mkdtemp(prefix="..", dir=volume))
    version.chmod(0o755)
    for name, text in secret["stringData"].items():
        (version / name).write_text(text)
        if not (volume / name).is_symlink():
            (volume / name).symlink_to(f"..data/{name}")
    (volume / "..new").symlink_to(version.name)
    (volume / "..new").rename(volume / "..data")


def set_secret_modes(pod: dict[str, Any]) -> None:
    for secret in (volume["secret"] for volume in pod["volumes"] if "secret" in volume):
        for file in (VOLUMES / f"secret-{secret['secretName']}/..data").iterdir():
            os.chown(file, 0, pod["securityContext"]["fsGroup"])
            file.chmod(secret["defaultMode"])


def create_container(name: str, pod: dict[str, Any], spec: dict[str, Any]) -> Container:
    check_keys(pod, POD_KEYS)
    check_keys(spec, CONTAINER_KEYS)
    machine, security = Machine(name), pod["securityContext"]
    container = Container.create(name, spec["image"])
    container.user, container.group = str(security["runAsUser"]), str(security["runAsGroup"])
    container.groups = [str(security["fsGroup"])]
    container.entrypoint = spec.get("command", container.entrypoint)
    container.arguments = spec.get("args", [] if "command" in spec else container.arguments)
    if pod.get("enableServiceLinks", True):
        container.environment.append("QUIPU_PORT=tcp://192.0.2.2:6379")
    for variable in spec.get("env", []):
        assert variable["valueFrom"] == {"fieldRef": {"fieldPath": "metadata.name"}}
        container.environment.append(f"{variable['name']}={name}")

    set_secret_modes(pod)
    volumes = {volume["name"]: volume for volume in pod["volumes"]}
    for mount in spec["volumeMounts"]:
        match volumes.get(mount["name"]):
            case {"secret": secret}:
                directory = VOLUMES / f"secret-{secret['secretName']}"
            case {"persistentVolumeClaim": claim}:
                directory = VOLUMES / claim["claimName"]
            case _:
                directory = create_volume(f"{mount['name']}-{name}")
        if not mount.get("readOnly"):
            os.chown(directory, 0, security["fsGroup"])
        machine.mount(directory, mount["mountPath"], is_read_only=mount.get("readOnly", False))
    if spec["securityContext"]["readOnlyRootFilesystem"]:
        run("mount", "-o", "remount,bind,ro", machine.root)
    return container


def create_volume(name: str) -> Path:
    (VOLUMES / name / "lost+found").mkdir(0o700, parents=True, exist_ok=True)
    (VOLUMES / name).chmod(0o2775)
    return VOLUMES / name


def pod_template() -> dict[str, Any]:
    return json.loads(STATEFUL_SET.read_text())["spec"]["template"]["spec"]


def scale(replicas: int) -> None:
    pod = pod_template()
    stop(PODS[replicas:])
    for name in PODS[:replicas]:
        if not Machine(name).directory.exists():
            for spec in pod["initContainers"]:
                create_container(name, pod, spec).run_and_remove()
            create_container(name, pod, *pod["containers"]).start()


def probe(name: str) -> tuple[str, int]:
    """Returns the path and the port of one of the pod's probes."""
    [spec] = pod_template()["containers"]
    request = spec[name]["httpGet"]
    [port] = [port["containerPort"] for port in spec["ports"] if port["name"] == request["port"]]
    return request["path"], port


def apply(resource: dict[str, Any]) -> None:
    match resource["kind"]:
        case "Secret":
            apply_secret(resource)
            if STATEFUL_SET.exists():
                set_secret_modes(pod_template())
        case "StatefulSet":
            STATEFUL_SET.write_text(json.dumps(resource))
            scale(resource["spec"]["replicas"])
        case "PersistentVolumeClaim":
            create_volume(resource["metadata"]["name"])
        case "Job":
            pod = resource["spec"]["template"]["spec"]
            create_container("job", pod, *pod["containers"]).run_and_remove()
        case kind:
            assert kind in ["Service", "PodDisruptionBudget"], kind


def kubectl(words: list[str]) -> None:
    match [part for word in words for part in (word.split("=", 1) if word.startswith("--") else [word])]:
        case ["create", "secret", "generic", name, "--from-file", directory, "--dry-run", "client", "--output", "yaml"]:
            files = {file.name: file.read_text() for file in Path(directory).iterdir()}
            print(json.dumps({"kind": "Secret", "metadata": {"name": name}, "stringData": files}))
        case ["apply", "--filename", file]:
            for resource in yaml.safe_load_all(sys.stdin if file == "-" else Path(file).read_text()):
                apply(resource)
        case ["exec", name, "--", *command]:
            Container.running(name).run(command)
        case ["scale", "statefulset", "quipu", "--replicas", replicas]:
            scale(int(replicas))
        case ["delete", "pvc", *names]:
            run("rm", "-r", *(VOLUMES / name for name in names))
        case ["wait", "job/quipu-restore", *_] | ["delete", "job", "quipu-restore"]:
            pass  # A job has ended when it is applied.
        case _:
            sys.exit(f"the stand-in lacks `kubectl {' '.join(words)}`")


if __name__ == "__main__":
    VOLUMES.mkdir(exist_ok=True)
    {"docker": docker, "kubectl": kubectl}[sys.argv[1]](sys.argv[2:])
