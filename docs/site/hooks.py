"""Adapts the manual, which is written for plain Markdown viewers, to MkDocs."""

import posixpath
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import Files
from mkdocs.structure.pages import Page

LINK = re.compile(r"\]\(([^):\s]+)\)")
LIST_ITEM = re.compile(r"(-|\d+\.) ")


def on_config(config: MkDocsConfig) -> None:
    """Takes the navigation from the index, so that there is one list of pages."""
    index = (Path(config["docs_dir"]) / "README.md").read_text()
    navigation: list[object] = [{"Home": "README.md"}]
    for part in index.split("\n## ")[1:]:
        title, _, body = part.partition("\n")
        navigation.append({title: LINK.findall(body)})
    config["nav"] = navigation


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Leaves out the tests and this configuration."""
    return Files([f for f in files if not re.match(r"site/|\w+\.go$", f.src_uri)])


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    """Points the links that leave the manual at the repository."""

    def resolve(link: re.Match[str]) -> str:
        target = posixpath.normpath(posixpath.join("docs", posixpath.dirname(page.file.src_uri), link[1]))
        return link[0] if target.startswith("docs") else f"]({config['extra']['repository']}/blob/main/{target})"

    return indent_lists(LINK.sub(resolve, markdown))


def indent_lists(markdown: str) -> str:
    """Indents the content of list items by four spaces, which MkDocs requires and CommonMark does not."""
    lines = []
    missing = 0
    fenced = False
    for line in markdown.split("\n"):
        fenced ^= line.startswith("```")
        if line.startswith(" "):
            line = " " * missing + line
        elif line:
            item = None if fenced else LIST_ITEM.match(line)
            missing = max(4 - item.end(), 0) if item else 0
        lines.append(line)
    return "\n".join(lines)
