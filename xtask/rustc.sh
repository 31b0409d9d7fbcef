#!/bin/sh
# Usage: rustc.sh RUSTC ARGUMENT...
# Keeps the profile `verify` from optimizing test executables, because a profile cannot tell them from their libraries.
case " $* " in
    *" opt-level=1 "*" --test "*) exec "$@" -C opt-level=0 ;;
    *) exec "$@" ;;
esac
