"""Tests how the commands of guides are run."""

import os
import unittest

from terminal import run


class TerminalTest(unittest.TestCase):
    def test_keeps_the_order_of_both_streams_and_the_exit_code(self) -> None:
        self.assertEqual(run("echo a; echo b >&2; echo c; exit 3", os.environ, 60), ("a\nb\nc\n", 3))

    def test_output_goes_to_a_dumb_terminal(self) -> None:
        self.assertEqual(run("test -t 1 && test -t 2 && echo $TERM", os.environ, 60), ("dumb\n", 0))

    def test_ends_a_command_that_exceeds_the_timeout(self) -> None:
        self.assertEqual(run("sleep 600 | cat", os.environ, 0.1), ("", None))
