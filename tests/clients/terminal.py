"""Runs a shell command on a terminal, so that its output is what a reader of a guide would see.

On a pipe, `allot` prints a line for each status of a slow operation, so the output depends on timing. On a terminal
it shows a spinner instead, and on a dumb terminal nothing.
"""

import errno
import os
import select
import signal
import subprocess
import time
import tty
from collections.abc import Mapping


def run(command: str, env: Mapping[str, str], timeout: float) -> tuple[str, int | None]:
    """Returns stdout and stderr in the order of writing, and the exit code, or None after `timeout` seconds."""
    deadline = time.monotonic() + timeout
    reader, writer = os.openpty()
    tty.setraw(writer)
    with open(reader, "rb", buffering=0):
        with open(writer, "wb", buffering=0):
            shell = subprocess.Popen(
                ["bash", "-c", command],
                env={**env, "TERM": "dumb", "NO_COLOR": "1"},
                stdin=subprocess.DEVNULL,
                stdout=writer,
                stderr=writer,
                start_new_session=True,
            )
        output = b""
        try:
            while chunk := _read(reader, deadline):
                output += chunk
            exit_code = shell.wait(deadline - time.monotonic())
        except TimeoutError, subprocess.TimeoutExpired:
            exit_code = None
        finally:
            if shell.returncode is None:
                os.killpg(shell.pid, signal.SIGKILL)
                shell.wait()
    return output.decode(errors="replace"), exit_code


def _read(reader: int, deadline: float) -> bytes:
    """Returns the next output, or nothing once every process has closed the terminal."""
    remaining = deadline - time.monotonic()
    if remaining <= 0 or not select.select([reader], [], [], remaining)[0]:
        raise TimeoutError
    try:
        return os.read(reader, 65536)
    except OSError as error:
        if error.errno == errno.EIO:
            return b""
        raise
