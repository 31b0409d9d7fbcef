"""Records a release for the compatibility tests. ../README.md describes the result.

Usage: record.py ALLOT CHECKOUT OUTPUT PORT, with etcd, kubectl and openssl on the PATH, but no kube-apiserver.
The platform listens on PORT, etcd on the next two ports, and the listeners of two hosts on those after them.
"""

import base64
import gzip
import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, TypeAlias

Json: TypeAlias = Any

ALLOT, CHECKOUT, OUTPUT = (Path(argument).resolve() for argument in sys.argv[1:4])
HERE = Path(__file__).resolve().parent
DIR = Path("/tmp/recording")
PORT = int(sys.argv[4])
ADDRESS, ETCD, ETCD_PEER = (f"127.0.0.1:{PORT + offset}" for offset in range(3))
TEN_YEARS = "87600h"
PATH = f"{ALLOT.parent}:{os.environ['PATH']}"
ENVIRONMENT = {"PATH": PATH, "HOME": str(DIR), "HOSTNAME": "recorder", "KUBECONFIG": "admin.kubeconfig"}
# A member of a team, who has only a login.
JANE = {"PATH": PATH, "HOME": str(DIR / "jane")}

# Kubeconfigs that can list every object of their cluster, and those with limited access.
UNRESTRICTED = ["admin", "dev", "edge", "store", "books", "inner", "demo", "vault", "copy", "pods", "nap", "moving"]
RESTRICTED = ["shop", "alice", "reader", "token"]
ROUTES = [
    "/healthz",
    "/livez",
    "/readyz",
    "/version",
    "/api",
    "/apis",
    "/openapi/v2",
    "/openapi/v3",
    "/.well-known/openid-configuration",
    "/openid/v1/jwks",
]
HIDDEN_COMMANDS = ["list", "credential", "etcd-stand-in", "provider-guard", "complete", "relay"]
ALIASES = ["create manifest", "get cluster", "delete clusters", "explain nestedcontrolplane", "explain pcp"]
# The names of Secrets with tokens and leaf certificates end like this.
RENEWED_SECRETS = ("-kubeconfig", "-apiserver", "-client", "-controller-manager")
# Fields whose values depend on the time or the machine. The tests know some more.
VARIABLE_FIELDS = {
    "bytes",
    "countedAge",
    "keyIds",
    "lastReconcileTime",
    "lastUpdateTime",
    "pid",
    "renewAfter",
    "sha256",
}
# Fields that hold either a code or text for people.
TEXT_FIELDS = {"answer", "cause", "deletionWaitsFor", "detail", "reason", "remedy"}


def attempt(command: str, environment: dict[str, str] = ENVIRONMENT) -> subprocess.CompletedProcess[str]:
    program, *arguments = command.split(" ")
    words = [str(ALLOT) if program == "allot" else program, *arguments]
    return subprocess.run(words, cwd=DIR, env=environment, capture_output=True, text=True, check=False)


def run(command: str, environment: dict[str, str] = ENVIRONMENT) -> str:
    """Returns a command's output. Retries it, because it may depend on a controller."""
    deadline = time.monotonic() + 60
    while (result := attempt(command, environment)).returncode != 0:
        if time.monotonic() > deadline:
            sys.exit(f"{command}: {result.stderr}")
        time.sleep(1)
    return result.stdout


@contextmanager
def platform(flags: str) -> Iterator[None]:
    lifetimes = f"--leaf-lifetime {TEN_YEARS} --access-token-lifetime 5m"
    run(f"allot up --detach --listen {ADDRESS} {lifetimes} --data-dir {flags}")
    try:
        yield
    finally:
        run(f"allot down --data-dir {flags.split()[0]}")


def save(name: str, content: str | bytes) -> None:
    if isinstance(content, str):
        content = content.encode()
    (OUTPUT / name).parent.mkdir(parents=True, exist_ok=True)
    (OUTPUT / name).write_bytes(gzip.compress(content, mtime=0) if name.endswith(".gz") else content)


def compact(value: Json) -> str:
    return json.dumps(value, separators=(",", ":"))


def save_lines(name: str, lines: list[Json]) -> None:
    save(name, "".join(compact(line) + "\n" for line in lines))


