#!/bin/sh
# Writes a virtual cluster and the data of its volumes to a new file in DIR, and keeps the newest KEEP files.
# The Pods that mount a claim stop while the snapshot is taken, but not during the export.
#
# Usage: KEY_FILE=FILE backup-cluster.sh NAMESPACE CLUSTER DIR [KEEP]
#
# KEY_FILE encrypts the files, and only a platform without encryption lets you omit it. Create it with
# `allot store new-key FILE`. Keep it outside DIR, and keep a copy off this machine, because a restore needs it.
#
# A file cannot hold loaded images. If the cluster has any, the script exits with 4 unless you set WITHOUT_IMAGES=1.
set -eu

if [ $# -lt 3 ]; then
  echo "usage: KEY_FILE=FILE backup-cluster.sh NAMESPACE CLUSTER DIR [KEEP]" >&2
  exit 64
fi
namespace=$1
cluster=$2
dir=$3
keep=${4:-7}
snapshot=$cluster-backup
if ! [ "$keep" -ge 1 ]; then
  echo "KEEP must be a number of at least 1" >&2
  exit 64
fi

export_snapshot() {
  file=$dir/${namespace}_${cluster}_$(date -u +%Y%m%dT%H%M%SZ).snapshot
  allot export snapshot "$snapshot" -n "$namespace" "$file" ${KEY_FILE:+--encryption-key-file "$KEY_FILE"} \
    ${WITHOUT_IMAGES:+--without-images} "$@"
}

# A missing key or directory must end the script before any Pod stops.
export_snapshot --dry-run

# --replace takes over the snapshot of a run that has failed.
allot create snapshot "$snapshot" -n "$namespace" --cluster "$cluster" --with-volumes --replace --timeout 6h
status=0
export_snapshot || status=$?
# With the code 4, the file has everything but the loaded images.
if [ "$status" -ne 0 ] && [ "$status" -ne 4 ]; then
  exit "$status"
fi
# The snapshot's data counts against the team's storage quota.
allot delete snapshot "$snapshot" -n "$namespace"

# The names sort by time. A failure above ends the script, so it never deletes an old file without writing a new one.
set -- "$dir/${namespace}_${cluster}_"????????T??????Z.snapshot
while [ "$#" -gt "$keep" ]; do
  rm -- "$1"
  shift
done
exit "$status"
