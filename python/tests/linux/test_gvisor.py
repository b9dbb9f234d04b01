"""Linux tasks give the same bytes under gVisor as on the machine's own kernel."""

import contextlib

import pytest
import test_file_times
import test_repeats
from linux_user import User
from test_cluster import keep_only_shell

run = test_repeats.run
test_a_program_gives_the_committed_bytes = test_repeats.test_a_program_gives_the_committed_bytes

# gVisor's files come from this kind of file system.
IS_GVISOR = "[ $(stat -f -c %T /out) = v9fs ]"
DESCRIBE = """
    echo $$ $PPID $UID $HOSTNAME $PWD $SRANDOM $(date +%s.%N) $(nproc) $(umask) $(ulimit -sn)
    cat /proc/version /proc/cpuinfo /sys/devices/system/cpu/online
    sleep 0.25 && python -c 'import time; time.sleep(0.5); print(time.time())'
    stat -c '%n %U %a %.9Y' / /etc/passwd /bin /in/* /opt/env/bin /out /tmp ~
    echo written > file && stat -c '%n %U %a %.9Y' file
    env | sed '/^GLIBC_TUNABLES=/s/,$//'
"""


def use_gvisor(user: User):
    data = user.home / ".local/share/polity-embedded"
    data.mkdir(parents=True)
    (data / "config.toml").write_text("[boxes]\nisolation = 'runsc'\n")


@pytest.fixture(scope="module")
def user(tmp_path_factory, environments):
    with contextlib.closing(User(tmp_path_factory.mktemp("home"), environments)) as shared:
        use_gvisor(shared)
        yield shared


def test_a_task_sees_the_same_box(user, new_user, project):
    (project / "describe.sh").write_text(f"{IS_GVISOR}; echo $?; {DESCRIBE}")
    command = ["run", "describe.sh", "--linux", "--cpus=2"]
    walled, plain = (each.polity(*command, cwd=project).stdout for each in (user, new_user()))
    assert (walled[0], plain[0]) == ("0", "1")
    assert walled[1:] == plain[1:]


def test_copies_and_an_overlay_behave_like_a_plain_directory(user, project):
    test = test_file_times.test_copies_and_an_overlay_behave_like_a_plain_directory
    test(user, project, "move.py", test_file_times.MOVE)


def test_a_recorded_step_repeats_its_trial_which_ran_without_gvisor(user, project):
    (project / "code").mkdir()
    (project / "data.txt").write_text("b\na\n")
    command = ["--stdout", "../results/sorted.txt", "--", "sort", "../data.txt"]
    user.polity("record", *command, cwd=project / "code")
    assert (project / "results/sorted.txt").read_text() == "a\nb\n"


def test_an_environment_is_built_under_gvisor(user, new_user, project, environments, tmp_path):
    keep_only_shell(project / "polity.lock", environments, user)
    (tmp_path / "empty").mkdir()
    (tmp_path / "empty/archives").symlink_to(environments / "archives")
    builder = new_user(tmp_path / "empty")
    use_gvisor(builder)
    (project / "a.sh").write_text(IS_GVISOR)
    builder.polity("run", "a.sh", cwd=project)
    assert any((tmp_path / "empty/built").iterdir())
