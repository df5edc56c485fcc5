"""Usage: manual.py shown RELEASE_DIRECTORY go|python
       manual.py unlisted UPGRADE_PAGE VERSION

Two filters for the output of a comparison, whose lines have the form `NAME: what has changed`.

`shown` keeps the names that the release's manual shows, and does not deprecate. It goes by words: the manual shows
a name if its code spans, code blocks or examples contain the identifier, whatever that refers to there. A Go name must
also be in one of the design's "Packages for users", and a field or method needs its type to be shown too.

`unlisted` drops the names that have a step in the page's section for the release. The step must have the end of the
name as code, such as `Keyed.Serial` or `Serial` for shards/service.Keyed.Serial. A value or arguments may follow.
"""

import re
import sys
from collections.abc import Callable
from pathlib import Path

MANUAL = ["README.md", "docs/*/*.md", "sdk/python/README.md", "examples/**/*.md"]
# These pages are for contributors, or describe earlier releases.
NOT_THE_MANUAL = ["docs/internals/*", "docs/reference/formats.md", "operate/releases.md", "operate/upgrade.md"]
# Its names follow from the protobuf files, which have their own comparison.
GENERATED = "api/weirv1"
DEPRECATED = re.compile(r"// Deprecated:.*\n(?:\s*//.*\n)*\s*(?:func (?:\(\w* ?\*?(\w+)\) )?|type |const |var )?(\w+)")


def section(page: Path, heading: str) -> str:
    sections = re.split(r"\n#{1,3} ", page.read_text())
    return "\n".join(text for text in sections if text.startswith(f"{heading}\n"))


def code_in(markdown: str) -> list[str]:
    """Returns the fenced blocks and the code spans."""
    return [code for _, code in re.findall(r"(`+)(.+?)\1", markdown, re.DOTALL)]


def parts(name: str) -> list[str]:
    return re.findall(r"[\w-]+", name)


class Manual:
    """The pages and examples that a release has for its users."""

    def __init__(self, root: Path, language: str) -> None:
        self.root = root
        table = section(root / "docs/internals/design.md", "Packages for users")
        self.packages = set(code_in(" ".join(re.findall(r"(?m)^\|.*\|(.*)\|$", table)))) - {GENERATED}
        pages = [page for pattern in MANUAL for page in root.glob(pattern) if not any(map(page.match, NOT_THE_MANUAL))]
        code = [code for page in pages for code in code_in(re.sub(r"(?im)^.*\bdeprecated\b.*$", "", page.read_text()))]
        if language == "go":
            examples = [path for path in root.glob("examples/**/*.go") if not path.name.endswith("_test.go")]
            examples += [root / package / "example_test.go" for package in self.packages]
        else:
            examples = list(root.glob("examples/**/*.py"))
        code += [re.sub(r"(^|\s)(//|#) .*", "", path.read_text()) for path in examples]
        self.words = set(re.findall(r"\w+", " ".join(code)))

    def shows_python(self, name: str) -> bool:
        is_packaging = not name.startswith("weir.")  # such as an extra or an entry point
        return is_packaging or name.rpartition(".")[2] in self.words

    def shows_go(self, name: str) -> bool:
        package, _, declaration = name.partition(".")
        identifiers = parts(declaration)
        if package not in self.packages or self.deprecates(package, identifiers):
            return False
        if not identifiers:  # the package itself
            return True
        *types, member = identifiers
        # A program need not name a type that it gets from a function such as NewGate, and cannot name a private one.
        return member in self.words and all(t.islower() or any(word.endswith(t) for word in self.words) for t in types)

    def deprecates(self, package: str, identifiers: list[str]) -> bool:
        source = "".join(path.read_text() for path in (self.root / package).glob("*.go"))
        deprecated = DEPRECATED.findall(source)
        return any(name in identifiers and receiver in ("", identifiers[0]) for receiver, name in deprecated)


def shown(root: str, language: str) -> Callable[[str], bool]:
    manual = Manual(Path(root), language)
    return manual.shows_go if language == "go" else manual.shows_python


def unlisted(page: str, version: str) -> Callable[[str], bool]:
    steps = section(Path(page), f"From release {version} or earlier")
    listed = [parts(re.split(r"[=(]", code)[0]) for code in code_in(steps)]
    return lambda name: not any(end and end == parts(name)[-len(end):] for end in listed)


def main(command: str, path: str, argument: str) -> None:
    keeps = shown(path, argument) if command == "shown" else unlisted(path, argument)
    for line in sys.stdin:
        if keeps(line.partition(": ")[0]):
            print(line, end="")


if __name__ == "__main__":
    main(*sys.argv[1:])
