"""A stand-in for the JSON-RPC server of a Zcash node, with the answers of zcashd or of Zebra."""

import base64
import hashlib
import itertools
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

HEADER_BYTES = 1487
# The easiest target of the test network, in the form of a header and as a number.
EASIEST_BITS, EASIEST_TARGET = bytes.fromhex("ffff0720"), 0x07FFFF << 232


def hash_of(block):
    return hashlib.sha256(hashlib.sha256(block[:HEADER_BYTES]).digest()).digest()[::-1].hex()


def extend(chain, blocks):
    """Mines the transactions of other blocks on top of a chain, without solving Equihash."""
    chain = list(chain)
    for block in blocks:
        start = block[:4] + bytes.fromhex(hash_of(chain[-1]))[::-1] + block[36:104] + EASIEST_BITS
        tries = (start + nonce.to_bytes(32, "little") + block[140:] for nonce in itertools.count())
        chain.append(next(mined for mined in tries if int(hash_of(mined), 16) <= EASIEST_TARGET))
    return chain


class RpcError(Exception):
    """Has a code and a message."""


class ChainNode(ThreadingHTTPServer):
    def __init__(self, kind, cookie):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.is_zebra = kind == "zebra"
        self.cookie = cookie
        self.network = "test"
        self.chain = []
        self.polls = 0
        self.paths = set()
        self.changed = threading.Condition()
        # The chain that the node switches to just before it answers (method, first parameter).
        self.switches = {}
        # The next answers instead of the right ones, as (status, body).
        self.faults = []
        # Closes each connection after its answer without saying so, as after an idle time.
        self.drops_connections = False
        self.starts = 0
        self.write_cookie()

    def write_cookie(self):
        with self.changed:
            self.starts += 1
            self.secret = f"__cookie__:secret-{self.starts}"
            self.cookie.write_text(self.secret)

    def wait_for_a_whole_poll(self):
        with self.changed:
            goal = self.polls + 2
            assert self.changed.wait_for(lambda: self.polls >= goal, timeout=60)

    def handle_error(self, request, client_address):
        """Tests kill clients in the middle of requests."""

    def result(self, method, params):
        if switch := self.switches.pop((method, *params[:1]), None):
            self.chain = switch
        chain = self.chain
        match method, params:
            case "getblockchaininfo", []:
                with self.changed:
                    self.polls += 1
                    self.changed.notify_all()
                tip = {"blocks": len(chain) - 1, "bestblockhash": hash_of(chain[-1])}
                return {"chain": self.network, **tip}
            case "getblockhash", [int(height)] if height < len(chain):
                return hash_of(chain[height])
            case "getblock", [str(height), 0] if int(height) < len(chain):
                return chain[int(height)].hex()
            case "getblockhash", [int()] if self.is_zebra:
                raise RpcError(-1, "Provided index is greater than the current tip")
            case "getblock", [str(), 0] if self.is_zebra:
                raise RpcError(-8, "Block not found")
            case ("getblockhash", [int()]) | ("getblock", [str(), 0]):
                raise RpcError(-8, "Block height out of range")
        raise RpcError(-32601, "Method not found")

    def answer(self, request):
        if self.faults:
            return self.faults.pop(0)
        status, answer = 200, {"result": None, "error": None, "id": request["id"]}
        try:
            answer["result"] = self.result(request["method"], request["params"])
        except RpcError as error:
            status = 200 if self.is_zebra else 500
            answer["error"] = dict(zip(["code", "message"], error.args, strict=True))
        return status, json.dumps(answer).encode()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        node = self.server
        node.paths.add(self.path)
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with node.changed:
            expected = "Basic " + base64.b64encode(node.secret.encode()).decode()
        if self.headers["Authorization"] == expected:
            status, body = node.answer(request)
        elif node.is_zebra:
            self.close_connection = True
            return
        else:
            status, body = 401, b""
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
        self.close_connection |= node.drops_connections

    def log_message(self, *_):
        pass
