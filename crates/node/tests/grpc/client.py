"""Uses a node through grpcio, with the stubs that grpcio-tools has generated.

Its directory has `copy.wasm` and `owner.pem`. It writes a job's results and receipt to `out`, and
prints the id of a standing order that it leaves open. Addresses and tokens are in the environment.
"""

import os
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import grpc
import polity_pb2 as pb
import polity_pb2_grpc as rpc

Metadata = list[tuple[str, str]]
MIB = 1 << 20


def token(name: str) -> Metadata:
    """The metadata with the token in this variable."""
    return [("authorization", f"Bearer {os.environ[name]}")]


OWNER, READER, GUEST = token("OWNER"), token("READER"), token("GUEST")


def failure(call: Callable[[], object]) -> str:
    """The status of a call that must fail, and its stable code if the node gave one."""
    try:
        call()
    except grpc.RpcError as error:
        code = dict(error.trailing_metadata() or ()).get("polity-code", "")
        return f"{error.code().name} {code}".strip()
    raise AssertionError("the call succeeded")


def expect(expected: str, call: Callable[[], object]) -> None:
    """Checks the failure of a call."""
    got = failure(call)
    assert got == expected, got


def joined(chunks: Iterator[Any]) -> bytes:
    """The data of a stream of chunks."""
    return b"".join(chunk.data for chunk in chunks)


def run_job(channel: Any) -> tuple[str, str]:
    """Runs a job to its receipt, and returns the job and its program."""
    files, jobs = rpc.FilesStub(channel), rpc.JobsStub(channel)
    wasm = pb.UploadRequest(data=Path("copy.wasm").read_bytes())
    program = files.PutFile(wasm, metadata=OWNER).cid
    text = files.PutFile(pb.UploadRequest(data=b"text"), metadata=OWNER).cid
    tasks = [pb.TaskOrder(inputs={"a.txt": text})]
    order = pb.OrderJobRequest(program=program, arguments=["{}"], tasks=tasks, idempotency_key="k")
    job = jobs.OrderJob(order, metadata=OWNER).job
    again = jobs.OrderJob(order, metadata=OWNER)
    assert (again.job, again.repeated) == (job, True)

    events = jobs.WatchJob(pb.WatchJobRequest(job=job), metadata=OWNER)
    kinds = [event.WhichOneof("event") for event in events]
    assert (kinds[0], kinds[-1]) == ("admitted", "finished"), kinds
    state = jobs.GetJob(pb.GetJobRequest(job=job), metadata=OWNER)
    assert (state.summary.state, state.program) == (pb.JOB_STATE_FINISHED, program), state
    (result,) = jobs.ListResults(pb.ListResultsRequest(job=job), metadata=OWNER).results
    assert result.outcome.end.succeeded, result

    Path("out/.polity/stdout").mkdir(parents=True)
    cids = {output.path: output.cid for output in result.outcome.outputs}
    cids[f".polity/stdout/{result.name}"] = result.outcome.stdout_cid
    for path, cid in cids.items():
        Path("out", path).write_bytes(files.GetFile(pb.FileRequest(cid=cid), metadata=OWNER).data)
    receipt = jobs.GetReceipt(pb.GetReceiptRequest(job=job), metadata=OWNER)
    Path("out/receipt.polity").write_bytes(joined(receipt))
    return job, program


def use_files_and_names(channel: Any) -> None:
    """Moves a file that is larger than a message may be for this client, and names it."""
    files, names = rpc.FilesStub(channel), rpc.NamesStub(channel)
    data = os.urandom(5 * MIB)
    pieces = (pb.UploadRequest(data=data[at : at + MIB]) for at in range(0, len(data), MIB))
    cid = files.UploadFile(pieces, metadata=OWNER).cid
    whole = pb.FileRequest(cid=cid)
    assert joined(files.DownloadFile(whole, metadata=READER)) == data
    part = pb.FileRequest(cid=cid, offset=MIB - 2, length=4)
    assert files.GetFile(part, metadata=READER).data == data[MIB - 2 : MIB + 2]
    expect("RESOURCE_EXHAUSTED too_large", lambda: files.GetFile(whole, metadata=OWNER))
    huge = pb.UploadRequest(data=bytes(17 * MIB))
    expect("RESOURCE_EXHAUSTED too_large", lambda: files.PutFile(huge, metadata=OWNER))

    name = pb.SetNameRequest(name="noise@1.0.0", cid=cid, tags=["raw"], only_if_absent=True)
    name.metadata.update({"rows": 7})
    names.SetName(name, metadata=OWNER)
    expect("ALREADY_EXISTS duplicate", lambda: names.SetName(name, metadata=OWNER))
    entry = names.GetName(pb.GetNameRequest(name="noise@^1"), metadata=READER).entry
    assert (entry.cid, entry.metadata["rows"]) == (cid, 7), entry
    found = names.SearchNames(pb.SearchNamesRequest(query="tag=raw"), metadata=READER)
    assert [entry.name for entry in found.entries] == ["noise"], found
    assert names.RemoveName(pb.RemoveNameRequest(name="noise@1.0.0"), metadata=OWNER).deleted


