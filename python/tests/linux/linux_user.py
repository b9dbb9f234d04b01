"""A user with a home of their own, who runs the program `polity`."""

import os
import subprocess
from pathlib import Path

from networks import stop_background_node


class User:
    def __init__(self, home: Path, environments: Path):
        self.home = home
        personal = ("XDG_", "POLITY_DATA", "POLITY_NETWORK")
        self.env = {
            name: text for name, text in os.environ.items() if not name.startswith(personal)
        }
        self.env |= {"HOME": str(home), "POLITY_ENVIRONMENTS": str(environments)}

    def polity(self, *args, cwd: Path, code: int | None = 0, env: dict | None = None):
        """Checks the exit code, unless `code` is None."""
        done = subprocess.run(
            [self.env["POLITY"], *map(str, args)],
            cwd=cwd,
            env=self.env | (env or {}),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=1200,
        )
        assert code in (None, done.returncode), f"{done.returncode}\n{done.stdout}{done.stderr}"
        return done

    def close(self):
        if (data := self.home / ".local/share/polity-embedded").exists():
            stop_background_node(self.env["POLITY"], data, self.env)
