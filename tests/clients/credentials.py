"""Finds the credentials that the commands of a page leave readable by other local users."""

import base64
import re
import stat
from collections.abc import Iterator
from pathlib import Path

_CREDENTIAL = re.compile(
    rb"-----BEGIN [A-Z ]*PRIVATE KEY-----"
    rb"|eyJ[\w-]{8,}\.eyJ[\w-]{8,}\.[\w-]{8,}"  # A JSON Web Token
    rb"|(?:^|[\s{,])\"?(?:token|client-key-data)\"?: *\"?[\w.+/-]{16,}"
    rb"|--(?:invitation|token)[ =][\w.-]{16,}"
)
_MAX_BYTES = 256 * 1024
_BASE64 = re.compile(rb"[A-Za-z0-9+/]{40,}")
# The content of these files has no recognizable form.
_SECRET_SUFFIXES = {".backup", ".db", ".key", ".keys"}
# `allot` makes its own output private, and kubectl does not.
_REDIRECTION = re.compile(r"kubectl\b.*\b(?:config view.* --raw|get secret|create (?:secret|token))\b.* > *(?!/dev/)\S")


def find_exposed(path: Path) -> Iterator[Path]:
    """Yields the files at or below `path` that contain a credential, and that the group or others can read."""
    try:
        mode = path.lstat().st_mode
        if stat.S_ISDIR(mode) and mode & (stat.S_IXGRP | stat.S_IXOTH):
            for child in sorted(path.iterdir()):
                yield from find_exposed(child)
        is_readable = stat.S_ISREG(mode) and mode & (stat.S_IRGRP | stat.S_IROTH)
        if is_readable and (path.suffix in _SECRET_SUFFIXES or _has_credential(_read_start(path))):
            yield path
    except FileNotFoundError, PermissionError:
        # A running server has removed it, or it belongs to a container's user.
        return


def find_redirections(text: str) -> Iterator[str]:
    """Yields the commands that write a credential without a private umask. It also covers blocks that cannot run."""
    for line in text.replace("\\\n", " ").splitlines():
        if _REDIRECTION.search(line) and "umask 077" not in line:
            yield line.strip()


def _read_start(path: Path) -> bytes:
    """Skips the rest of large files, such as downloaded programs."""
    with path.open("rb") as file:
        return file.read(_MAX_BYTES)


def _has_credential(content: bytes) -> bool:
    """Also looks into base64 text, such as the data of a Secret."""
    decoded = (base64.b64decode(text[: len(text) // 4 * 4]) for text in _BASE64.findall(content))
    return _CREDENTIAL.search(content) is not None or any(map(_has_credential, decoded))
