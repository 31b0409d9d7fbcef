//! Pods use a directory of the machine.
