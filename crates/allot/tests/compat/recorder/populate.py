"""Creates the objects of the main platform."""

import base64
import json
import re

from workspace import DIR, PATH, PORT, TEN_YEARS, attempt, compact, create_cluster, run

# The members of teams. Each has a home directory with only a login.
PEOPLE = ["jane", "carl", "gus"]


def environment_of(person: str) -> dict[str, str]:
    return {"PATH": PATH, "HOME": str(DIR / person)}


def add_member(person: str, flags: str) -> dict[str, str]:
    """Invites a person, who then logs in. Returns the environment of their commands."""
    (DIR / person).mkdir()
    environment = environment_of(person)
    login = run(f"allot invite {person} {flags}").strip()
    run(login, environment)
    return environment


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
    """Creates a snapshot, its file, and a copy with a lifetime that changes, deletes and adds an object."""
    run("allot create snapshot golden -n team-a --cluster dev")
    run("allot export snapshot golden golden.snapshot -n team-a")
    create_cluster("copy", f"--from golden --lifetime {TEN_YEARS}")
    kubectl = "kubectl --kubeconfig copy.kubeconfig"
    run(f"{kubectl} patch configmap hello -p {compact({'data': {'from': 'copy'}})}")
    run(f"{kubectl} delete configmap large")
    run(f"{kubectl} create configmap added")


def populate_team() -> None:
    """Creates a team with a quota, and a member who logs in and creates a cluster."""
    run("allot create team retail --cpu 20 --memory 64Gi")
    jane = add_member("jane", "--team retail")
    run("allot create cluster mine --write-kubeconfig jane.kubeconfig", jane)
    run("kubectl --kubeconfig jane.kubeconfig create configmap hello --from-literal=from=jane", jane)


def populate_creator() -> None:
    """Adds a member who can manage only the cluster that he creates."""
    carl = add_member("carl", "--team retail --role creator")
    run("allot create cluster own --write-kubeconfig carl.kubeconfig", carl)
    run("kubectl --kubeconfig carl.kubeconfig create configmap hello --from-literal=from=carl", carl)


def populate_blocks() -> None:
    """Blocks one person in a team and one on the platform. Both would have access without their block."""
    run("allot create team travel")
    run("allot team set travel --default-purpose mcp --sign-in-timeout 8h")
    gus = add_member("gus", "--team travel")
    run("allot share cluster mine --user invited:travel:gus", environment_of("jane"))
    run("allot get kubeconfig mine -n garden-retail", gus)
    run("allot team remove retail --user invited:travel:gus")

    run("allot team add travel --group oidc:agents --role viewer")
    run("allot block oidc:omar@example.com")


def populate_deletion() -> None:
    """Deletes a cluster whose grace lasts for ten years."""
    run("kubectl apply -f inputs/long-grace.yaml")
    create_cluster("notes", "--purpose long-grace")
    run("kubectl --kubeconfig notes.kubeconfig create configmap hello --from-literal=from=notes")
    # An administrator's `allot delete cluster` would skip the grace.
    run("kubectl delete clusterrequest notes -n team-a")


def add_host(name: str, cluster: str, port: int) -> None:
    """Adds a host that is a new logical cluster, and whose node has no kubelet."""
    create_cluster(cluster, "--version 1.36")
    kubectl = f"kubectl --kubeconfig {cluster}.kubeconfig"
    run(f"{kubectl} create -f inputs/node.yaml")
    run(f"{kubectl} patch node first -p {compact({'spec': {'taints': None}})}")
    # The syncer needs an address outside of loopback, although no Pod connects to it.
    addresses = f"--platform-address 192.0.2.1:{port} --listen-address 127.0.0.1:{port}"
    attempt(f"allot create host {name} --host-kubeconfig {cluster}.kubeconfig {addresses} --timeout 5s")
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
