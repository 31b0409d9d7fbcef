#!/usr/bin/env bash
# Usage: run.sh INIT [ARGUMENT...]
# Runs one of the init scripts in a sandbox of new namespaces, then removes the sandbox. `cargo xtask node` sets the environment.
# This script owns everything that exists outside those namespaces: a state directory and one cgroup per hierarchy.
set -euo pipefail
: "${NODE_ASSETS:?run cargo xtask node}" "${NODE_LOGS:?}" "${ALLOTMENT_KUBERNETES:?}"

ALLOTMENT_NODE=$(mktemp --directory --tmpdir allot-node-XXXXXX)
export ALLOTMENT_NODE
cgroups=()

create_cgroups() {
    local controllers path parent cgroup
    while IFS=: read -r _ controllers path; do
        controllers=${controllers#name=}
        # The sandbox stays below the caller's cgroups, so the caller's limits apply to it.
        parent=/sys/fs/cgroup/${controllers:-unified}$path
        [[ -d $parent ]] || continue
        cgroup=$parent/$(basename "$ALLOTMENT_NODE")
        mkdir "$cgroup"
        cgroups+=("$cgroup")
        if [[ -f $cgroup/cpuset.cpus ]]; then cp "$parent"/cpuset.{cpus,mems} "$cgroup"; fi
        # By default, the whole sandbox would get the CPU weight of a single process.
        if [[ -f $cgroup/cpu.shares ]]; then echo 4096 > "$cgroup/cpu.shares"; fi
    done < /proc/self/cgroup
    printf '%s\n' "${cgroups[@]}" > "$ALLOTMENT_NODE/cgroups"
}

enter_namespaces() {
    for cgroup in "${cgroups[@]}"; do echo "$BASHPID" > "$cgroup/cgroup.procs"; done
    # The kernel ends every process and mount of the sandbox with its first process, even if this script is killed.
    exec setpriv --pdeathsig KILL unshare --kill-child --pid --mount-proc --net --uts --ipc --cgroup \
        "$(dirname "$0")/$1" "${@:2}"
}

clean_up() {
    # An interrupted xtask can send several signals.
    trap "" INT TERM
    local deadline=$((SECONDS + 60))
    jobs -pr | xargs --no-run-if-empty kill -KILL
    wait 2> /dev/null
    for cgroup in "${cgroups[@]}"; do
        # A cgroup is busy until its last process has exited.
        until find "$cgroup" -type d -delete 2> /dev/null; do
            if ((SECONDS > deadline)); then echo "cannot remove cgroup $cgroup" >&2 && break; fi
            sleep 0.1
        done
    done
    rm -rf "$ALLOTMENT_NODE"
}

trap clean_up EXIT
trap 'trap "" INT TERM; exit 143' TERM
create_cgroups
enter_namespaces "$@" <&0 &
echo $! > "$ALLOTMENT_NODE/pid"
wait $!
