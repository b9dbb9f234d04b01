"""Users and projects for Linux tasks. All share one installed environment, and need no network."""

import contextlib
import os
import shutil
from pathlib import Path

import pytest
from linux_user import User

HERE = Path(__file__).parent


def pytest_itemcollected(item):
    item.add_marker(pytest.mark.linux)


@pytest.fixture(scope="session")
def environments():
    if not {"POLITY", "POLITY_ENVIRONMENTS"} <= os.environ.keys():
        pytest.fail("set POLITY and POLITY_ENVIRONMENTS, or run: cargo xtask test linux/")
    return Path(os.environ["POLITY_ENVIRONMENTS"])


@pytest.fixture(scope="session")
def user(tmp_path_factory, environments):
    with contextlib.closing(User(tmp_path_factory.mktemp("home"), environments)) as shared:
        yield shared


@pytest.fixture
def new_user(tmp_path_factory, environments):
    """Creates users with empty homes, by default with the installed environment."""
    installed = environments
    with contextlib.ExitStack() as stack:

        def create(environments: Path | None = None) -> User:
            created = User(tmp_path_factory.mktemp("home"), environments or installed)
            return stack.enter_context(contextlib.closing(created))

        yield create


@pytest.fixture
def project(tmp_path):
    directory = tmp_path / "project"
    directory.mkdir()
    shutil.copy(HERE / "environment/polity.lock", directory)
    return directory
