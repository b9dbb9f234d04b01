"""Orders a job: a program or script, once, or once for each file and combination of parameters."""

from __future__ import annotations

import datetime
import itertools
import uuid
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from . import _files, _limits, _linux, _notebook, _packages, _places, _samples, _script
from ._advice import Origin
from ._buckets import StoredFile
from ._earlier import InputPolicy
from ._errors import NodeError, UsageError
from ._files import FilePath, Inputs
from ._job import Job
from ._node import Node, data_directory
from ._order import (
    PYTHON,
    Amount,
    check_witnesses,
    execution_fields,
    present,
    task_names,
    warn_if_nobody_can_run,
    with_owners,
)
from ._packages import Requirements
from ._quantities import Count, Seconds, Size, count, size_bytes

# Where a script finds the packages that travel with it, as with `polity run --requirements`.
_PACKAGES_DIR = "packages"
# An index past the last task of any job.
_NO_TASKS = 2**32 - 1


def run(
    program: FilePath,
    *,
    each: Inputs | None = None,
    samples: FilePath | None = None,
    inputs: Inputs | None = None,
    skip_failed: bool = False,
    allow_unverified: bool = False,
    args: Sequence[object] | None = None,
    params: Mapping[str, object] | None = None,
    env: Mapping[str, object] | None = None,
    requirements: Requirements | None = None,
    linux: bool = False,
    as_of: str | datetime.date | None = None,
    logs: FilePath | Iterable[FilePath] = (),
    cpus: int | None = None,
    verify: str | None = None,
    memory: Size | None = None,
    output_limit: Size | None = None,
    time: Seconds | None = None,
    fuel: Count | None = None,
    wall: Seconds | None = None,
    timeout: Seconds | None = None,
    segments: int | None = None,
    state_limit: Size | None = None,
    seed: str | int | None = None,
    placement: str | None = None,
    priority: str | None = None,
    needs: Mapping[str, Any] | None = None,
    owners: str | Iterable[str] = (),
    private: bool = False,
    min_trust: int | None = None,
    measured_boot: bool = False,
    price: Amount | None = None,
    budget: Amount | None = None,
    after: Job | str | Iterable[Job | str] | None = None,
    output: FilePath | None = None,
    witness: bool = False,
    progress: bool = True,
    network: str | None = None,
) -> Job:
    """Runs a script, a notebook or a program on the machines of your network.

    Returns at once. The job's tasks are one for each file of `each` and each combination of
    `params`. A task finds its files in its working directory, and the files that it writes there
    are its results.

    program: a file that ends with .py, .ipynb or .wasm. Modules beside a script or notebook that
        it imports travel with it. A notebook's code cells run. Files that end with .R, .Rmd,
        .qmd or .sh run as Linux tasks.
    each: files or directories, or patterns such as 'data/*.csv', 'samples/*/' or
        's3://BUCKET/raw/*.csv'. A job gives the results of each of its tasks.
    samples: a sample sheet, instead of `each`. A row's task gets the files that the row names, and
        the columns as parameters.
    inputs: files and directories that every task has. A script finds them under these paths, if
        they are relative. A job gives its results: under its `output`, or else in `results/`.
        The call then waits for that job.
    skip_failed: leaves out the failed tasks of an earlier job, which otherwise stop this one.
    allow_unverified: takes earlier results even if they are changed, incomplete or failed.
    args: arguments of the program; '{}' stands for the name of the task's file, and '{x}' for its
        parameter x. Default: the name of the file.
    params: values by name, such as {'x': range(10)}. A task has one value of each, in its
        environment. A notebook gets them after its cell with the tag `parameters`.
    env: additional environment variables.
    requirements: packages that a script imports: a file as pip reads it, or a list such as
        ['tomlkit>=0.13']. Your pip fetches those that the interpreter lacks and that are pure
        Python. A list from `pip freeze` works, too.
    linux: runs a script, a notebook or a command at native speed, with the packages of
        polity.lock. The first call writes that file, and waits for the downloads. The tasks run on
        your own machines; with `verify` or `owners`, on those of owners who lend to you.
    as_of: for Linux tasks, locks the packages that existed on this day, such as '2021-03-01'.
    logs: files or directories that Linux tasks write and that need not repeat.
    cpus: the cores reserved for each task. A Linux task sees that many, or one by default.
    verify: how many replicas must agree, such as '2of3', or 'single'.
    time: how long each task may run, such as '3h'. It sets fuel, wall and timeout to match. A job
        that only your own machines can run has no limits, unless you set them.
    memory, output_limit: bytes, or a string such as '2G'.
    fuel: units of work of one task, such as '5T'.
    wall, timeout: how long one task, and the whole job, may take: seconds, or a string like '10m'.
    segments: turns on checkpoints, as with `polity_checkpoint`. A task that exits with 85 runs
        again with the files that it wrote, in at most this many segments. Limits are per segment.
    state_limit: the size of all states together at which the job stops. Default: '64G'.
    min_trust: use only nodes that you trust this much, from 0 to 3; see `polity trust list`.
    measured_boot: use only nodes whose TPM proves boot values that you pinned.
    price: what you pay other owners for a billion units of fuel.
    budget: the cost at which the job stops; the remaining tasks fail. It needs a price.
    owners: names or keys of the owners whose nodes run the tasks.
    private: keeps program, data, names and results among your nodes and those of `owners`. These
        compare their results, and nobody else audits them.
    after: jobs, or their ids, that must succeed first.
    output: a directory for all results and the receipt, once the job is finished.
    witness: ends the job with `job.witness()`, at the same price. It needs `output`.
    network: a name of `polity network list`, to run there as a guest. Default: $POLITY_NETWORK.
    """
    path = Path(program).expanduser()
    _check_kinds(args, params=params, env=env)
    if cpus is not None:
        needs = {**(needs or {}), "cpus": cpus}
    linux = linux or path.suffix in _linux.ENDINGS
    if linux:
        _linux.refuse(
            private=private,
            witness=witness,
            segments=segments is not None,
            state_limit=state_limit is not None,
            fuel=fuel is not None,
            gpus=bool((needs or {}).get("gpus")),
            price=price is not None,
            budget=budget is not None,
            network=network is not None,
        )
        env = {**(env or {}), **_linux.variables((needs or {}).get("cpus", 1), logs)}
    elif as_of or logs:
        raise UsageError("as_of= and logs= need Linux tasks", "add linux=True")
    if witness and output is None:
        raise UsageError("witnesses need a directory for their receipts", "add output='out'")
    if witness and budget is not None:
        raise UsageError("witnesses need their own budget", "call job.witness(price=…, budget=…)")
    if output is not None:
        _files.check_free(Path(output))
    node = Node(network=network)
    if private and (node.network or node.is_foreign()):
        raise UsageError("a guest cannot run private jobs", "use a node of your own")
    if owners:
        needs = with_owners(node, needs, owners)
    if witness:
        check_witnesses(node, needs or {}, private=private)
    upload = str(uuid.uuid4()) if private else None
    if upload:
        node.upload_path = f"/v1/uploads/{upload}"
    given = _files.listed("inputs", [] if inputs is None else inputs)
    policy = InputPolicy(skip_failed, allow_unverified)
    shared = _files.shared(given, policy)
    files = _files.of_each(each, policy) if each is not None else {}
    own_files = _files.of_tasks(files, policy)
    columns: dict[str, dict[str, str]] = {}
    if samples is not None:
        if each is not None:
            raise UsageError("samples= and each= both list the tasks", "use one of them")
        own_files, columns = _samples.read(samples, policy, show_notes=progress)
    all_own = {name: file for own in own_files.values() for name, file in own.items()}
    if each is not None and not files:
        raise UsageError("each names no files", "leave it out to run the program once")
    if private and any(isinstance(it, StoredFile) for it in [*shared.values(), *files.values()]):
        raise UsageError("objects of buckets stay public", "give a private job local files")
    is_script = path.suffix in (".py", ".ipynb", *_linux.ENDINGS)
    has_program_file = not is_script and not linux
    interpreter = PYTHON
    command = [path.name] if is_script else []
    of_notebook = None
    listed: dict[str, str | None] = {}
    if not has_program_file:
        listed |= _places.given_paths(given, shared)
        if "{" in path.name:
            raise UsageError(f"{path}: a script's name must not contain braces", "rename the file")
        if linux:
            interpreter, command, modules = _linux.prepare(
                path, as_of, requirements, progress=progress
            )
            # The input R/plots.R has the name plots.R, and is at its path already.
            placed = {place for name, place in listed.items() if place != name}
            modules = {name: file for name, file in modules.items() if name not in placed}
        elif path.suffix == ".ipynb":
            of_notebook, modules = _notebook.script(path, has_parameters=bool(params))
            modules[path.name] = path
        else:
            modules = _script.files(path)
        if not linux:
            modules = _script.without_secrets(modules, shared)
        if _script.CHECKPOINT_MODULE.name not in shared:
            modules = _script.with_checkpoint_module(modules)
        local = {name: file for name, file in shared.items() if file.exists()}
        others = [n for n in modules if n not in local or not local[n].samefile(modules[n])]
        _refuse_same(others, shared)
        _refuse_same(modules, files)
        shared = {**shared, **modules}
    elif requirements is not None:
        raise UsageError("requirements need a Python script", f"{path} is not one")
    else:
        _check_program(path)
    _refuse_same(shared, [*files, *all_own])

    arguments = [str(argument) for argument in args or ()]
    if args is None and files and is_script:
        arguments = ["-P", "each:{}"] if path.suffix == ".qmd" else ["{}"]
    names_file = any("{}" in argument or "{each}" in argument for argument in arguments)
    drops_file_name = is_script and bool(files) and not names_file
    # The name of a task also contains its parameters.
    if own_files:
        arguments = [argument.replace("{}", "{each}") for argument in arguments]
    arguments = [*command, *arguments]

    cases = _cases(params or {})
    variables = {name: str(value) for name, value in (env or {}).items()}
    of_rows = ["each", *next(iter(columns.values()), ())] if own_files else []
    taken = [name for name, uses in Counter([*of_rows, *cases[0], *variables]).items() if uses > 1]
    if taken:
        raise UsageError(f"{taken[0]} has two values", "give this parameter another name")

    if requirements is not None and not linux:
        wheels = {f"{_PACKAGES_DIR}/{wheel.name}": wheel for wheel in _packages.fetch(requirements)}
        _refuse_same(wheels, shared)
        shared |= wheels
        listed |= dict.fromkeys(wheels)
        module_path = [variables.get("PYTHONPATH", ""), *(f"/in/{name}" for name in wheels)]
        variables |= present({"PYTHONPATH": ":".join(filter(None, module_path)) or None})

    places = _places.of({name: listed.get(name, name) for name in [*shared, *all_own]})
    # Older nodes refuse an order with places.
    if places and "script_engine" not in node.request("GET", "/v1/status"):
        places = {}

    order = execution_fields(
        program=interpreter,
        verify=verify,
        memory=memory,
        output_limit=output_limit,
        time=time,
        fuel=fuel,
        wall=wall,
        timeout=timeout,
        seed=seed,
        placement=placement,
        priority=priority,
        needs=needs,
        min_trust=min_trust,
        measured_boot=measured_boot,
        price=price,
        budget=budget,
    )
    if linux:
        order["kind"] = "linux"
    _limits.check(node, order, shared.values(), own_files)
    tasks: list[dict[str, Any]] = []
    parts = []
    for file, case in itertools.product(own_files or [None], cases):
        own = own_files[file] if file else {}
        each_name = {"each": file} if file else {}
        tasks.append(
            {
                "inputs": own,
                "parameters": {**each_name, **columns.get(file or "", {}), **case},
            }
        )
        parts.append([*each_name.values(), *(f"{name}={value}" for name, value in case.items())])
    names = task_names(parts)
    _limits.check_count(tasks, names)
    # Rows of a sheet can have different files under one name.
    own_paths = [file for own in own_files.values() for file in own.values()]
    paths = [*shared.values(), *own_paths, *([path] if has_program_file else [])]
    uploads = _files.store(node, [file for file in paths if of_notebook is None or file != path])
    if of_notebook is not None:
        uploads[path] = node.store(of_notebook)
    for task in tasks:
        task["inputs"] = {name: uploads[file] for name, file in task["inputs"].items()}
    earlier = [after] if isinstance(after, Job | str) else [*(after or ())]
    order |= present(
        {
            "program": uploads[path] if has_program_file else None,
            "kind": "private" if private else None,
            "upload": upload,
            "segments": None if segments is None else count("segments", segments),
            "state_limit_bytes": None if state_limit is None else size_bytes(state_limit),
            "arguments": arguments,
            "inputs": {name: uploads[file] for name, file in shared.items()},
            "input_places": places or None,
            "environment": variables,
            "tasks": [{"name": name, **task} for name, task in zip(names, tasks, strict=True)],
            "after": [job if isinstance(job, str) else job.id for job in earlier] or None,
            # After a lost answer the request is repeated, and the node starts one job only.
            "idempotency_key": str(uuid.uuid4()),
        }
    )
    ordered = node.request("POST", "/v1/jobs", order)
    if private:
        node.files_path = f"/v1/jobs/{ordered['job']}/files"
    if "needs" in order:
        warn_if_nobody_can_run(node, ordered["job"])
    directory = None if output is None else Path(output)
    # `{}` is the name of the task, which contains all parameters.
    passed = " ".join(arguments)
    unpassed = [name for name in cases[0] if "{}" not in passed and f"{{{name}}}" not in passed]
    origin = Origin(path.parent, requirements is not None, drops_file_name, tuple(unpassed), linux)
    return Job(
        node,
        ordered["job"],
        names,
        label=path.name,
        output=directory,
        progress=progress,
        origin=origin,
        witness={"price": price, "timeout": timeout} if witness else None,
    )


