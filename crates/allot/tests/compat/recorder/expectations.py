"""Records the responses and the output that later releases must keep."""

import json
import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.client import HTTPConnection

from workspace import ADDRESS, DIR, ENVIRONMENT, Json, attempt, run, save, save_lines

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
HIDDEN_COMMANDS = ["credential", "etcd-stand-in", "provider-guard", "complete", "relay"]
ALIASES = [
    "create manifest",
    "get cluster",
    "delete clusters",
    "explain nestedcontrolplane",
    "explain pcp",
    "get projects",
    "delete project",
]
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
