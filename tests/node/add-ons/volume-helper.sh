#!/usr/local/bin/busybox sh
# shellcheck shell=sh
# Usage: volume-helper.sh -p DIRECTORY -s SIZE -m MODE -a create|delete
# The program of local-path-provisioner's helper Pods.
set -eu
case $8 in
    create) busybox mkdir -p -m 0777 "$2" ;;
    delete) busybox rm -rf "$2" ;;
    *) echo "unknown action $8" >&2 && exit 2 ;;
esac
