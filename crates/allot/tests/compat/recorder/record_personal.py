"""Records a personal platform, with an owner's host and a preview in each phase of its sleep.

Usage: record_personal.py ALLOT OUTPUT PORT, with kubectl on the PATH.
The platform listens on PORT, and for its two hosts on the next four ports.
"""

import json
import os
import shutil
import signal
from http.client import HTTPConnection

from kubelet import TENANT_LABEL, finish_probes, list_pods, patch_pod, start_pods
from workspace import (
    DIR,
    HERE,
    PORT,
    TEN_YEARS,
    attempt,
    compact,
    create_cluster,
    platform,
    run,
    save_credentials,
    save_directory,
    wait_until,
)

LAB_PORT = PORT + 1
LAPTOP_PORT = PORT + 3
# The previews that run before they reach their recorded phase.
USED_PREVIEWS = ["awake", "listening", "stopping", "asleep", "waking", "paused"]


def reason_of(resource: str, condition: str) -> str:
    """Returns the reason of a condition, or an empty string without one."""
    return run(f'kubectl get {resource} -o jsonpath={{.status.conditions[?(@.type=="{condition}")].reason}}')


def add_host(name: str, port: int, flags: str) -> None:
    """Adds a host that publishes Ingresses. It listens for Pods on `port`, and for visits on the next one."""
    kubectl = f"kubectl --kubeconfig {name}.kubeconfig"
    run(f"{kubectl} create -f inputs/node.yaml")
    run(f"{kubectl} patch node first -p {compact({'spec': {'taints': None}})}")
    run(f"{kubectl} create namespace edge")

    # The syncer needs an address outside of loopback, although no Pod connects to it.
    addresses = f"--platform-address 192.0.2.1:{port} --listen-address 127.0.0.1:{port} --visit-port {port + 1}"
    ingress = "--ingress-class public --ingress-namespace edge"
    attempt(f"allot create host {name} {addresses} {ingress} {flags} --timeout 5s")

    host = f"providerconfigs.virtual.cluster.openmcp.cloud/{name}"

    def has_passed() -> bool:
        finish_probes(name)
        return attempt(f"kubectl wait {host} --for condition=Visits --timeout 0").returncode == 0

    wait_until(f"host {name} is ready", has_passed)
    run(f"kubectl wait {host} --for condition=Ready")


def populate_owners_host() -> None:
    """Creates an owner's host, and a cluster that uses its freedoms `host-names` and `node-ports`."""
    create_cluster("laptop", "--version 1.36", "default")
    reference = "{.status.clusterRef.namespace}/{.status.clusterRef.name}"
    cluster = run(f"kubectl get clusterrequest laptop -o jsonpath={reference}")
    add_host("laptop", LAPTOP_PORT, f"--cluster {cluster} --domain localhost --owner-only --keep node-ports")

    create_cluster("dev", "--pods", "default")
    run("kubectl --kubeconfig dev.kubeconfig create service nodeport web --tcp 80 --node-port 30080")
    run("kubectl --kubeconfig dev.kubeconfig create ingress web --rule shop.test/*=web:80")
    run("kubectl --kubeconfig laptop.kubeconfig get ingresses -A -o jsonpath={.items[0].spec.rules[0].host}")


def deploy_preview(name: str, flags: str) -> None:
    """Creates a cluster with a published Deployment, whose image has the cluster's name."""
    create_cluster(name, flags, "default")
    kubectl = f"kubectl --kubeconfig {name}.kubeconfig"
    run(f"{kubectl} create deployment web --image {name}")
    run(f"{kubectl} expose deployment web --port 80")
    run(f"{kubectl} create ingress web --rule /*=web:80")
    set_idle_time(name, TEN_YEARS)


def set_idle_time(preview: str, time: str) -> None:
    run(f"allot sleep cluster {preview} --wake-on-visit --after-idle {time}")


def wait_for_phase(preview: str, reason: str) -> None:
    wait_until(f"{preview} is {reason}", lambda: reason_of(f"clusterrequest/{preview}", "Sleeping") == reason)


def wait_until_running(preview: str) -> None:
    def is_running() -> bool:
        start_pods("lab")
        ready = run(f"kubectl --kubeconfig {preview}.kubeconfig get deployments -A -o jsonpath={{..readyReplicas}}")
        # The second Deployment is CoreDNS.
        return ready == "1 1"

    wait_until(f"the Pods of {preview} run", is_running)


def hold_pod(preview: str) -> None:
    """Keeps the host from removing a preview's Pod."""
    for pod in list_pods("lab", f"-A -l {TENANT_LABEL}=default"):
        if pod["spec"]["containers"][0]["image"] == preview:
            patch_pod("lab", pod, {"metadata": {"finalizers": ["example.com/hold"]}})


def visit(preview: str) -> None:
    """Sends a browser's request, which does not wait for the Pods."""
    # The command prints one name for each host.
    [name] = [name for name in run(f"allot host-name {preview}").split() if name.endswith(".apps.test")]
    headers = {"Host": name, "Accept": "text/html"}
    connection = HTTPConnection("127.0.0.1", LAB_PORT + 1)
    connection.request("GET", "/", headers=headers)
    connection.getresponse().read()


def populate_previews() -> None:
    """Creates a host for tenants, and brings each preview to its phase. No idle time ends afterwards."""
    create_cluster("lab", "--version 1.36", "default")
    add_host("lab", LAB_PORT, "--host-kubeconfig lab.kubeconfig --domain apps.test")
    run("allot host cordon laptop")
    deploy_preview("unused", "--asleep --wake-on-visit")
    for preview in USED_PREVIEWS:
        deploy_preview(preview, "--wake-on-visit")
    run("allot host uncordon laptop")
    for preview in USED_PREVIEWS:
        wait_until_running(preview)

    run("allot sleep cluster paused")
    hold_pod("stopping")
    idle_phases = {"listening": "AwaitingVisit", "stopping": "StoppingPods", "asleep": "Idle", "waking": "Idle"}
    for preview, reason in idle_phases.items():
        set_idle_time(preview, "2s")
        wait_for_phase(preview, reason)
        set_idle_time(preview, TEN_YEARS)
    # No kubelet starts the Pods, so the wake does not end.
    visit("waking")
    wait_until("the Pod of waking is on the host", lambda: "waking" in list_images())

    phases = idle_phases | {"awake": "", "unused": "Idle", "waking": "Waking", "paused": "SleepRequested"}
    for preview, reason in phases.items():
        wait_for_phase(preview, reason)


def list_images() -> list[str]:
    return [pod["spec"]["containers"][0]["image"] for pod in list_pods("lab", "-A")]


def kill_platform() -> None:
    """Ends the platform as a crash would. A graceful stop would return the routes of `listening` to its Pods."""
    status = json.loads(run("allot status --data-dir data -o json"))
    os.kill(status["pid"], signal.SIGKILL)


def main() -> None:
    DIR.mkdir(mode=0o700)
    shutil.copytree(HERE / "inputs", DIR / "inputs")
    with platform("data"):
        shutil.copy(DIR / "data/kubeconfig", DIR / "admin.kubeconfig")
        # With the default runtime, the provider's status depends on the programs that the machine has.
        patch = compact({"spec": {"runtime": "logical"}})
        run(f"kubectl patch providerconfigs.nested.cluster.openmcp.cloud nested --type merge -p {patch}")
        populate_owners_host()
        populate_previews()
        kill_platform()

    save_directory("data")
    for path in DIR.glob("*.kubeconfig"):
        save_credentials(path)


if __name__ == "__main__":
    main()
