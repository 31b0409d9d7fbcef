"""Records a release for the compatibility tests. ../README.md describes the result.

Usage: record.py ALLOT OUTPUT PORT CHECKOUT, with etcd, kubectl and openssl on the PATH, but no kube-apiserver.
The platform listens on PORT, etcd on the next two ports, and the listeners of two hosts on those after them.
"""

import json
import shutil
import subprocess
import sys
from http.client import HTTPConnection
from pathlib import Path

from expectations import (
    ALIASES,
    HIDDEN_COMMANDS,
    RESTRICTED,
    UNRESTRICTED,
    flag_lines,
    mask,
    object_lists,
    record_access,
    record_commands,
    record_metrics,
    record_routes,
)
from populate import (
    PEOPLE,
    populate_access,
    populate_areas,
    populate_blocks,
    populate_creator,
    populate_deletion,
    populate_hosts,
    populate_snapshots,
    populate_team,
)
from workspace import (
    DIR,
    ETCD,
    ETCD_PEER,
    HERE,
    OUTPUT,
    compact,
    platform,
    run,
    save,
    save_credentials,
    save_directory,
    save_lines,
)

CHECKOUT = Path(sys.argv[4]).resolve()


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
        populate_creator()
        populate_blocks()
        populate_deletion()
    # The tests cannot provide the fleet's payload at its absolute path, so the recorded status is the one without it.
    shutil.rmtree(DIR / "fleet")
    with platform("data"):
        for name, namespace in [("books", "garden-ledger"), ("inner", "team-a"), ("store", "team-a")]:
            run(f"kubectl wait clusterrequest/{name} accessrequest/{name} -n {namespace} --for=condition=Ready")
        for host in ["lab", "old"]:
            run(f"kubectl wait providerconfigs.virtual.cluster.openmcp.cloud/{host} --for=condition=Schedulable=False")
        # A Purpose's counts lag by a few seconds, and this one has changed last.
        run("kubectl wait purpose/long-grace --for=jsonpath={.status.clusters}=1")
        record_access()
        record_routes("routes.jsonl.gz", UNRESTRICTED, default_roles)
        record_metrics()
        run("allot backup platform.backup")
    save("platform.backup.gz", (DIR / "platform.backup").read_bytes())
    save_directory("data")
    save("check.json", json.dumps(mask(json.loads(run("allot store check --data-dir data -o json")))) + "\n")
    save("golden.snapshot.gz", (DIR / "golden.snapshot").read_bytes())
    for name in [*UNRESTRICTED, *RESTRICTED, "jane", "carl", "host", "old-host"]:
        save_credentials(DIR / f"{name}.kubeconfig")
    for person in PEOPLE:
        for path in (DIR / person / ".kube/allot/_logins").rglob("*"):
            if path.is_file():
                save_credentials(path)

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
