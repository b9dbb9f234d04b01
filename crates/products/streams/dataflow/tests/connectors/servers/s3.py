"""An S3 server for tests: moto, behind a check of each signature by botocore, the library of AWS.

It prints its port, and ends with its stdin. Only the bucket `public` needs no signature. Three
buckets imitate other stores: `google` lists in its own XML namespace, `old` has no namespace and
only the first version of listings, and `locked` demands a checksum and cannot be read.
"""

from __future__ import annotations

import base64
import hashlib
import io
import logging
import os
import re
import sys
import threading
from typing import TYPE_CHECKING
from urllib.parse import parse_qsl

from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from moto.core import DEFAULT_ACCOUNT_ID
from moto.moto_server.werkzeug_app import create_backend_app
from moto.s3.models import s3_backends
from werkzeug.serving import make_server
from werkzeug.wrappers import Response

if TYPE_CHECKING:
    from collections.abc import Iterable
    from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

REGION = "us-east-1"
SIGNER = S3SigV4QueryAuth(Credentials("ann", "right"), "s3", REGION)
MOTO: WSGIApplication = create_backend_app("s3")
AWS_NAMESPACE = rb' xmlns="[^"]*"'
NAMESPACES = {
    "/google/": b" xmlns='http://doc.s3.amazonaws.com/2006-03-01'",
    "/old/": b"",
}


def is_signed(environ: WSGIEnvironment) -> bool:
    """Whether the query has the signature that botocore computes for the request."""
    path, _, query = environ["RAW_URI"].partition("?")
    parameters = dict(parse_qsl(query, keep_blank_values=True))
    signature = parameters.pop("X-Amz-Signature", None)
    is_temporary = parameters.get("X-Amz-Credential", "").startswith("ASIA")
    if is_temporary and parameters.get("X-Amz-Security-Token") != "a/b+c=":
        return False
    url = f"http://{environ['HTTP_HOST']}{path}"
    request = AWSRequest(environ["REQUEST_METHOD"], url, params=parameters)
    if "content-md5" in parameters.get("X-Amz-SignedHeaders", ""):
        request.headers["Content-MD5"] = environ["HTTP_CONTENT_MD5"]
    request.context["timestamp"] = parameters.get("X-Amz-Date", "")
    text = SIGNER.string_to_sign(request, SIGNER.canonical_request(request))
    return bool(signature == SIGNER.signature(text, request))


def has_checksum(environ: WSGIEnvironment) -> bool:
    """Whether the request has the MD5 of its body."""
    body = environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH") or 0))
    environ["wsgi.input"] = io.BytesIO(body)
    digest = hashlib.md5(body, usedforsecurity=False).digest()
    return environ.get("HTTP_CONTENT_MD5") == base64.b64encode(digest).decode()


def store(environ: WSGIEnvironment, respond: StartResponse) -> Iterable[bytes]:
    """Answers as the store that the bucket imitates."""
    path = environ["PATH_INFO"]
    if path.startswith("/locked/") and not has_checksum(environ):
        respond("403 Forbidden", [])
        return [b"<Error><Code>AccessDenied</Code></Error>"]
    if path not in NAMESPACES:
        return MOTO(environ, respond)
    if path == "/old/":
        for name in ("QUERY_STRING", "RAW_URI"):
            environ[name] = environ[name].replace("list-type=", "unknown=")
    listing = re.sub(AWS_NAMESPACE, b"", Response.from_app(MOTO, environ).get_data())
    respond("200 OK", [])
    return [listing.replace(b"<ListBucketResult", b"<ListBucketResult" + NAMESPACES[path])]


def application(environ: WSGIEnvironment, respond: StartResponse) -> Iterable[bytes]:
    """Passes a request to moto if it is allowed."""
    if environ["PATH_INFO"].startswith("/public/") or is_signed(environ):
        # moto treats a request without this header as anonymous, and has no rule for those.
        environ["HTTP_AUTHORIZATION"] = (
            f"AWS4-HMAC-SHA256 Credential=ann/0/{REGION}/s3/aws4_request"
        )
        return store(environ, respond)
    respond("403 Forbidden", [])
    return [b"<Error><Code>SignatureDoesNotMatch</Code></Error>"]


logging.getLogger("werkzeug").setLevel(logging.ERROR)
for bucket in ("private", "public", "google", "old", "locked"):
    s3_backends[DEFAULT_ACCOUNT_ID]["aws"].create_bucket(bucket, REGION)
server = make_server("127.0.0.1", 0, application, threaded=True)
threading.Thread(target=server.serve_forever, daemon=True).start()
sys.stdout.write(f"{server.server_port}\n")
sys.stdout.flush()
sys.stdin.read()
os._exit(0)
