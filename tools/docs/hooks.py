"""Hooks for MkDocs, which adapt pages that are written to be read in the repository."""

import posixpath
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.exceptions import PluginError
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[2]
# These pages are outside of `docs`. In the site, they are beside its front page.
ROOT_PAGES = ("ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md")

RELATIVE_LINK = re.compile(r"\[(?P<text>[^\[\]]*)\]\((?!\w+:)(?P<path>[^)#\s]+)(?P<anchor>#[^)\s]*)?\)")
LIST_MARKER = re.compile(r"(?:-|\d+\.) ")


def on_files(files: Files, config: MkDocsConfig) -> Files:
    for name in ROOT_PAGES:
        files.append(File.generated(config, name, abs_src_path=str(ROOT / name)))
    files.append(File.generated(config, "site.css", abs_src_path=str(ROOT / "tools/docs/site.css")))
    return files


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    repository_url = config.extra["repository_url"]
    markdown = RELATIVE_LINK.sub(lambda link: site_link(link, page.file.src_uri, repository_url), markdown)
    return adapt_lists(markdown)


def site_link(link: re.Match[str], page: str, repository_url: str) -> str:
    """Rewrites a link that is relative to the page's place in the repository. `page` is its place in the site."""
    folder = "" if page in ROOT_PAGES else posixpath.dirname(f"docs/{page}")
    target = posixpath.normpath(posixpath.join(folder, link["path"]))
    anchor = link["anchor"] or ""

    # MkDocs checks the links within the site.
    if target in ROOT_PAGES or target.startswith("docs/"):
        path = posixpath.relpath(target.removeprefix("docs/"), posixpath.dirname(page) or ".")
        return f"[{link['text']}]({path}{anchor})"

    # Sources and manifests are not part of the site, so only the repository can show them.
    if not (ROOT / target).exists():
        raise PluginError(f"{page} links to {target}, which does not exist")
    if repository_url:
        return f"[{link['text']}]({repository_url.rstrip('/')}/{target}{anchor})"
    return link["text"] if target in link["text"] else f"{link['text']} (`{target}`)"


def adapt_lists(markdown: str) -> str:
    """Python-Markdown is stricter than GitHub about list items that hold paragraphs, tables or code."""
    lines = []
    missing_spaces = 0
    item_has_blank_line = False
    is_in_code = False
    for line in markdown.splitlines():
        if not line:
            item_has_blank_line = True
        elif line.startswith(" "):
            # The content of an item needs four spaces, however wide its marker is.
            line = " " * missing_spaces + line
        else:
            # A line at the margin begins the next item, or ends the list.
            if line.startswith("```"):
                is_in_code = not is_in_code
            marker = None if is_in_code else LIST_MARKER.match(line)
            missing_spaces = 4 - marker.end() if marker else 0

            # Without a blank line, the item would continue the last paragraph of the one before.
            if marker and item_has_blank_line:
                lines.append("")
            item_has_blank_line = False
        lines.append(line)
    return "\n".join(lines)
