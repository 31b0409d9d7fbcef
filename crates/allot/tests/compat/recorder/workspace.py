"""Runs commands in the recorder's working directory, and saves files to the recording."""

import gzip
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

type Json = Any

ALLOT, OUTPUT = (Path(argument).resolve() for argument in sys.argv[1:3])
HERE = Path(__file__).resolve().parent
DIR = Path("/tmp/recording")
PORT = int(sys.argv[3])
ADDRESS, ETCD, ETCD_PEER = (f"127.0.0.1:{PORT + offset}" for offset in range(3))
TEN_YEARS = "87600h"
PATH = f"{ALLOT.parent}:{os.environ['PATH']}"
ENVIRONMENT = {"PATH": PATH, "HOME": str(DIR), "HOSTNAME": "recorder", "KUBECONFIG": "admin.kubeconfig"}


def attempt(command: str, environment: dict[str, str] = ENVIRONMENT) -> subprocess.CompletedProcess[str]:
    program, *arguments = command.split(" ")
    words = [str(ALLOT) if program == "allot" else program, *arguments]
    return subprocess.run(words, cwd=DIR, env=environment, capture_output=True, text=True, check=False)


def run(command: str, environment: dict[str, str] = ENVIRONMENT) -> str:
    """Returns a command's output. Retries it, because it may depend on a controller."""
    deadline = time.monotonic() + 60
    while (result := attempt(command, environment)).returncode != 0:
        if time.monotonic() > deadline:
            sys.exit(f"{command}: {result.stderr}")
        time.sleep(1)
    return result.stdout


def wait_until(description: str, is_done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not is_done():
        if time.monotonic() > deadline:
            sys.exit(f"timed out waiting until {description}")
        time.sleep(0.2)


@contextmanager
def platform(flags: str) -> Iterator[None]:
    lifetimes = f"--leaf-lifetime {TEN_YEARS} --access-token-lifetime 5m"
    run(f"allot up --detach --listen {ADDRESS} {lifetimes} --data-dir {flags}")
    try:
        yield
    finally:
        run(f"allot down --data-dir {flags.split()[0]}")


def save(name: str, content: str | bytes) -> None:
    if isinstance(content, str):
        content = content.encode()
    (OUTPUT / name).parent.mkdir(parents=True, exist_ok=True)
    (OUTPUT / name).write_bytes(gzip.compress(content, mtime=0) if name.endswith(".gz") else content)


def compact(value: Json) -> str:
    return json.dumps(value, separators=(",", ":"))


def save_lines(name: str, lines: list[Json]) -> None:
    save(name, "".join(compact(line) + "\n" for line in lines))


def create_cluster(name: str, flags: str, namespace: str = "team-a") -> None:
    run(f"allot create cluster {name} -n {namespace} {flags} --write-kubeconfig {name}.kubeconfig")


def save_directory(name: str) -> None:
    for path in (DIR / name).rglob("*"):
        if path.is_file() and path.name not in ["lock", "server.lock", "server.log"]:
            is_large = name == "data" and path.name.startswith(("log-", "snapshot-"))
            save(f"{path.relative_to(DIR)}{'.gz' if is_large else ''}", path.read_bytes())


def save_credentials(path: Path) -> None:
    """Saves a kubeconfig or a file of a login, with placeholders for the paths that differ in the tests."""
    text = path.read_text().replace(str(DIR), "$DIR").replace(str(ALLOT), "$ALLOT")
    save(str(path.relative_to(DIR)), text.replace("command: allot\n", "command: $ALLOT\n"))