def create_cluster(name: str, flags: str, namespace: str = "team-a") -> None:
    run(f"allot create cluster {name} -n {namespace} {flags} --write-kubeconfig {name}.kubeconfig")


def populate_access() -> None:
    """Creates a dedicated and a shared cluster with content, and the restricted kubeconfigs."""
    for namespace in ["team-a", "team-green"]:
        run(f"kubectl create namespace {namespace}")
    # With the default runtime, the provider's status depends on the programs that the machine has.
    patch = '{"spec":{"runtime":"logical"}}'
    run(f"kubectl patch providerconfigs.nested.cluster.openmcp.cloud nested --type merge -p {patch}")
    create_cluster("dev", "--version 1.36")
    create_cluster("shop", f"--purpose workload --prefix shop- --role edit --ttl {TEN_YEARS}")
    run("kubectl --kubeconfig shop.kubeconfig create configmap hello --from-literal=from=shop")
    alice = f"--with alice --role view --ttl {TEN_YEARS} --write-kubeconfig alice.kubeconfig"
    run(f"allot share cluster dev -n team-a {alice}")
    run("kubectl apply -f inputs/access.yaml")
    (DIR / "reader.kubeconfig").write_text(run("allot access reader -n team-green --wait"))
    kubectl = "kubectl --kubeconfig dev.kubeconfig"
    run(f"{kubectl} apply -f inputs/content.yaml")
    # The store compresses an object of this size.
    run(f"{kubectl} create configmap large --from-literal=text={'large' * 4000}")
    run(f"{kubectl} create serviceaccount robot")
    run(f"{kubectl} create role robot --verb=get --resource=secrets,widgets")
    run(f"{kubectl} create rolebinding robot --role=robot --serviceaccount=default:robot")
    token = run(f"{kubectl} create token robot --duration={TEN_YEARS}").strip()
    static = run("allot access dev -n team-a --static")
    (DIR / "token.kubeconfig").write_text(re.sub(r"token: \S+", f"token: {token}", static))


def populate_snapshots() -> None:
    """Creates a snapshot, and a copy with a lifetime that changes, deletes and adds an object."""
    run("allot create snapshot golden -n team-a --cluster dev")
    create_cluster("copy", f"--from golden --lifetime {TEN_YEARS}")
    kubectl = "kubectl --kubeconfig copy.kubeconfig"
    run(f"{kubectl} patch configmap hello -p {compact({'data': {'from': 'copy'}})}")
    run(f"{kubectl} delete configmap large")
    run(f"{kubectl} create configmap added")


def populate_team() -> None:
    """Creates a team with a quota, and a member who logs in and creates a cluster."""
    run("allot create team retail --cpu 20 --memory 64Gi")
    (DIR / "jane").mkdir()
    run(run("allot invite jane --team retail").strip(), JANE)
    run("allot create cluster mine --write-kubeconfig jane.kubeconfig", JANE)
    run("kubectl --kubeconfig jane.kubeconfig create configmap hello --from-literal=from=jane", JANE)


def add_host(name: str, cluster: str, port: int) -> None:
    """Adds a host that is a new logical cluster, and whose node has no kubelet."""
    create_cluster(cluster, "--version 1.36")
    kubectl = f"kubectl --kubeconfig {cluster}.kubeconfig"
    run(f"{kubectl} create -f inputs/node.yaml")
    run(f"{kubectl} patch node first -p {compact({'spec': {'taints': None}})}")
    # The syncer needs an address outside of loopback, although no Pod connects to it.
    addresses = f"--platform-address 192.0.2.1:{port} --listen-address 127.0.0.1:{port}"
    attempt(f"allot host add {name} --host-kubeconfig {cluster}.kubeconfig {addresses} --timeout 5s")
    # Reports the results of the two probe Pods, as a kubelet would.
    namespace = run(f"{kubectl} get pods -A -l probe=target -o jsonpath={{.items[0].metadata.namespace}}")
    ended = {"terminated": {"exitCode": 0, "message": "open\nplatform\ningress\negress\n"}}
    finished = {"phase": "Succeeded", "containerStatuses": [{"name": "probe", "state": ended}]}
    for pod, status in [("target", {"podIP": "127.0.0.1"}), ("client", finished)]:
        run(f"{kubectl} patch pod {pod} -n {namespace} --subresource status -p {compact({'status': status})}")
    run(f"kubectl wait clusterprovider/virtual --for=jsonpath={{.status.profiles[0].name}}={name}")


