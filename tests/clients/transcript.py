"""Reads the `console` blocks of a page, and compares the output that they show with real output.

Each shown line must equal a whole output line, in order, and every output line must be shown or marked:

- `…` stands for one or more characters within a line.
- A line `...` stands for any number of lines.
- Two or more spaces between columns equal any other such gap. Indentation must be exact.
- In a table, the cell below the header `AGE` stands for any age.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

OMITTED_LINES = "..."
VARIABLE_TEXT = "…"

_BLOCK = re.compile(r"^```console\n(.*?)^```", re.DOTALL | re.MULTILINE)
_HEADER = re.compile(r"[A-Z][A-Z-]*(?: +[A-Z][A-Z-]*)+")
_AGE = re.compile(r"(?:\d+[smhdy]){1,2}")
_MARK_OR_GAP = re.compile(rf"({VARIABLE_TEXT}| {{2,}})")
# kubectl prints the rejection of an invalid object without the word "error".
_ERROR = re.compile(r"(?i:error)|The \w+ .+ is invalid")
# `kubectl wait` sometimes logs that it has ended its own watch.
_CANCELLED_WATCH = re.compile(r'I\d{4} .* "Warning: watch ended with error" .*context canceled')


@dataclass(frozen=True)
class Step:
    """A command, and the output that the page shows for it."""

    page: str
    line: int
    """The number of the line on which the command starts."""
    command: str
    """The command without its prompt, on as many lines as the page uses."""
    shown: tuple[str, ...]

    def check(self, output: str, exit_code: int | None) -> str | None:
        """Returns a report if the result is not the one that the page shows. A timeout has no exit code."""
        if exit_code is None:
            return self._report("the command timed out", output)
        printed = [line.rstrip() for line in output.splitlines() if not _CANCELLED_WATCH.match(line)]
        if exit_code != 0 and not any(_ERROR.match(line) for line in self.shown):
            return self._report(f"the command exited with {exit_code}, but the page shows no error", output)
        difference = _find_difference(list(_compile(self.shown)), printed)
        if difference is None:
            return None
        index, position = difference
        expected = self.shown[index] if index < len(self.shown) else "(no more output)"
        actual = printed[position] if position < len(printed) else "(no such line)"
        line = self.line + self.command.count("\n") + min(index + 1, len(self.shown))
        return self._report(f"the output differs at line {line}\nexpected: {expected}\nactual:   {actual}", output)

    def _report(self, problem: str, output: str) -> str:
        quoted = "".join(f"\n  | {line}" for line in output.splitlines())
        return f"{self.page}:{self.line}: $ {self.command}\n{problem}\nwhole output:{quoted or ' (none)'}"


def parse(page: str, text: str) -> list[list[Step]]:
    """Returns the steps of each `console` block in `text`. Raises ValueError if a block starts without a command."""
    blocks = []
    for block in _BLOCK.finditer(text):
        line = text.count("\n", 0, block.start(1)) + 1
        before, *parts = re.split(r"^\$ ", block[1], flags=re.MULTILINE)
        if before:
            raise ValueError(f"{page}:{line}: a console block must start with a `$ ` command")
        steps = []
        for part in parts:
            lines = part.splitlines()
            end = next(count for count, row in enumerate(lines, 1) if not row.endswith("\\"))
            steps.append(Step(page, line, "\n".join(lines[:end]), tuple(row.rstrip() for row in lines[end:])))
            line += len(lines)
        blocks.append(steps)
    return blocks


def _compile(shown: Sequence[str]) -> Iterator[re.Pattern[str] | None]:
    """Yields the pattern of each shown line, or None for omitted lines."""
    age_column = None
    for line in shown:
        if line.strip() == OMITTED_LINES:
            yield None
            continue
        if not line or _HEADER.fullmatch(line):
            header = re.search(r"(?<=  )AGE(?=  |$)", line)
            age_column = header.start() if header else None
        if age_column and line[:age_column].endswith("  ") and (age := _AGE.match(line, age_column)):
            pattern = _translate(line[:age_column]) + _AGE.pattern + _translate(line[age.end() :])
        else:
            text = line.lstrip(" ")
            pattern = line.removesuffix(text) + _translate(text)
        yield re.compile(pattern)


def _translate(text: str) -> str:
    """Returns the regular expression for shown text without indentation."""
    parts = _MARK_OR_GAP.split(text)
    parts[0::2] = map(re.escape, parts[0::2])
    parts[1::2] = (".+" if part == VARIABLE_TEXT else " {2,}" for part in parts[1::2])
    return "".join(parts)


def _find_difference(patterns: Sequence[re.Pattern[str] | None], printed: Sequence[str]) -> tuple[int, int] | None:
    """Returns the indexes of the first pattern that cannot match and of the line that it was compared with.

    An index past the end means that the page shows no more lines, or that no single line is the counterpart.
    """
    # The numbers of output lines that the patterns so far can account for.
    positions = [0]
    for index, pattern in enumerate(patterns):
        if pattern is None:
            positions = list(range(positions[0], len(printed) + 1))
            continue
        matches = [at + 1 for at in positions if at < len(printed) and pattern.fullmatch(printed[at])]
        if not matches:
            return index, positions[-1]
        positions = matches
    return None if positions[-1] == len(printed) else (len(patterns), positions[-1])