def use_keys(channel: Any) -> None:
    """Writes a key under conditions, and watches it."""
    keys = rpc.KeysStub(channel)
    keys.CreatePrefix(pb.Prefix(prefix="run/", consistency=pb.CONSISTENCY_CLUSTER), metadata=OWNER)
    first = pb.SetKeyRequest(key="run/a", value=b"\xff", if_version=0)
    version = keys.SetKey(first, metadata=OWNER).version
    expect("ABORTED stale_version", lambda: keys.SetKey(first, metadata=OWNER))
    expect("PERMISSION_DENIED unauthorized", lambda: keys.SetKey(first, metadata=READER))
    key = keys.GetKey(pb.GetKeyRequest(key="run/a"), metadata=READER)
    assert (key.value, key.version, key.guarantee) == (b"\xff", version, pb.GUARANTEE_LINEARIZABLE)

    watch = keys.WatchKeys(pb.WatchKeysRequest(key="run/"), metadata=OWNER)
    changed = (key for updates in watch for key in updates.keys)
    assert next(changed).value == b"\xff"
    lock = keys.AcquireLock(pb.AcquireLockRequest(key="run/n", lease_ms=600_000), metadata=OWNER)
    count = pb.KeyWrite(key="run/n", add=2, fence=lock.fence)
    keys.CommitKeys(pb.CommitKeysRequest(changes=[count]), metadata=OWNER)
    assert next(key.value for key in changed if key.version > 0) == b"2"
    keys.ReleaseLock(pb.ReleaseLockRequest(key="run/n", fence=lock.fence), metadata=OWNER)
    watch.cancel()


def check_rights(channel: Any, job: str, program: str) -> None:
    """Each token can do what it can do with the REST API, and no more."""
    jobs, files = rpc.JobsStub(channel), rpc.FilesStub(channel)
    everything, order = pb.ListJobsRequest(), pb.OrderJobRequest(program=program)
    expect("UNAUTHENTICATED unauthorized", lambda: jobs.ListJobs(everything))
    assert [it.job for it in jobs.ListJobs(everything, metadata=READER).jobs] == [job]
    expect("PERMISSION_DENIED unauthorized", lambda: jobs.OrderJob(order, metadata=READER))
    assert not jobs.ListJobs(everything, metadata=GUEST).jobs
    events = pb.WatchJobRequest(job=job)
    assert failure(lambda: list(jobs.WatchJob(events, metadata=GUEST))).startswith("NOT_FOUND")
    wasm = pb.FileRequest(cid=program)
    assert failure(lambda: files.GetFile(wasm, metadata=GUEST)).startswith("NOT_FOUND")


def check_streams(channel: Any, program: str) -> None:
    """Follows a standing order, which does not end by itself."""
    jobs = rpc.JobsStub(channel)
    order = pb.OrderJobRequest(program=program, kind=pb.JOB_KIND_STANDING)
    watch = pb.WatchJobRequest(job=jobs.OrderJob(order, metadata=OWNER).job)
    late = failure(lambda: list(jobs.WatchJob(watch, metadata=OWNER, timeout=0.2)))
    # The timers of the client and the node run out together.
    assert late.startswith("DEADLINE_EXCEEDED"), late

    holder = token("HOLDER")
    streams = [jobs.WatchJob(watch, metadata=holder) for _ in range(32)]
    assert all(next(stream).HasField("admitted") for stream in streams)
    expect("RESOURCE_EXHAUSTED busy", lambda: next(jobs.WatchJob(watch, metadata=holder)))
    for stream in streams:
        stream.cancel()


def main() -> None:
    """Runs the job with TLS, and the rest on loopback."""
    direct = [("grpc.enable_http_proxy", 0)]
    authority = grpc.ssl_channel_credentials(Path("owner.pem").read_bytes())
    with grpc.secure_channel(os.environ["TLS_NODE"], authority, direct) as channel:
        job, program = run_job(channel)
    with grpc.insecure_channel(os.environ["NODE"], direct) as channel:
        status = rpc.NodeStub(channel).GetStatus(pb.GetStatusRequest(), metadata=READER)
        assert (status.admitted, status.validators) == (True, 1), status
        use_files_and_names(channel)
        use_keys(channel)
        check_rights(channel, job, program)
        check_streams(channel, program)


if __name__ == "__main__":
    main()
