"""Writes data/blocks.jsonl with the blocks of the crate zebra-test, without running its code.

The Zcash Foundation publishes the crate under MIT or Apache-2.0.
"""

import hashlib
import json
import os
import re
import subprocess
import sys
import tarfile
from pathlib import Path

NAME, VERSION = "zebra-test", "5.0.0"
SHA256 = "ae725b2cb703a39a2ba1ba931c48f9dbafe02da03186741f13f0683d700a6b99"
BLOCK = re.compile(r".*/block-(main|test)-(\d-\d{3}-\d{3})(?:-bad)?\.(txt|bin)")


def cached(home: Path) -> Path | None:
    """The crate in cargo's cache."""
    paths = home.glob(f"registry/cache/*/{NAME}-{VERSION}.crate")
    return next((p for p in paths if hashlib.sha256(p.read_bytes()).hexdigest() == SHA256), None)


def download() -> Path:
    """Has cargo fetch the crate into its cache, unless it is there."""
    home = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo"))
    if path := cached(home):
        return path
    command = [os.environ.get("CARGO", "cargo"), "info", "--quiet", f"{NAME}@{VERSION}"]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    return cached(home) or sys.exit(f"{home} has no {NAME} {VERSION} with the SHA-256 {SHA256}")


def main() -> None:
    """Runs the program."""
    blocks = {}
    with tarfile.open(download()) as crate:
        for member in crate:
            if (match := BLOCK.fullmatch(member.name)) and (file := crate.extractfile(member)):
                network, height, form = match.groups()
                blocks[member.name] = {
                    "network": network,
                    "height": int(height.replace("-", "")),
                    "file": Path(member.name).name,
                    "hex": file.read().hex() if form == "bin" else file.read().decode().strip(),
                }
    Path("data").mkdir(exist_ok=True)
    lines = [json.dumps(block) + "\n" for _, block in sorted(blocks.items())]
    Path("data/blocks.jsonl").write_text("".join(lines))
    print(f"{len(lines)} blocks")


main()