def job(id: str | None = None, *, progress: bool = True, network: str | None = None) -> Job:  # noqa: A002
    """A job that was ordered before, by its id or the end of its id; without one, the latest."""
    node = Node(network=network)
    jobs = [summary["job"] for summary in node.request("GET", "/v1/jobs")]
    witness_jobs = data_directory(node.network) / "witness-jobs"
    if id is None and witness_jobs.is_file():
        skipped = set(witness_jobs.read_text().split())
        jobs = [job for job in jobs if job not in skipped]
    found = jobs[:1] if id is None else [job for job in jobs if job == id or job.endswith(id)]
    if len(found) != 1:
        how_many = "no job" if not found else f"{len(found)} jobs"
        text = "" if id is None else f" with the id {id}"
        raise NodeError("not_found", f"the node has {how_many}{text}", "see: polity job list")
    order = node.request("GET", f"/v1/jobs/{found[0]}?from={_NO_TASKS}")["order"]
    if order["payload"].get("kind") == "private":
        node.files_path = f"/v1/jobs/{found[0]}/files"
    origin = Origin(is_linux=order["payload"].get("kind") == "linux")
    return Job(node, found[0], progress=progress, origin=origin)


def _check_kinds(args: object, **mappings: object) -> None:
    """Refuses arguments that Python would misinterpret, or reject only later."""
    if isinstance(args, str):
        raise UsageError(f"args={args!r} is not a list", f"write args=[{args!r}]")
    for name, given in mappings.items():
        if given is not None and not isinstance(given, Mapping):
            raise UsageError(f"{name}={given!r} is not a mapping", f"write {name}={{'x': 1}}")


