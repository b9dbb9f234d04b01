"""Verifies a publication without Polity, and prints the verdict."""

import argparse
import sys
from pathlib import Path

from .publication import verify
from .verdict import RefusalError, Verdict

MEANINGS = {
    Verdict.WITNESSED: "the owners of most validators computed every task behind the results",
    Verdict.AGREED: "somebody other than the author computed every task behind the results",
    Verdict.AUTHOR_ONLY: "some result rests on the author's word",
}


def main() -> int:
    """Returns the exit code."""
    parser = argparse.ArgumentParser(prog="second_verifier", description=__doc__)
    parser.add_argument("zip", type=Path, help="the file that `polity publish` wrote")
    parser.add_argument(
        "--genesis",
        required=True,
        metavar="HASH",
        help="the network's hash, from somebody other than the author",
    )
    arguments = parser.parse_args()
    try:
        verdict = verify(arguments.zip, arguments.genesis)
    except RefusalError as refusal:
        print(f"{refusal.answer}: {refusal}")
        return refusal.exit_code
    print(f"{verdict.name.lower()}: {MEANINGS[verdict]}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