def create_virtual_cluster(name: str) -> None:
    create_cluster(name, "--pods")
    kubectl = f"kubectl --kubeconfig {name}.kubeconfig"
    run(f"{kubectl} create deployment web --image example.com/web")
    run(f"{kubectl} expose deployment web --port 80")
    # Otherwise the status would change when a rollout's deadline passes.
    no_deadline = compact({"spec": {"progressDeadlineSeconds": 2**31 - 1}})
    for deployment in ["web", "coredns -n kube-system"]:
        run(f"{kubectl} patch deployment {deployment} -p {no_deadline}")


def populate_hosts() -> None:
    """Creates a running, a sleeping and a moving virtual cluster, and then removes the hosts' nodes."""
    add_host("old", "old-host", PORT + 3)
    create_virtual_cluster("moving")
    # The move waits until this Pod has left the old host.
    kubectl = "kubectl --kubeconfig old-host.kubeconfig"
    copy = "-A -l virtual.allotment.dev/namespace=default"
    namespace = run(f"{kubectl} get pods {copy} -o jsonpath={{.items[0].metadata.namespace}}")
    pod = run(f"{kubectl} get pods {copy} -o jsonpath={{.items[0].metadata.name}}")
    run(f"{kubectl} patch pod {pod} -n {namespace} -p {compact({'metadata': {'finalizers': ['example.com/hold']}})}")
    add_host("lab", "host", PORT + 4)
    attempt("allot host drain old --to lab --timeout 5s")
    for name in ["pods", "nap"]:
        create_virtual_cluster(name)
    run("allot sleep cluster nap -n team-a")
    for cluster in ["host", "old-host"]:
        run(f"kubectl --kubeconfig {cluster}.kubeconfig delete node first")


def populate_areas() -> None:
    """Creates objects of every other area."""
    for name in ["catalog/central", "catalog/team", "catalog/shoot", "control-planes/demo", "lifetimes"]:
        run(f"kubectl apply -f examples/{name}.yaml")
    for name in ["landscape", "binding", "provider", "shoot"]:
        run(f"kubectl apply -f examples/gardener/{name}.yaml")
    hosted = (DIR / "examples/fleet/hosted.yaml").read_text()
    (DIR / "hosted.yaml").write_text(hosted.replace("PAYLOAD", str(DIR / "fleet")))
    run("kubectl apply -f hosted.yaml -f inputs/platform.yaml")
    run("kubectl wait clusterprovider/gardener --for=jsonpath={.status.profiles[0].name}=ledger")
    create_cluster("edge", "--payload release --profile single-node-developer")
    create_cluster("store", "--purpose hosted")
    create_cluster("books", "--trait infrastructure/vendor/sandbox", "garden-ledger")
    create_cluster("inner", "--trait infrastructure/vendor/nested")
    attempt("allot request odd -n team-a --purpose mcp --trait nope/nope --wait")
    (DIR / "vault.kubeconfig").write_text(run("allot access vault -n allot-clusters --wait"))
    (DIR / "demo.kubeconfig").write_text(run("allot cp kubeconfig demo --wait"))
    for kubeconfig in ["admin", "vault"]:
        extend_authorities(kubeconfig)
    run("kubectl --kubeconfig demo.kubeconfig apply -f inputs/content.yaml")
    run("kubectl wait purpose/hosted --for=condition=SparesReady")


def extend_authorities(kubeconfig: str) -> None:
    """Signs the CAs of NestedControlPlanes again for 100 years. Otherwise their rotation would begin after seven."""
    kubectl = f"kubectl --kubeconfig {kubeconfig}.kubeconfig"
    for secret in json.loads(run(f"{kubectl} get secrets -A -o json"))["items"]:
        name, namespace = secret["metadata"]["name"], secret["metadata"]["namespace"]
        if name.endswith(("-ca", "-etcd", "-proxy")):
            for file in ["tls.crt", "tls.key"]:
                (DIR / file).write_bytes(base64.b64decode(secret["data"][file]))
            certificate = run("openssl x509 -in tls.crt -key tls.key -days 36500")
            patch = compact({"data": {"tls.crt": base64.b64encode(certificate.encode()).decode()}})
            run(f"{kubectl} patch secret {name} -n {namespace} -p {patch}")


