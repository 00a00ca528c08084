#!/usr/bin/env python3
"""Usage: scripts/sample-sentences.py SEED [COUNT]

Prints 40 random sentences of the manual, or COUNT, each with its paragraph and its headings. Give them to a reader who has seen nothing else
of ringkv, and ask what each sentence means. It draws from the prose and the list items of all guides and reference pages, and skips
tables and code.
"""
import random
import re
import sys
from pathlib import Path
from typing import Iterator, NamedTuple

DOCS = Path(__file__).resolve().parent.parent / "docs"
MIN_WORDS = 6  # A shorter sentence is usually the title of a step.


class Sentence(NamedTuple):
    headings: str
    paragraph: str
    text: str


def user_pages() -> list[Path]:
    index = (DOCS / "README.md").read_text(encoding="utf-8")
    for_users = index[index.index("\n## "):index.index("\n## For contributors")]
    return [DOCS / link for link in re.findall(r"\]\(([^)#]+\.md)\)", for_users)]


def sentences(page: Path) -> Iterator[Sentence]:
    text = re.sub(r"(?ms)^ *```.*?^ *```", "", page.read_text(encoding="utf-8"))
    text = re.sub(r"\[([^\]]*)\]\([^)]*\)|<a id=[^>]*></a>|\*\*", lambda match: match[1] or "", text)
    headings: list[str] = []
    for paragraph in re.split(r"\n\s*\n", text):
        if paragraph.startswith("#"):
            level, _, title = paragraph.partition(" ")
            headings[len(level) - 1:] = [title.strip()]
        elif not paragraph.lstrip().startswith("|"):
            for item in re.split(r"(?m)^ *(?:-|\d+\.) ", paragraph):
                for sentence in re.split(r"(?<=[.?]) (?=[A-Z`*]|ringkv|etcd)", " ".join(item.split())):
                    if len(sentence.split()) >= MIN_WORDS and not sentence.endswith(":"):  # A colon introduces code, which is left out.
                        yield Sentence(" > ".join(headings), paragraph.strip(), sentence)


def main() -> None:
    numbers = sys.argv[1:]
    if not 1 <= len(numbers) <= 2 or not all(number.isdigit() for number in numbers):
        sys.exit(__doc__)
    count = int(numbers[1]) if len(numbers) == 2 else 40
    manual = [sentence for page in user_pages() for sentence in sentences(page)]
    for number, sentence in enumerate(random.Random(int(numbers[0])).sample(manual, min(count, len(manual))), 1):
        print(f"## {number}. {sentence.headings}\n\n{sentence.paragraph}\n\nExplain: {sentence.text}\n")


if __name__ == "__main__":
    main()
