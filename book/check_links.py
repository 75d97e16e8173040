"""Checks the links, anchors and pictures of the rendered book: `python3 book/check_links.py FOLDER`.

`tests/pages.rs` checks the Markdown. This program also sees the pages that `linked_files.py` adds, and the anchors that
mdBook really generates. It does not follow links to other sites.
"""

import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """The links and anchors of an HTML file."""

    def __init__(self, file: Path) -> None:
        super().__init__()
        self.links: set[str] = set()
        self.anchors: set[str] = set()
        self.feed(file.read_text("utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        """Records the links and the anchor of an element."""
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and name in ("href", "src", "srcset") and tag != "base":
                self.links.add(value)


def fault_of(link: str, file: Path, book: Path, pages: dict[Path, Page]) -> str | None:
    """Returns the reason why a link in `file` is broken, if it is."""
    url = urlsplit(link)
    if url.scheme or url.netloc:
        return None
    target = (file.parent / unquote(url.path)).resolve() if url.path else file
    if not (target.is_relative_to(book) and target.is_file()):
        return "no such file in the book"
    if url.fragment and target in pages and unquote(url.fragment) not in pages[target].anchors:
        return "no such anchor"
    return None


def main() -> None:
    """Fails with a list of the broken links, if there are any."""
    if len(sys.argv) != 2:
        sys.exit("usage: check_links.py FOLDER")
    book = Path(sys.argv[1]).resolve()
    pages = {file: Page(file) for file in sorted(book.rglob("*.html"))}
    if not pages:
        sys.exit(f"{book} has no pages: run `mdbook build` first")

    broken = []
    for file, page in pages.items():
        for link in sorted(page.links):
            if fault := fault_of(link, file, book, pages):
                broken.append(f"{file.relative_to(book)}: `{link}`: {fault}")
    if broken:
        sys.exit("\n".join(broken))
    print(f"no broken link in {len(pages)} pages")


if __name__ == "__main__":
    main()
