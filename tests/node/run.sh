#!/usr/bin/env bash
# Usage: run.sh INIT [ARGUMENT...]
# Runs one of the init scripts in a sandbox of new namespaces, then removes the sandbox. `cargo xtask node` sets the environment.
# This script owns everything that exists outside those namespaces: a state directory and one cgroup per hierarchy.
set -euo pipefail
: "${NODE_ASSETS:?run cargo xtask node}" "${NODE_LOGS:?}" "${ALLOTMENT_KUBERNETES:?}"
readonly CGROUPS=/sys/fs/cgroup
# systemd owns a hierarchy of cgroup v2, and must delegate a part of it.
if [[ -f $CGROUPS/cgroup.controllers && -d /run/systemd/system && ${NODE_SCOPE:-} != "$$" ]]; then
    NODE_SCOPE=$$ exec systemd-run --quiet --scope --collect --property=Delegate=yes "$0" "$@"
fi

ALLOTMENT_NODE=$(mktemp --directory --tmpdir allot-node-XXXXXX)
export ALLOTMENT_NODE
cgroups=()

create_v1_cgroups() {
    local controllers path parent cgroup
    while IFS=: read -r _ controllers path; do
        controllers=${controllers#name=}
        # The sandbox stays below the caller's cgroups, so the caller's limits apply to it.
        parent=$CGROUPS/${controllers:-unified}$path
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

# A cgroup has either processes or children with controllers. The sandbox is thus the caller's sibling, and its processes are in `init`.
create_v2_cgroup() {
    local parent
    parent=$CGROUPS$(sed -n 's/^0:://p' /proc/self/cgroup)
    if [[ ${NODE_SCOPE:-} == "$$" ]]; then
        mkdir "$parent/owner"
        echo $$ > "$parent/owner/cgroup.procs"
        sed 's/[a-z_]\+/+&/g' "$parent/cgroup.controllers" > "$parent/cgroup.subtree_control"
    elif [[ $parent != "$CGROUPS/" ]]; then
        parent=${parent%/*}
    fi
    if ! grep --quiet memory "$parent/cgroup.subtree_control"; then
        echo "the sandbox needs cgroup controllers; enable them in $parent/cgroup.subtree_control" >&2
        exit 1
    fi
    cgroups=("$parent/$(basename "$ALLOTMENT_NODE")")
    mkdir -p "${cgroups[0]}/init"
    echo "${cgroups[0]}/init" > "$ALLOTMENT_NODE/cgroups"
}

enter_namespaces() {
    # shellcheck disable=SC2016
    local join='while read -r cgroup; do echo $$ > "$cgroup/cgroup.procs"; done < "$ALLOTMENT_NODE/cgroups"; exec "$@"'
    for cgroup in "${cgroups[@]}"; do echo "$BASHPID" > "$cgroup/cgroup.procs"; done
    # The kernel ends every process and mount of the sandbox with its first process, even if this script is killed.
    exec setpriv --pdeathsig KILL unshare --cgroup bash -ec "$join" - unshare --kill-child --pid --mount-proc --net --uts --ipc \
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
if [[ -f $CGROUPS/cgroup.controllers ]]; then create_v2_cgroup; else create_v1_cgroups; fi
enter_namespaces "$@" <&0 &
echo $! > "$ALLOTMENT_NODE/pid"
wait $!
