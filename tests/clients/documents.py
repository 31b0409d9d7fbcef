"""Runs what the documents show: every `$ command` of their console blocks, in order, in one shell's working
folder, and checks that each line that a document shows begins as one that was printed begins.

Wants ALLOT, KUBECTL, KUBECONFIG and the path of the checkout as its argument; with `beside` behind it the document
about `allot controllers` and that about the catalog, and a KUBECONFIG of the API server that they stand beside.
"""
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys

root = pathlib.Path(sys.argv[1])
here = pathlib.Path.cwd()
tools = here / "bin"
tools.mkdir()
(tools / "allot").symlink_to(os.environ["ALLOT"])
(tools / "kubectl").symlink_to(os.environ["KUBECTL"])
for folder in ("examples", "deploy"):
    (here / folder).symlink_to(root / folder)
(here / "platform.kubeconfig").symlink_to(os.environ["KUBECONFIG"])
env = {**os.environ, "PATH": f"{tools}:{os.environ['PATH']}", "KUBECONFIG": str(here / "platform.kubeconfig")}

DOCUMENTS = {"docs/tasks/use-the-gardener-provider.md": 7,
             "docs/operations/apply-releases.md": 7, "docs/operations/high-availability.md": 11,
             "README.md": 12, "docs/tasks/create-a-cluster.md": 9, "docs/tasks/use-manifests.md": 12,
             "docs/concepts/release-profiles.md": 6, "docs/tasks/test-an-operator.md": 3,
             "docs/tasks/omit-control-plane-operators.md": 12, "docs/tasks/run-operators-on-workers.md": 8,
             "docs/tasks/request-a-cluster.md": 20, "docs/tasks/use-private-profiles.md": 25,
             "docs/tasks/run-a-control-plane.md": 20}
# These documents start their own platform, each in an empty home directory.
STANDALONE = {"docs/tasks/use-the-gardener-provider.md",
              "docs/operations/apply-releases.md",
              "docs/tasks/omit-control-plane-operators.md", "docs/tasks/run-operators-on-workers.md",
              "README.md", "docs/tasks/create-a-cluster.md", "docs/tasks/run-a-control-plane.md"}
# What has to run already where a document begins.
BEFORE = {}
if sys.argv[2:] == ["beside"]:
    # Bootstrap comes first, because it refuses a cluster on which controllers have run.
    DOCUMENTS = {"docs/tasks/bootstrap-a-landscape.md": 3,
                 "docs/operations/run-on-kubernetes.md": 15, "docs/tasks/use-private-profiles.md": 25}
    # By an identity of its own: what its own identity writes is held to no rules, and the document shows rules.
    BEFORE["docs/tasks/use-private-profiles.md"] = """
        set -e
        kubectl config view --raw --flatten > own.kubeconfig
        token=$(kubectl create token allot-controllers -n allot-system)
        kubectl --kubeconfig own.kubeconfig config set-credentials own --token "$token" > /dev/null
        kubectl --kubeconfig own.kubeconfig config set-context --current --user own > /dev/null
        KUBECONFIG=own.kubeconfig allot controllers --data-dir clusters --listen 127.0.0.1:0 --pid-file again.pid > again.log 2>&1 &
        until grep -q '^acting; ' again.log; do sleep 0.1; done
    """
DOCUMENTS.update({"docs/tasks/restrict-to-a-region.md": 14, "docs/tasks/reserve-a-seed.md": 15})
STANDALONE |= {"docs/operations/authentication.md", "docs/operations/backup-and-restore.md", "docs/operations/encryption.md"}
if not sys.argv[2:]:
    DOCUMENTS.update({"docs/operations/backup-and-restore.md": 13, "docs/operations/encryption.md": 10})
# The end-to-end suite runs this page, because it needs an OIDC issuer.
if sys.argv[2:] == ["login"]:
    DOCUMENTS = {"docs/operations/authentication.md": 11}


