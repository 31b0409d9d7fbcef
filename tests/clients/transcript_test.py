"""Tests that the comparison of guides accepts the shown output and rejects any other."""

import unittest

from transcript import Step, parse

TABLE = """\
NAME   TTL   AGE   IDLE
dev    8h    40s   2m"""


def check(shown: str, output: str, exit_code: int | None = 0) -> str | None:
    return Step("guide.md", 10, "allot demo", tuple(shown.splitlines())).check(output, exit_code)


class ComparisonTest(unittest.TestCase):
    def compare(self, shown: str, accepted: list[str], rejected: list[str]) -> None:
        for output in accepted:
            with self.subTest(accepted=output):
                self.assertIsNone(check(shown, output))
        for output in rejected:
            with self.subTest(rejected=output):
                self.assertIsNotNone(check(shown, output))

    def test_compares_whole_lines(self) -> None:
        self.compare(
            "pod/a-1 was created",
            accepted=["pod/a-1 was created", "pod/a-1 was created \n"],
            rejected=["", "pod/a-1 was deleted", "pod/a-2 was created", "pod/a-1 was created twice", "pod/a-1 was"],
        )

    def test_requires_every_line_once_and_in_order(self) -> None:
        self.compare("a\nb", ["a\nb\n"], ["a", "b", "b\na", "x\na\nb", "a\nx\nb", "a\n\nb", "a\nb\nb"])

    def test_command_without_shown_output_must_be_silent(self) -> None:
        self.compare("", [""], ["Warning: deprecated"])

    def test_mark_stands_for_text_within_one_line(self) -> None:
        self.compare(
            "Created in … (role view).",
            accepted=["Created in 1.8 s (role view)."],
            rejected=["Created in  (role view).", "Created in 1 s (role edit).", "Created in 1\ns (role view)."],
        )

    def test_other_characters_are_literal(self) -> None:
        self.compare("[a.b] ... c*", ["[a.b] ... c*"], ["[axb] ... c*", "[a.b] xyz c*", "a ... c"])

    def test_dots_omit_lines_only_where_they_stand(self) -> None:
        self.compare("a\n...\nb\nc", ["a\nb\nc", "a\nb\nx\nb\nc"], ["x\na\nb\nc", "a\nb\nx\nc", "a\nb\nc\nx", "a\nx"])
        self.compare("...\na\n  ...\na\n...", ["a\na", "x\na\nx\na\nx"], ["x\na\nx"])

    def test_column_widths_may_differ(self) -> None:
        self.compare("a b   c", ["a b  c", "a b      c"], ["a b c", "a  b   c", "a bc"])

    def test_indentation_is_exact(self) -> None:
        self.compare("  name: a", ["  name: a"], ["name: a", "    name: a"])

    def test_only_the_age_column_varies(self) -> None:
        header = "NAME  TTL  AGE  IDLE\n"
        rejected = ["dev  9h  40s  2m", "dev  8h  40s  3m", "dev  8h  <unknown>  2m", "dev  8h  2m"]
        self.compare(TABLE, [header + "dev  8h  2m10s  2m"], [header + row for row in rejected])

    def test_age_column_ends_with_its_table(self) -> None:
        for separator in ["", "NAME   TTL   DUE"]:
            shown = f"{TABLE}\n{separator}\nold    8h    10s"
            self.compare(shown, [shown], [shown.replace("10s", "11s")])

    def test_command_may_fail_only_if_an_error_is_shown(self) -> None:
        self.assertIsNone(check("error: denied", "error: denied", 1))
        invalid = 'The Service "web" is invalid: spec.externalIPs: Forbidden'
        self.assertIsNone(check(invalid, invalid, 1))
        self.assertIn("exited with 1", check("...", "error: denied", 1) or "")

    def test_timeout_fails_even_if_the_output_matches(self) -> None:
        self.assertIn("timed out", check("error: denied", "error: denied", None) or "")

    def test_report_locates_the_difference(self) -> None:
        expected = [
            "guide.md:10: $ allot demo",
            "the output differs at line 12",
            "expected: b",
            "actual:   x",
            "whole output:",
            "  | a",
            "  | x",
        ]
        self.assertEqual(check("a\nb", "a\nx"), "\n".join(expected))


class ParserTest(unittest.TestCase):
    def test_reads_only_console_blocks(self) -> None:
        text = "```sh\n$ skipped\n```\n\n```console\n$ one \\\n  --flag\na\n\nb\n$ two\n```\n```console\n$ three\n```\n"
        first = [Step("p", 6, "one \\\n  --flag", ("a", "", "b")), Step("p", 11, "two", ())]
        self.assertEqual(parse("p", text), [first, [Step("p", 14, "three", ())]])

    def test_rejects_output_without_a_command(self) -> None:
        with self.assertRaisesRegex(ValueError, "p:2: "):
            parse("p", "```console\nunchecked\n$ one\n```\n")