@contextmanager
def connect(kubeconfig: str) -> Iterator[Callable[[str], Json]]:
    """Yields a function that gets a path with the kubeconfig."""
    command = ["kubectl", "--kubeconfig", f"{kubeconfig}.kubeconfig", "proxy", "--port=0", "--append-server-path"]
    with subprocess.Popen(command, cwd=DIR, env=ENVIRONMENT, stdout=subprocess.PIPE, text=True) as proxy:
        try:
            assert proxy.stdout
            connection = HTTPConnection(proxy.stdout.readline().split()[-1])

            def get(path: str) -> Json:
                connection.request("GET", path)
                return json.load(connection.getresponse())

            yield get
        finally:
            proxy.terminate()


def resource_lists(get: Callable[[str], Json]) -> Iterator[tuple[str, Json]]:
    versions = [version["groupVersion"] for group in get("/apis")["groups"] for version in group["versions"]]
    for path in ["/api/v1", *(f"/apis/{version}" for version in versions)]:
        yield path, get(path)["resources"]


def object_lists(kubeconfig: str) -> Iterator[tuple[str, list[Json]]]:
    """Lists every object except Events and Leases, which expire, and metrics."""
    with connect(kubeconfig) as get:
        for prefix, resources in resource_lists(get):
            for resource in resources:
                path = f"{prefix}/{resource['name']}"
                is_listed = "list" in resource["verbs"] and resource["name"] not in ["events", "leases"]
                is_listed = is_listed and "metrics.k8s.io" not in prefix
                if is_listed and (items := get(path)["items"]):
                    yield path, items


def structure(schema: Json) -> Json:
    """Reduces a schema to its fields, types and allowed values."""
    result = {key: schema[key] for key in ["type", "enum"] if key in schema}
    for key in ["items", "additionalProperties"]:
        if isinstance(schema.get(key), dict):
            result[key] = structure(schema[key])
    if "properties" in schema:
        result["properties"] = {name: structure(field) for name, field in schema["properties"].items()}
    return result


def expected_object(path: str, item: Json, default_roles: set[str]) -> Json:
    """Removes the parts of an object that an upgrade or a renewal may change."""
    metadata = item["metadata"]
    metadata.pop("managedFields", None)
    del metadata["resourceVersion"]
    identity = {"metadata": {key: metadata[key] for key in ["name", "namespace", "uid"] if key in metadata}}
    if "/rbac." in path and metadata["name"] in default_roles:
        return identity
    if path.endswith("/customresourcedefinitions") and item["spec"]["group"] != "example.com":
        versions = [
            {
                "name": it["name"],
                "served": it["served"],
                "schema": {"openAPIV3Schema": structure(it["schema"]["openAPIV3Schema"])},
            }
            for it in item["spec"]["versions"]
        ]
        return identity | {"spec": {"versions": versions}}
    if path.endswith("/secrets") and metadata["name"].endswith(RENEWED_SECRETS):
        item["data"] = dict.fromkeys(item["data"], "$STRING")
    return mask(item)


def record_routes(name: str, kubeconfigs: list[str], default_roles: set[str]) -> None:
    routes: list[Json] = [
        {"kubeconfig": kubeconfig, "path": path} for kubeconfig in ["admin", "dev"] for path in ROUTES
    ]
    with connect("admin") as get:
        for path, resources in resource_lists(get):
            for resource in resources:
                resource.pop("storageVersionHash", None)
            routes.append({"path": path, "body": {"resources": resources}})
    for kubeconfig in kubeconfigs:
        for path, items in object_lists(kubeconfig):
            body = {"items": [expected_object(path, item, default_roles) for item in items]}
            routes.append({"kubeconfig": kubeconfig, "path": path, "body": body})
    save_lines(name, routes)


