"""What a publication must tell its author about the files of a Linux step."""


def test_the_author_is_warned_before_credentials_are_published(user, project):
    (project / "a.sh").write_text("echo 1 > one.txt")
    (project / ".Renviron").write_text("TOKEN=invented")
    user.polity("run", "a.sh", "--input=.Renviron", "-o", "out", cwd=project)
    done = user.polity("publish", "out", "-o", "paper", "--dry-run", cwd=project)
    assert ".Renviron may hold passwords" in " ".join((done.stdout + done.stderr).split())
