"""Usage: unlisted.py UPGRADE_PAGE VERSION

Filters the output of a comparison. It drops each break that has a step in the page's section for the release,
including its subsections, and prints the others.

A step names its break as code. The end of the name is enough, such as `Keyed.Serial` or `Serial` for
service.Keyed.Serial, and a value or arguments may follow. A comparison prints `NAME: what has changed`. The Go
compiler and mypy print a position instead, so the name is taken from the message.
"""

import re
import sys
from pathlib import Path

Name = list[str]

COMPILER_ERROR = re.compile(r"\S+\.(?:go|py):\d+(?::\d+)?: (.*)")
# Each pattern finds the name that a message is about.
SUBJECTS = [
    r"undefined: ([\w.]+)",
    r"unknown field (?P<member>\w+) in struct literal of type (?P<owner>[\w./\"-]+)",
    r"\(type \*?(?P<owner>[\w./\"-]+).* has no field or method (?P<member>\w+)",
    r"in (?:call|argument) to ([\w.]+)",
    r"\((?:missing|wrong type for) method (\w+)\)",
    r"provides package (\S+);",
    r'has no attribute "(\w+)"',
    r'module named "([\w.]+)"',
    r' (?:for|to) "(\w+)"',
]


def parts(name: str) -> Name:
    return re.findall(r"[\w-]+", re.sub(r"\[\w+\]", "", name))


def steps(page: str, version: str) -> list[Name]:
    """Returns the names in the section for a release."""
    sections = re.findall(rf"(?ms)^### From release {re.escape(version)}\b.*?(?=^#{{1,3}} |\Z)", page)
    spans = re.findall(r"(`+)(.+?)\1", "".join(sections), re.DOTALL)
    return [name for _, code in spans if (name := parts(re.split(r"[=(]", code)[0]))]


def subjects(line: str) -> list[Name]:
    """Returns the names of which one must have a step."""
    error = COMPILER_ERROR.fullmatch(line)
    if not error:
        return [parts(line.partition(": ")[0])]
    for pattern in SUBJECTS:
        if found := re.search(pattern, error[1]):
            return [parts(found.expand(r"\g<owner>.\g<member>") if found.groupdict() else found[1])]
    # Any other error is a mismatch of types, so a step may name any of them.
    return [parts(name) for name in re.findall(r"\w+\.[A-Z]\w*", error[1])]


def is_step_for(step: Name, subject: Name) -> bool:
    """A message may omit the qualifiers that a step has, and the other way round."""
    common = min(len(step), len(subject))
    return common > 0 and step[-common:] == subject[-common:]


def main(page: str, version: str) -> None:
    listed = steps(Path(page).read_text(), version)
    for line in sys.stdin.read().splitlines():
        if not any(is_step_for(step, subject) for subject in subjects(line) for step in listed):
            print(line)


if __name__ == "__main__":
    main(*sys.argv[1:])
