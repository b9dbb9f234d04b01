"""A stand-in for a node: standing orders whose calls this Python runs, and faults on request."""

import base64
import hashlib
import json
import os
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from polity import _values


class StandIn(ThreadingHTTPServer):
    """The part of the API that an executor uses."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.changed = threading.Condition()
        self.files = {}
        self.jobs = {}
        self.requests = Counter()
        self.workers = ThreadPoolExecutor(2)
        self.nodes = [{"profile": {"cores": 2}}]
        self.is_older = False
        self.life_seconds = 86_400
        # Whether calls can import numpy and the like. Python starts faster without them.
        self.has_packages = False
        # Faults: what happens to the next answers.
        self.cut_answers = 0
        self.cut_events = 0
        self.cut_files = 0
        self.wrong_results = []
        self.ends_without_result = ""

    def write_address(self, directory):
        """Writes the files by which clients find a node."""
        directory.mkdir(parents=True)
        fields = Path("/proc/self/stat").read_text().rpartition(")")[2].split()
        boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
        process = {"pid": os.getpid(), "began": f"{boot}/{fields[19]}"}
        address = f"127.0.0.1:{self.server_port}"
        api = {"addr": address, "run": {"process": process, "version": "0", "since": 0}}
        (directory / "api.json").write_text(json.dumps(api))
        (directory / "api.token").write_text("token")
        (directory / "api.token").chmod(0o600)

    def store(self, content):
        digest = bytes([1, 0x55, 0x12, 32]) + hashlib.sha256(content).digest()
        cid = "b" + base64.b32encode(digest).decode().lower().rstrip("=")
        self.files[cid] = content
        return cid

    def order(self, order):
        assert (order["kind"], order["program"]) == ("standing", "python")
        job = f"job{len(self.jobs)}"
        events = [{"event": "admitted", "job": job, "tasks": 0}]
        self.jobs[job] = {"events": events, "added": [], "open": True, "order": order}
        self.jobs[job]["cancelled"] = False
        return {"job": job, "tasks": 0, "expires": (time.time() + self.life_seconds) * 1000}

    def add(self, job, request):
        job, first, shared = self.jobs[job], request["first"], request["inputs"]
        tasks = [
            {**task, "inputs": {**shared, **task.get("inputs", {})}} for task in request["tasks"]
        ]
        if not job["open"]:
            return {"code": "refused", "message": "the order is closed"}
        if any(cid not in self.files for task in tasks for cid in task["inputs"].values()):
            return {"code": "missing_object", "message": "the node has no such content"}
        if first == len(job["added"]):
            job["added"] += tasks
            for place, task in enumerate(tasks, first):
                self.workers.submit(self.run, job, place, request, task)
        assert job["added"][first : first + len(tasks)] == tasks
        return {"first": first, "tasks": len(tasks)}

    def run(self, job, place, request, task):
        if job["cancelled"]:
            self.emit(job, {"event": "unsettled", "task": place, "why": "cancelled"})
            return
        if self.ends_without_result:
            self.emit(job, {"event": "unsettled", "task": place, "why": self.ends_without_result})
            return
        with tempfile.TemporaryDirectory() as directory:
            for name, cid in task["inputs"].items():
                Path(directory, name).parent.mkdir(parents=True, exist_ok=True)
                Path(directory, name).write_bytes(self.files[cid])
            variables = {**request["environment"], **task.get("parameters", {})}
            environment = {"PATH": os.environ["PATH"], "OPENBLAS_NUM_THREADS": "1", **variables}
            flags = [] if self.has_packages else ["-S"]
            command = [sys.executable, *flags, *request["arguments"]]
            done = subprocess.run(command, cwd=directory, env=environment, capture_output=True)
            outputs = []
            for file in sorted(Path(directory).rglob("*")):
                path = str(file.relative_to(directory))
                if file.is_file() and path not in task["inputs"]:
                    content = file.read_bytes()
                    if self.wrong_results and path == "_polity_result":
                        answer = self.wrong_results.pop(0)
                        content = _values.encode([0.0, 60.0, False, [len(answer)], answer])
                    cid = self.store(content)
                    outputs.append({"path": path, "cid": cid, "size_bytes": len(content)})
        outcome = {
            "task": place,
            "end": {"exit": done.returncode},
            "stdout": self.store(done.stdout),
            "stderr": self.store(done.stderr),
            "outputs": outputs,
        }
        self.emit(job, {"event": "agreed", "outcome": outcome, "executors": []})

    def emit(self, job, event):
        with self.changed:
            job["events"].append(event)
            self.changed.notify_all()

    def close_job(self, job):
        self.jobs[job]["open"] = False


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: StandIn

    def log_message(self, *_):
        pass

    def body(self):
        if self.headers.get("transfer-encoding") != "chunked":
            return self.rfile.read(int(self.headers.get("content-length", 0)))
        content = b""
        while size := int(self.rfile.readline(), 16):
            content += self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()
        return content

    def answer(self, answer, status=200):
        is_file = isinstance(answer, bytes)
        content = answer if is_file else json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("content-type", "text/plain" if is_file else "application/json")
        self.send_header("content-length", str(len(content)))
        self.end_headers()
        if is_file and self.server.cut_files:
            self.server.cut_files -= 1
            self.close_connection = True
            content = content[:-1]
        self.wfile.write(content)

    def do_POST(self):
        content, (_, _, kind, *rest) = self.body(), self.path.split("/")
        self.server.requests[kind if not rest else rest[1]] += 1
        if kind == "files":
            return self.answer({"cid": self.server.store(content), "size_bytes": len(content)})
        if not rest:
            return self.answer(self.server.order(json.loads(content)))
        added = self.server.add(rest[0], json.loads(content))
        if self.server.cut_answers:
            self.server.cut_answers -= 1
            self.close_connection = True
            return None
        return self.answer(added, 422 if "code" in added else 200)

    def do_PUT(self):
        self.server.close_job(self.path.split("/")[3])
        self.answer(None)

    def do_DELETE(self):
        job = self.server.jobs[self.path.split("/")[3]]
        job["open"], job["cancelled"] = False, True
        self.answer(None)

    def do_GET(self):
        if self.path.startswith("/v1/compilations?"):
            return self.answer([])
        if self.path == "/v1/nodes?dial=false" and self.server.is_older:
            return self.answer({"code": "invalid", "message": "unknown field `dial`"}, 400)
        if self.path == ("/v1/nodes" if self.server.is_older else "/v1/nodes?dial=false"):
            return self.answer(self.server.nodes)
        _, _, kind, name, *_ = self.path.split("/")
        if kind == "files":
            return self.answer(self.server.files[name])
        events, sent = self.server.jobs[name]["events"], 0
        self.send_response(200)
        self.send_header("transfer-encoding", "chunked")
        self.end_headers()
        while True:
            with self.server.changed:
                while len(events) == sent:
                    self.server.changed.wait()
            line = json.dumps(events[sent]).encode() + b"\n"
            sent += 1
            if self.server.cut_events and sent > 1:
                self.server.cut_events -= 1
                self.close_connection = True
                return None
            try:
                self.wfile.write(b"%x\r\n%s\r\n" % (len(line), line))
            except ConnectionError:
                # A client that has cancelled its job does not wait for the last events.
                self.close_connection = True
                return None
