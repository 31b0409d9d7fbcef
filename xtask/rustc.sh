#!/bin/sh
# Usage: rustc.sh RUSTC ARGUMENT...
# Compiles a crate of the workspace for `cargo xtask verify`, and lints it in the same pass.

case " $* " in
    # A profile cannot tell a test executable from its library, and only the library gains from optimization.
    *" opt-level=1 "*" --test "*) exec clippy-driver "$@" -D warnings -C opt-level=0 ;;

    # Clippy makes optimized code slower to compile. It sees a library's code in the build of its unit tests, if there is one.
    *" --crate-type lib "*) grep -q '^test = false' "$CARGO_MANIFEST_DIR/Cargo.toml" || exec "$@" -D warnings ;;
esac

exec clippy-driver "$@" -D warnings