def _check_program(path: Path) -> None:
    """Checks that a file is a WebAssembly program."""
    if not path.exists():
        raise UsageError(f"{path}: there is no such file", f"the working directory is {Path.cwd()}")
    if path.is_dir():
        raise UsageError(f"{path} is a directory", "name the script or program in it")
    with path.open("rb") as file:
        if file.read(4) == b"\0asm":
            return
    advice = {
        ".js": f"for JavaScript, run: polity run {path}",
    }
    raise UsageError(
        f"{path} is neither a Python script nor a WebAssembly program",
        advice.get(
            path.suffix, "the name of a script ends with .py, that of a notebook with .ipynb"
        ),
    )


def _refuse_same(one: Iterable[str], other: Iterable[str]) -> None:
    both = sorted({*one} & {*other})
    if both:
        message = f"two different files of a task have the name {both[0]}"
        raise UsageError(message, "rename one of them: all are in one directory when it runs")


def _cases(params: Mapping[str, object]) -> list[dict[str, str]]:
    """All combinations of the parameters' values."""
    values = []
    for name, given in params.items():
        if not (name.isascii() and name.isidentifier()):
            raise UsageError(f"{name!r} is not a valid parameter name", "use letters, digits and _")
        if isinstance(given, Iterable) and not isinstance(given, str | bytes):
            texts = [str(value) for value in given]
        else:
            texts = [str(given)]
        if not texts:
            raise UsageError(f"the parameter {name} has no values")
        values.append(texts)
    return [dict(zip(params, case, strict=True)) for case in itertools.product(*values)]
