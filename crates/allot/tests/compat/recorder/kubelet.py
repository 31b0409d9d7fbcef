"""Reports the states of a host's Pods, as its kubelet would. The host is a logical cluster, so nothing runs."""

import json

from workspace import DIR, Json, attempt, compact, run

# The label of the copies of a virtual cluster's objects.
TENANT_LABEL = "virtual.allotment.dev/namespace"


def list_pods(host: str, flags: str) -> list[Json]:
    pods: list[Json] = json.loads(run(f"kubectl --kubeconfig {host}.kubeconfig get pods {flags} -o json"))["items"]
    return pods


def patch_pod(host: str, pod: Json, patch: Json, flags: str = "") -> None:
    """Sends a merge patch, unless the platform has deleted the Pod meanwhile."""
    name = f"{pod['metadata']['name']} -n {pod['metadata']['namespace']}"
    attempt(f"kubectl --kubeconfig {host}.kubeconfig patch pod {name} --type merge -p {compact(patch)} {flags}".strip())


def finish_probes(host: str) -> None:
    """Reports that the waiting probe Pods have passed every check."""
    for pod in list_pods(host, "-A -l probe --field-selector status.phase=Pending"):
        status = {"phase": "Succeeded", "containerStatuses": ended("probe", "platform\nopen\ningress\negress\n")}
        if "initContainers" in pod["spec"]:
            status["initContainerStatuses"] = ended("resolver", "visits\n")
        patch_pod(host, pod, {"status": status}, "--subresource status")


def start_pods(host: str) -> None:
    """Schedules the waiting Pods of virtual clusters, and reports that they are ready."""
    for pod in list_pods(host, f"-A -l {TENANT_LABEL} --field-selector status.phase=Pending"):
        name, namespace = pod["metadata"]["name"], pod["metadata"]["namespace"]
        binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": {"name": "first"}}
        (DIR / "binding.json").write_text(compact(binding))
        path = f"/api/v1/namespaces/{namespace}/pods/{name}/binding"
        attempt(f"kubectl --kubeconfig {host}.kubeconfig create --raw {path} -f binding.json")

        status = {
            "phase": "Running",
            "startTime": pod["metadata"]["creationTimestamp"],
            "podIP": "10.1.0.1",
            "podIPs": [{"ip": "10.1.0.1"}],
            "conditions": [{"type": "Ready", "status": "True"}],
        }
        patch_pod(host, pod, {"status": status}, "--subresource status")


def ended(container: str, message: str) -> Json:
    return [{"name": container, "state": {"terminated": {"exitCode": 0, "message": message}}}]