def run_standalone(document):
    shared = dict(env)
    home = here / f"home-{pathlib.Path(document).stem}"
    home.mkdir()
    env.update(HOME=str(home), XDG_DATA_HOME="", KUBECONFIG="")
    try:
        return run(document)
    finally:
        subprocess.run(["allot", "down"], env=env, capture_output=True, timeout=120)
        env.clear()
        env.update(shared)


def run_on_etcd(document):
    """Runs a page whose replicas use the etcd at $ETCD, and the free address $PUBLIC."""
    # Outgoing connections take their ports on 127.0.0.1, so these stay free.
    sockets = [socket.create_server(("127.0.0.3", 0)) for _ in range(3)]
    client, peer, public = (f"127.0.0.3:{reserved.getsockname()[1]}" for reserved in sockets)
    for reserved in sockets:
        reserved.close()
    etcd = subprocess.Popen([f"{env['KUBEBUILDER_ASSETS']}/etcd", "--data-dir=etcd", "--log-level=error", "--unsafe-no-fsync",
                             f"--listen-client-urls=http://{client}", f"--advertise-client-urls=http://{client}",
                             f"--listen-peer-urls=http://{peer}"])
    env.update(ETCD=f"http://{client}", PUBLIC=public)
    try:
        return run_standalone(document)
    finally:
        for marker in here.glob(f"home-{pathlib.Path(document).stem}/*/etcd"):
            subprocess.run(["allot", "down", "--data-dir", marker.parent], env=env, capture_output=True, timeout=120)
        etcd.kill()
        etcd.wait()


def run(document):
    """Runs one document; how many commands that were."""
    ran = 0
    for block in re.findall(r"```console\n(.*?)```", (root / document).read_text(), re.S):
        ran += run_block(document, block)
    return ran


def run_block(document, block):
    ran = 0
    for step in re.split(r"^\$ ", block.replace("\\\n", ""), flags=re.M)[1:]:
        command, *shown = step.rstrip("\n").split("\n")
        if command.startswith("export "):
            if document in STANDALONE:
                name, value = command.removeprefix("export ").split("=", 1)
                env[name] = value.replace("~", env["HOME"])
            continue
        done = subprocess.run(["bash", "-c", command], env=env, capture_output=True, text=True, timeout=60)
        printed = (done.stdout + done.stderr).splitlines()
        if done.returncode != 0 and not any(re.match(r"(?i)error", text) for text in shown):
            sys.exit(f"{document}: $ {command}\nended with {done.returncode}, and no error is shown:\n" + "\n".join(printed))
        # Dots stand for what is left out.
        for line in (line for line in shown if line.strip() not in ("", "...")):
            # What is generated (names, times, ages) stands behind the first word or two.
            words = re.split(r"\s+", line.strip())[: 1 if "-" in line.split()[0] else 2]
            start = re.escape(words[0]) + "".join(r"\s+" + (re.escape(w) if not re.search(r"\d", w) else r"\S+") for w in words[1:])
            start = re.sub(r"(workload|mcp|preview)\\-[a-z0-9]{8}", r"\1-[a-z0-9]{8}", start)
            if not any(re.match(start, text.strip()) for text in printed):
                sys.exit(f"{document}: $ {command}\nshows:   {line}\nprinted: " + "\n         ".join(printed))
        ran += 1
    return ran


try:
    for document, least in DOCUMENTS.items():
        if document in BEFORE:
            subprocess.run(["bash", "-c", BEFORE[document]], env=env, check=True, timeout=60)
        if document == "docs/operations/high-availability.md":
            ran = run_on_etcd(document)
        else:
            ran = run_standalone(document) if document in STANDALONE else run(document)
        assert ran >= least, f"{document}: only {ran} commands were found"
        print(f"{document}: all checks passed ({ran} commands)")
finally:
    # What a document leaves running.
    for file in here.glob("*.pid"):
        os.kill(int(file.read_text()), signal.SIGKILL)