def record_access() -> None:
    """Records the rules of each restricted kubeconfig, and whether it can read some objects."""
    lines: list[Json] = []
    for kubeconfig in RESTRICTED:
        kubectl = f"kubectl --kubeconfig {kubeconfig}.kubeconfig"
        home = "shop-default" if kubeconfig == "shop" else "default"
        for namespace in [home, "kube-system"]:
            review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectRulesReview"}
            (DIR / "review.json").write_text(json.dumps(review | {"spec": {"namespace": namespace}}))
            path = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews"
            status = json.loads(run(f"{kubectl} create --raw {path} -f review.json"))["status"]
            rules = status["resourceRules"] + status["nonResourceRules"]
            lines.append({"kubeconfig": kubeconfig, "namespace": namespace, "rules": rules})
            for name in ["configmaps/hello", "secrets/password"]:
                path = f"/api/v1/namespaces/{namespace}/{name}"
                result = attempt(f"{kubectl} get --raw {path}")
                if result.returncode == 0:
                    body = {"data": json.loads(result.stdout)["data"]}
                    lines.append({"kubeconfig": kubeconfig, "path": path, "body": body})
                elif "(Forbidden)" in result.stderr:
                    lines.append({"kubeconfig": kubeconfig, "path": path, "code": 403})
    save_lines("access.jsonl", lines)


def record_metrics() -> None:
    text = run("kubectl get --raw /metrics")
    lines = []
    for name, kind in re.findall(r"^# TYPE (\S+) (\S+)$", text, re.MULTILINE):
        samples = re.findall(rf"^{name}(?:_total|_count)?\{{(.*)\}}", text, re.MULTILINE)
        labels = sorted({label for sample in samples for label in re.findall(r'(\w+)="', sample)})
        lines.append(" ".join([name, kind, *labels]) + "\n")
    save("metrics.txt", "".join(sorted(lines)))


def flag_lines(command: str) -> Iterator[str]:
    text = run(f"allot {command} -h" if command else "allot help all")
    section = re.search(r"^Commands:\n(.*?)\n\n" if command else r"(.*)^Options:", text, re.MULTILINE | re.DOTALL)
    if section:
        for name in re.findall(r"^  (\S+)", section[1], re.MULTILINE):
            yield from flag_lines(f"{command} {name}".strip())
    else:
        options = re.findall(r"^ {2,6}(?:(-\w), )?(--[\w-]+)", text, re.MULTILINE)
        yield f"{command}: {' '.join(flag for pair in options for flag in pair if flag)}\n"


def mask(value: Json, field: str = "") -> Json:
    """Replaces variable values with a placeholder for their type."""
    if isinstance(value, dict):
        return {key: mask(item, key) for key, item in value.items()}
    if isinstance(value, list):
        return [mask(item, field) for item in value]
    if isinstance(value, str) and (field in VARIABLE_FIELDS or (field in TEXT_FIELDS and " " in value)):
        return "$STRING"
    return "$NUMBER" if field in VARIABLE_FIELDS and isinstance(value, int) else value


def record_commands() -> None:
    lines = []
    for command in (DIR / "inputs/commands.txt").read_text().replace("$ADDRESS", ADDRESS).splitlines():
        result = attempt(f"allot {command}")
        line: dict[str, Json] = {"command": command, "exitCode": result.returncode}
        if command.endswith("-o json") or command.startswith("credential"):
            # The paths of the tests' copy differ.
            line["stdout"] = mask(json.loads(re.sub(rf'"[^"]*{DIR}[^"]*"', '"$STRING"', result.stdout)))
        lines.append(line)
    save_lines("commands.jsonl", lines)


def save_directory(name: str) -> None:
    for path in (DIR / name).rglob("*"):
        if path.is_file() and path.name not in ["lock", "server.lock", "server.log"]:
            is_large = name == "data" and path.name.startswith(("log-", "snapshot-"))
            save(f"{path.relative_to(DIR)}{'.gz' if is_large else ''}", path.read_bytes())


def record_etcd(name: str, backup: str, key_flag: str) -> None:
    """Restores the backup to etcd, runs a replica on it, and dumps the keys in the order of their last writes."""
    url = f"http://{ETCD}"
    flags = f"--etcd-servers {url}{key_flag}"
    urls = f"--listen-client-urls {url} --advertise-client-urls {url} --listen-peer-urls http://{ETCD_PEER}"
    with subprocess.Popen(f"etcd --data-dir {name} --log-level fatal {urls}".split(), cwd=DIR) as etcd:
        try:
            run(f"allot restore {backup} --take-over {flags}")
            with platform(f"{name}-replica {flags}"):
                run("kubectl --kubeconfig dev.kubeconfig get widget first")
            connection = HTTPConnection(ETCD)
            # The range from a zero byte to a zero byte holds every key.
            connection.request("POST", "/v3/kv/range", compact({"key": "AA==", "range_end": "AA=="}))
            pairs = json.load(connection.getresponse())["kvs"]
        finally:
            etcd.terminate()
    pairs = sorted((pair for pair in pairs if "lease" not in pair), key=lambda pair: int(pair["mod_revision"]))
    save_lines(f"{name}.jsonl.gz", [{"key": pair["key"], "value": pair.get("value", "")} for pair in pairs])


