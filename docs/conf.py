"""The Sphinx configuration of ``make site``.

The source folder is the checkout, so that the links between the Markdown files work both there and on the site.
"""

import re
import tomllib
from pathlib import Path

from pygments.lexers.special import TextLexer
from sphinx.application import Sphinx

import tocsin

project = "Tocsin"
release = tocsin.__version__
root_doc = "docs/index"
include_patterns = [
    "*.md",
    "docs/*.md",
    *(f"{top}/**.md" for top in ("benchmarks", "deploy", "examples", "index", "schemas", "stream")),
    "skinny/README.md",
]
exclude_patterns = ["**/node_modules", "**/target", "**/build"]
extensions = ["myst_parser", "sphinxcontrib.mermaid"]

myst_heading_anchors = 4
myst_fence_as_directive = ["mermaid"]
suppress_warnings = [
    "toc.not_included",  # the maps of the packages are reached through links
    "myst.header",  # generated reports skip levels of headings
]

html_theme = "furo"
html_title = f"Tocsin {release}"
html_show_copyright = False
html_copy_source = False


def add_navigation(app: Sphinx, name: str, source: list[str]) -> None:
    """Derive the sidebar from the tables of the index page, so that the pages are listed only once."""
    if name != root_doc:
        return
    for section in source[0].split("\n## ")[1:]:
        entries = [f"{title} <{page}>" for title, page in re.findall(r"^\| \[(.+?)\]\((.+?)\)", section, re.MULTILINE)]
        caption = section.partition("\n")[0]
        source[0] += "\n".join(["", "```{toctree}", ":hidden:", f":caption: {caption}", "", *entries, "```", ""])


def add_redirects(app: Sphinx, error: Exception | None) -> None:
    """Send visitors of the site's root to the index page, and those of a moved page to its new place."""
    if error:
        return  # the folders may not exist, and a second error would hide this one
    moved = tomllib.loads(Path(app.confdir, "moved.toml").read_text())
    redirects = {"index.md": f"{root_doc}.md"} | {f"docs/{old}": new for old, new in moved.items()}
    for old, new in redirects.items():
        url = new.replace(".md", ".html")
        Path(app.outdir, old).with_suffix(".html").write_text(f'<meta http-equiv="refresh" content="0; url={url}">\n')


def setup(app: Sphinx) -> None:
    """Register the hooks; Sphinx calls this."""
    for language in ("filter", "invalid", "jsonl"):
        app.add_lexer(language, TextLexer)
    app.connect("source-read", add_navigation)
    app.connect("build-finished", add_redirects)
