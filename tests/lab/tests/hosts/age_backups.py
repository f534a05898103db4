"""Makes the first three backups in a backup.info of pgBackRest look 30, 20 and 10 days old."""

import hashlib
import re
import sys
from pathlib import Path


def aged(line: str, days: int) -> str:
    return re.sub(
        r"(?<=timestamp-)(\w+.:)(\d+)",
        lambda it: it[1] + str(int(it[2]) - days * 86400),
        line,
    )


def main(path: str) -> None:
    lines: list[str] = []
    sections: dict[str, list[str]] = {}
    section: list[str] = []
    days = 40
    for original in Path(path).read_text().splitlines():
        if "backup-timestamp-start" in original:
            days = max(days - 10, 0)
        line = aged(original, days)
        if line.startswith("backrest-checksum"):
            text = ",".join(
                f'"{name}":{{{",".join(values)}}}' for name, values in sections.items()
            )
            digest = hashlib.sha1(
                f"{{{text}}}".encode(), usedforsecurity=False
            ).hexdigest()
            line = f'backrest-checksum="{digest}"'
        elif line.startswith("["):
            section = sections.setdefault(line[1:-1], [])
        elif line:
            name, value = line.split("=", 1)
            section.append(f'"{name}":{value}')
        lines.append(line + "\n")
    for ending in "", ".copy":
        Path(path + ending).write_text("".join(lines))


main(sys.argv[1])
