"""An S3 server for tests: moto, behind a check of each signature by botocore, the library of AWS.

It prints its port, and ends with its stdin. Only the bucket `public` needs no signature.
"""

from __future__ import annotations

import logging
import os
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

if TYPE_CHECKING:
    from collections.abc import Iterable
    from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

REGION = "us-east-1"
SIGNER = S3SigV4QueryAuth(Credentials("ann", "right"), "s3", REGION)
MOTO: WSGIApplication = create_backend_app("s3")


def is_signed(environ: WSGIEnvironment) -> bool:
    """Whether the query has the signature that botocore computes for the request."""
    path, _, query = environ["RAW_URI"].partition("?")
    parameters = dict(parse_qsl(query, keep_blank_values=True))
    signature = parameters.pop("X-Amz-Signature", None)
    url = f"http://{environ['HTTP_HOST']}{path}"
    request = AWSRequest(environ["REQUEST_METHOD"], url, params=parameters)
    request.context["timestamp"] = parameters.get("X-Amz-Date", "")
    text = SIGNER.string_to_sign(request, SIGNER.canonical_request(request))
    return bool(signature == SIGNER.signature(text, request))


def application(environ: WSGIEnvironment, respond: StartResponse) -> Iterable[bytes]:
    """Passes a request to moto if it is allowed."""
    if environ["PATH_INFO"].startswith("/public/") or is_signed(environ):
        # moto treats a request without this header as anonymous, and has no rule for those.
        environ["HTTP_AUTHORIZATION"] = (
            f"AWS4-HMAC-SHA256 Credential=ann/0/{REGION}/s3/aws4_request"
        )
        return MOTO(environ, respond)
    respond("403 Forbidden", [])
    return [b"<Error><Code>SignatureDoesNotMatch</Code></Error>"]


logging.getLogger("werkzeug").setLevel(logging.ERROR)
for bucket in ("private", "public"):
    s3_backends[DEFAULT_ACCOUNT_ID]["aws"].create_bucket(bucket, REGION)
server = make_server("127.0.0.1", 0, application, threaded=True)
threading.Thread(target=server.serve_forever, daemon=True).start()
sys.stdout.write(f"{server.server_port}\n")
sys.stdout.flush()
sys.stdin.read()
os._exit(0)
