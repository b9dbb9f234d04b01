"""Runs the models of the catalog, through `polity model run`."""

from __future__ import annotations

import json
import os
import shutil
import tempfile
import warnings
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, overload

from ._errors import PolityError, TaskError, UsageError, VerificationError
from ._job import verify_witnessed
from ._node import command, failure

_Path = str | os.PathLike[str]
# By the exit code of the command. All others say that a task failed.
_ERRORS = {121: PolityError, 122: PolityError, 123: VerificationError, 125: UsageError}


def model(
    name: str,
    *,
    verify: str | None = None,
    owners: str | Iterable[str] = (),
    private: bool = False,
    witness: bool = False,
) -> Model:
    """The model that `polity model add` has named, such as "minilm" or "smol@^1".

    `verify` is "single" or a quorum such as "2of3". The nodes that run the model see its inputs.
    With `private`, only your nodes and those of `owners` get inputs and answers.
    With `witness`, the owners of most validators repeat every call, which then needs `output`.
    """
    described = _ask("describe", "--", name)
    reference = "@".join(filter(None, [described["name"], described["version"]]))
    named = (owners,) if isinstance(owners, str) else tuple(owners)
    return Model(reference, described["manifest"]["purpose"], verify, named, private, witness)


@dataclass(frozen=True)
class Model:
    """One version of a model. Each call is one job, whose receipt is verified before it returns.

    A single text gives a single answer, and a list gives a list. `output` names a directory that
    keeps the answers and the receipt.
    """

    name: str
    purpose: str
    verify: str | None = None
    owners: tuple[str, ...] = ()
    private: bool = False
    witness: bool = False

    @overload
    def embed(  # type: ignore[overload-overlap]
        self,
        texts: str,
        *,
        prefix: str | None = None,
        verbatim: bool = False,
        output: _Path | None = None,
    ) -> list[float]: ...
    @overload
    def embed(
        self,
        texts: Iterable[str],
        *,
        prefix: str | None = None,
        verbatim: bool = False,
        output: _Path | None = None,
    ) -> list[list[float]]: ...
    def embed(
        self,
        texts: Iterable[str],
        *,
        prefix: str | None = None,
        verbatim: bool = False,
        output: _Path | None = None,
    ) -> Any:
        """The embedding of each text, after `prefix` or else the model's own prefix.

        With `verbatim`, texts keep their outer spaces and CRLF, and may be blank.
        """
        self._require("text-embedding")
        options = [] if prefix is None else [f"--prefix={prefix}"]
        if verbatim:
            options.append("--verbatim")
        return self._run(texts, "embedding", output, options)

    def classify(self, inputs: _Path | Iterable[_Path], *, output: _Path | None = None) -> Any:
        """For each text, or path of an image, a list of `{"label", "score"}`, best first."""
        self._require("text-classification", "image-classification")
        return self._run(inputs, "labels", output)

    def generate(
        self,
        prompts: Iterable[str],
        *,
        system: str | None = None,
        think: bool = False,
        max_tokens: int | None = None,
        temperature: float = 0,
        top_p: float = 1,
        top_k: int = 0,
        stop: Iterable[str] = (),
        seed: str | int = "",
        output: _Path | None = None,
    ) -> Any:
        """The text that answers each prompt. Equal prompts, options and seeds give equal texts.

        `think` lets a reasoning model think first; the files in `output` have its reasoning.
        `max_tokens` defaults to 256, or to 2048 with `think`.
        """
        self._require("text-generation")
        options = [
            f"--temperature={temperature}",
            f"--top-k={top_k}",
            f"--top-p={top_p}",
            f"--seed={seed}",
        ]
        options += [f"--stop={text}" for text in ([stop] if isinstance(stop, str) else stop)]
        if max_tokens is not None:
            options.append(f"--max-tokens={max_tokens}")
        if think:
            options.append("--think")
        return self._run(prompts, "text", output, options, system)

    def _require(self, *purposes: str) -> None:
        if self.purpose not in purposes:
            raise UsageError(
                f"{self.name} is a model for {self.purpose}", "see others with: polity model list"
            )

    def _run(
        self,
        inputs: _Path | Iterable[_Path],
        field: str,
        output: _Path | None,
        options: Sequence[str] = (),
        system: str | None = None,
    ) -> Any:
        if self.witness and output is None:
            raise UsageError("witnesses need a directory for their receipts", "add output='out'")
        items = [inputs] if isinstance(inputs, str | os.PathLike) else list(inputs)
        if not items:
            return []
        # Texts travel in files, because other users can read the arguments of a process.
        with tempfile.TemporaryDirectory(prefix="polity-") as temporary:
            directory = Path(temporary)
            paths = [directory / f"input-{index}" for index in range(len(items))]
            for item, path in zip(items, paths, strict=True):
                self._write(item, path)
            (directory / "list").write_bytes(b"\n".join(map(os.fsencode, paths)))
            results = directory / "out" if output is None else os.fspath(output)
            args = [*options, f"--each=@{directory / 'list'}", f"--output={results}"]
            if system is not None:
                self._write(system, directory / "system")
                args.append(f"--system-file={directory / 'system'}")
            if self.verify is not None:
                args.append(f"--verify={self.verify}")
            args += [f"--owner={owner}" for owner in self.owners]
            if self.private:
                args.append("--private")
            if self.witness:
                args.append("--witness")
            answers = {row["input"]: row for row in _ask("run", *args, "--", self.name)["answers"]}
        if self.witness:
            verify_witnessed(results)
        if cut := sum(row.get("truncated", False) for row in answers.values()):
            message = f"{self.name} read only the beginning of {cut} of {len(items)} texts"
            warnings.warn(message, stacklevel=3)
        values = [answers[path.name][field] for path in paths]
        return values[0] if isinstance(inputs, str | os.PathLike) else values

    def _write(self, item: _Path, path: Path) -> None:
        if self.purpose == "image-classification" or isinstance(item, os.PathLike):
            shutil.copyfile(item, path)
        elif isinstance(item, str):
            path.write_bytes(item.encode(errors="surrogatepass"))
        else:
            raise UsageError(
                f"{path.name} is {type(item).__name__}, not str", "remove or convert it"
            )


def _ask(verb: str, *args: str) -> Any:
    done = command("model", verb, "--json", *args)
    if done.returncode == 0:
        if "too large to be disputed" in done.stderr:
            warnings.warn("the job was too large to be disputed; lower max_tokens", stacklevel=4)
        return json.loads(done.stdout)
    error = _ERRORS.get(done.returncode, TaskError)
    last_line = failure(done).splitlines()[-1]
    if last_line.startswith('{"error":'):
        cause = json.loads(last_line)["error"]
        raise error(cause["message"], cause["next"])
    rows = json.loads(done.stdout or "{}").get("answers", [])
    if rows and done.returncode in (120, 124):
        error = PolityError  # The tasks succeeded, but too few witnesses answered.
    causes = [f"{row['input']}: {row['error']}" for row in rows if row["file"] and "error" in row]
    raise error("\n".join(causes[:10]) or failure(done))
