"""What a publication must tell its author about a Linux step."""

import re


def test_the_author_is_warned_before_credentials_are_published(user, project):
    (project / "a.sh").write_text("echo 1 > one.txt")
    (project / ".Renviron").write_text("TOKEN=invented")
    user.polity("run", "a.sh", "--input=.Renviron", "-o", "out", cwd=project)
    done = user.polity("publish", "out", "-o", "paper", "--dry-run", cwd=project)
    assert ".Renviron may hold passwords" in " ".join((done.stdout + done.stderr).split())


def test_the_suggested_rerun_works_in_another_home(user, new_user, project):
    (project / "a.sh").write_text("echo 2 > two.txt")
    user.polity("run", "a.sh", "-o", "out", cwd=project)
    publish = ["publish", "out", "-o", "paper"]
    listed = user.polity(*publish, "--with-packages", "--dry-run", cwd=project)
    assert (listed.stdout + listed.stderr).count(".polity/packages/") == 1
    advice = user.polity(*publish, "--yes", cwd=project).stderr
    [hint] = re.findall("polity (verify paper .*)", advice)
    assert "REPEATED" in new_user().polity(*hint.split(), cwd=project).stdout
