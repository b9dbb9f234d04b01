"""Runs `polity demo --private`, and checks what it observed on its nodes."""

import json
import os
import subprocess


def test_hospitals_see_shares_and_only_the_researcher_sees_totals(tmp_path):
    command = [os.environ["POLITY"], "demo", "--private", "--json"]
    environment = os.environ | {"TMPDIR": str(tmp_path)}
    done = subprocess.run(command, capture_output=True, text=True, env=environment)
    assert done.returncode == 0, done.stderr
    researcher, *hospitals = json.loads(done.stdout)
    assert (researcher["other_names"], researcher["shares"]) == (0, {})
    assert len(researcher["totals_from"]) >= 2
    assert [hospital["own_names"] for hospital in hospitals] == [1900, 2600, 1200, 3100, 1500]
    assert not any(hospital["other_names"] or hospital["totals_from"] for hospital in hospitals)
    assert sum(len(hospital["shares"]) == 4 for hospital in hospitals) >= 2
    assert not any(tmp_path.iterdir())