def main() -> None:
    DIR.mkdir(mode=0o700)
    shutil.copytree(CHECKOUT / "examples", DIR / "examples")
    shutil.copytree(DIR / "examples/fleet/payload", DIR / "fleet")
    shutil.copytree(HERE / "inputs", DIR / "inputs")
    for parent in [DIR, OUTPUT]:
        shutil.copytree(DIR / "examples/release-update/v1", parent / "release")
        for name in ["central.yaml", "team.yaml", "shoot.yaml"]:
            shutil.copy(DIR / "examples/catalog" / name, parent)
    with platform("data"):
        shutil.copy(DIR / "data/kubeconfig", DIR / "admin.kubeconfig")
        default_roles = {
            it["metadata"]["name"] for path, items in object_lists("admin") if "/rbac." in path for it in items
        }
        populate_access()
        populate_snapshots()
        run("allot backup small.backup")
        populate_areas()
        populate_hosts()
        populate_team()
    # The tests cannot provide the fleet's payload at its absolute path, so the recorded status is the one without it.
    shutil.rmtree(DIR / "fleet")
    with platform("data"):
        for name, namespace in [("books", "garden-ledger"), ("inner", "team-a"), ("store", "team-a")]:
            run(f"kubectl wait clusterrequest/{name} accessrequest/{name} -n {namespace} --for=condition=Ready")
        for host in ["lab", "old"]:
            run(f"kubectl wait providerconfigs.virtual.cluster.openmcp.cloud/{host} --for=condition=Schedulable=False")
        record_access()
        record_routes("routes.jsonl.gz", UNRESTRICTED, default_roles)
        record_metrics()
        run("allot backup platform.backup")
    save("platform.backup.gz", (DIR / "platform.backup").read_bytes())
    save_directory("data")
    save("check.json", json.dumps(mask(json.loads(run("allot store check --data-dir data -o json")))) + "\n")
    logins = [path for path in (DIR / "jane/.kube/allot/_logins").rglob("*") if path.is_file()]
    kubeconfigs = [DIR / f"{name}.kubeconfig" for name in [*UNRESTRICTED, *RESTRICTED, "jane", "host", "old-host"]]
    for path in logins + kubeconfigs:
        text = path.read_text().replace(str(DIR), "$DIR").replace(str(ALLOT), "$ALLOT")
        save(str(path.relative_to(DIR)), text.replace("command: allot\n", "command: $ALLOT\n"))

    # Encrypted data does not compress, so it has only the first three clusters.
    run("allot store new-key store.keys")
    run("allot restore small.backup --take-over --data-dir encrypted --encryption-key-file store.keys")
    with platform("encrypted --encryption-key-file store.keys"):
        record_routes("encrypted-routes.jsonl.gz", ["admin", "dev", "copy"], default_roles)
        run("allot backup encrypted.backup")
    # The saved flags have the absolute path of the key file.
    (DIR / "encrypted/flags").unlink()
    save_directory("encrypted")
    for name in ["store.keys", "encrypted.backup"]:
        save(name, (DIR / name).read_bytes())

    save("flags.txt", "".join(line for command in ["", *HIDDEN_COMMANDS, *ALIASES] for line in flag_lines(command)))
    shutil.copytree(DIR / "data", DIR / "newer", ignore=shutil.ignore_patterns("*-0*", "server.*", "flags"))
    (DIR / "newer/store/FORMAT").write_text("allotment-store 999\n")
    save_directory("newer")
    with platform("data"):
        record_commands()
    record_etcd("etcd", "platform.backup", "")
    record_etcd("encrypted-etcd", "encrypted.backup", " --encryption-key-file store.keys")


if __name__ == "__main__":
    main()
