"""boto3, and clients that make mistakes, at `polity s3` in front of a real node."""

import base64
import contextlib
import hashlib
import http.client
import io
import json
import os
import subprocess
import uuid
import zlib
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import boto3
import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from botocore.exceptions import ClientError
from page_examples import follow

import polity

MIB = 1 << 20


def command(*args):
    done = subprocess.run([os.environ["POLITY"], *args], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


@contextlib.contextmanager
def serving(*options):
    args = [os.environ["POLITY"], "s3", "--listen", "0", "--json", *options]
    with subprocess.Popen(args, stdout=subprocess.PIPE) as server:
        try:
            yield json.loads(server.stdout.readline())
        finally:
            server.terminate()
    assert server.returncode == 0


def connect(settings, verify=None, **config):
    client = boto3.client(
        "s3",
        endpoint_url=settings["url"],
        region_name=settings["region"],
        aws_access_key_id=settings["access_key_id"],
        aws_secret_access_key=settings["secret_access_key"],
        verify=verify,
        config=Config(retries={"max_attempts": 0}, proxies={}, max_pool_connections=64, **config),
    )
    return contextlib.closing(client)


@pytest.fixture(scope="module")
def settings(node):
    with serving() as settings:
        yield settings


@pytest.fixture(scope="module")
def s3(settings):
    with connect(settings) as client:
        yield client


@pytest.fixture
def bucket(s3):
    name = uuid.uuid4().hex
    s3.create_bucket(Bucket=name)
    return name


@pytest.fixture
def at(bucket):
    return {"Bucket": bucket, "Key": "object"}


def code(operation, **arguments):
    """S3's error code, or None."""
    try:
        operation(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


def read(s3, **arguments):
    return s3.get_object(**arguments)["Body"].read()


def crc32(content):
    return base64.b64encode(zlib.crc32(content).to_bytes(4, "big")).decode()


def send(method, url, body=None, headers=None):
    """The content of the answer, or its error code."""
    address = urlsplit(url)
    with contextlib.closing(http.client.HTTPConnection(address.netloc)) as connection:
        connection.request(method, url.split(address.netloc)[1], body, headers or {})
        return connection.getresponse().read().decode().split("<Code>")[-1].split("<")[0]


def signed(settings, method, url, headers, region="anywhere"):
    request = AWSRequest(method, url, {"x-amz-content-sha256": "UNSIGNED-PAYLOAD"} | headers)
    key = Credentials(settings["access_key_id"], settings["secret_access_key"])
    SigV4Auth(key, "s3", region).add_auth(request)
    return dict(request.headers)


def test_an_object_keeps_its_content_and_metadata(s3, at):
    stored = {"ContentType": "text/csv", "Metadata": {"mtime": "17.5"}}
    etag = s3.put_object(**at, Body=b"0123456789", **stored)["ETag"]
    assert etag == f'"{hashlib.md5(b"0123456789").hexdigest()}"'
    for wanted, content in [("2-4", b"234"), ("8-", b"89"), ("-3", b"789"), ("9-99", b"9")]:
        assert read(s3, **at, Range=f"bytes={wanted}") == content
    assert code(s3.get_object, **at, Range="bytes=10-") == "InvalidRange"
    for operation in [s3.get_object, s3.head_object]:
        assert operation(**at, ResponseContentType="text/plain")["ContentType"] == "text/plain"
    assert code(s3.get_object, **at, IfNoneMatch=etag) == "304"
    assert code(s3.get_object, **at, IfMatch='"other"') == "PreconditionFailed"
    copy = at | {"Key": "copy"}
    s3.copy_object(**copy, CopySource=at)
    s3.delete_object(**at)
    assert code(s3.get_object, **at) == "NoSuchKey"
    head = s3.head_object(**copy, ChecksumMode="ENABLED")
    assert head == head | stored | {"ETag": etag, "ChecksumCRC32": crc32(b"0123456789")}


def test_a_bucket_in_the_host_name_never_reaches_another_bucket(s3, at, bucket):
    other = f"other.{bucket}"
    key = f"{bucket}/object"
    s3.create_bucket(Bucket=other)
    s3.put_object(**at, Body=b"kept")
    with serving("--domain", "store.example") as settings:

        def request(method, host, body=None):
            url = f"{settings['url']}/{key}"
            return send(method, url, body, signed(settings, method, url, {"Host": host}))

        for domain in ["localhost:9000", "127.0.0.1", "Store.Example"]:
            assert request("PUT", f"{other}.{domain}", b"new") == ""
            assert read(s3, Bucket=other, Key=key) == b"new"
            assert request("DELETE", f"{other}.{domain}") == ""
            assert request("DELETE", f"absent.{domain}") == "NoSuchBucket"
            assert request("DELETE", f"b.{domain}") == "InvalidBucketName"
            assert request("GET", domain) == "kept"
        assert request("DELETE", f"{other}.unknown.example") == "InvalidRequest"
    assert read(s3, **at) == b"kept"


def test_every_key_is_listed_once_and_can_be_deleted(s3, bucket):
    keys = [" a ", "/", "../x", "a//b", "a/", "a", "a+b%20&<c>?#", "line\r\n", "é" * 512, "😀"]
    for key in keys:
        s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
        assert read(s3, Bucket=bucket, Key=key) == key.encode()
    assert code(s3.put_object, Bucket=bucket, Key="k" * 1025) == "KeyTooLongError"
    for version in ["list_objects", "list_objects_v2"]:
        pages, options = s3.get_paginator(version).paginate, {"PaginationConfig": {"PageSize": 2}}
        assert list(pages(Bucket=bucket, **options).search("Contents[].Key")) == sorted(keys)
        top = pages(Bucket=bucket, Delimiter="/", **options).build_full_result()
        assert [it["Prefix"] for it in top["CommonPrefixes"]] == ["../", "/", "a/"]
        assert len(top["Contents"]) == 6
    assert code(s3.delete_bucket, Bucket=bucket) == "BucketNotEmpty"
    answer = s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in keys]})
    assert [it["Key"] for it in answer["Deleted"]] == keys
    s3.delete_bucket(Bucket=bucket)


def test_long_lists_of_keys_give_their_memory_back(s3, bucket):
    keys = {"Objects": [{"Key": "k"}] * 99 + [{"Key": "k" * 3 * MIB}], "Quiet": True}
    for _ in range(6):
        assert len(s3.delete_objects(Bucket=bucket, Delete=keys)["Errors"]) == 1


def test_an_empty_file_ends_its_connection(s3, at):
    """Otherwise older versions of aws hang at the next upload, having seen no `100 Continue`."""
    answer = s3.put_object(**at, Body=io.BytesIO())
    assert answer["ResponseMetadata"]["HTTPHeaders"]["connection"] == "close"


def test_one_of_many_writers_creates_an_object(s3, at):
    def create(number):
        return code(s3.put_object, **at, Body=bytes([number]), IfNoneMatch="*")

    # More than the requests that the node allows a grant at once.
    with ThreadPoolExecutor(48) as pool:
        codes = list(pool.map(create, range(48)))
    assert codes.count("PreconditionFailed") == 47
    assert read(s3, **at) == bytes([codes.index(None)])


def test_large_objects_over_tls_have_the_cid_of_put(at, tmp_path):
    content, authority = os.urandom(9 * MIB + 1), tmp_path / "lab.pem"
    (tmp_path / "file").write_bytes(content)
    authority.write_text(command("key", "authority"))
    # With TLS, boto3 sends chunks, and the checksum in a trailer.
    with serving("--tls") as settings, connect(settings, str(authority)) as s3:
        s3.put_object(**at, Body=content)
        whole = s3.get_object(**at)
        assert "ContentEncoding" not in whole
        s3.put_object(**at, Body=b"replaced during the download")
        assert whole["Body"].read() == content
        s3.upload_fileobj(io.BytesIO(content), **at)
        cid = command("put", tmp_path / "file").strip()
        for answer in [whole, s3.head_object(**at)]:
            assert answer["ResponseMetadata"]["HTTPHeaders"]["polity-cid"] == cid
        assert read(s3, **at, Range=f"bytes={MIB - 1}-{2 * MIB}") == content[MIB - 1 : 2 * MIB + 1]


def test_an_upload_survives_wrong_completions(s3, at):
    first = os.urandom(5 * MIB + 3)
    s3.put_object(**at, Body=b"the end")
    begun = s3.create_multipart_upload(**at, ChecksumAlgorithm="CRC32", ChecksumType="FULL_OBJECT")
    upload = at | {"UploadId": begun["UploadId"]}
    s3.upload_part(**upload, PartNumber=1, Body=first)
    for number in [3, 4]:
        s3.upload_part_copy(**upload, PartNumber=number, CopySource=at, CopySourceRange="bytes=4-6")
    etags = {part["PartNumber"]: part["ETag"] for part in s3.list_parts(**upload)["Parts"]}

    def complete(*numbers, **more):
        parts = {"Parts": [{"PartNumber": it, "ETag": etags.get(it, "0")} for it in numbers]}
        return code(s3.complete_multipart_upload, **upload, MultipartUpload=parts, **more)

    assert complete(1, 2) == "InvalidPart"
    assert complete(3, 1) == "InvalidPartOrder"
    assert complete(3, 4) == "EntityTooSmall"
    assert complete(1, 3, ChecksumCRC32=crc32(first)) == "BadDigest"
    assert complete(1, 3, IfNoneMatch="*") == "PreconditionFailed"
    for _ in range(2):
        assert complete(1, 3, ChecksumCRC32=crc32(first + b"end")) is None
    digests = hashlib.md5(first).digest() + hashlib.md5(b"end").digest()
    assert s3.head_object(**at)["ETag"] == f'"{hashlib.md5(digests).hexdigest()}-2"'
    assert read(s3, **at, PartNumber=2) == b"end"
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=at["Bucket"])


@pytest.mark.parametrize(
    ("version", "refusal"), [(None, "SignatureDoesNotMatch"), ("s3v4", "AccessDenied")]
)
def test_a_presigned_address_does_only_what_was_signed(settings, bucket, at, version, refusal):
    # By default, boto3 presigns with version 2.
    with connect(settings, signature_version=version) as s3:
        s3.put_object(Bucket=bucket, Key="secret", Body=b"secret")
        put = s3.generate_presigned_url("put_object", at)
        assert send("PUT", put, b"mine") == ""
        assert send("PUT", put, headers={"x-amz-copy-source": f"{bucket}/secret"}) == refusal
        assert send("GET", s3.generate_presigned_url("get_object", at)) == "mine"
        assert send("GET", s3.generate_presigned_url("get_object", at, -9)) == "AccessDenied"
        for days, answer in [(7, "mine"), (8, "AccessDenied")]:
            assert send("GET", s3.generate_presigned_url("get_object", at, days * 86_400)) == answer


def test_the_key_of_another_machine_is_refused_with_the_reason(settings: dict[str, str]) -> None:
    own = settings["access_key_id"]
    other = own[:-1] + ("B" if own.endswith("A") else "A")
    with (
        connect(settings | {"access_key_id": other}) as s3,
        pytest.raises(ClientError, match=r"InvalidAccessKeyId.*each has its own"),
    ):
        s3.list_buckets()


def test_a_refused_write_changes_nothing(s3, settings, bucket, at):
    s3.put_object(**at, Body=b"kept")
    url = f"{settings['url']}/{bucket}/object"

    def put(headers, body=b"new", query="", key=settings, afterwards=None):
        headers = signed(key, "PUT", url + query, headers) | (afterwards or {})
        return send("PUT", url + query, body, headers)

    def put_chunk(length, content, trailer, extension=b""):
        headers = {
            "x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
            "x-amz-decoded-content-length": str(length),
            "x-amz-trailer": "x-amz-checksum-crc32",
        }
        end = f"x-amz-checksum-crc32:{trailer}\r\n" if trailer else ""
        chunk = b"%x%b\r\n%b\r\n" % (len(content), extension, content)
        return put(headers, chunk + b"0\r\n%b\r\n" % end.encode())

    assert send("PUT", url, b"new") == "AccessDenied"
    assert put({}, bytes(9 * MIB), key=settings | {"access_key_id": "A"}) == "InvalidAccessKeyId"
    assert put({}, key=settings | {"secret_access_key": "wrong"}) == "SignatureDoesNotMatch"
    assert put({}, afterwards={"x-amz-meta-added": "1"}) == "AccessDenied"
    fresh = signed(settings, "PUT", url, {})
    stale = {name: it.replace(fresh["X-Amz-Date"][:8], "20200101") for name, it in fresh.items()}
    assert send("PUT", url, b"new", stale) == "RequestTimeTooSkewed"
    assert put({"content-md5": base64.b64encode(bytes(16)).decode()}) == "BadDigest"
    assert put({"x-amz-checksum-crc32": crc32(b"other")}) == "BadDigest"
    assert put({"x-amz-content-sha256": "0" * 64}) == "XAmzContentSHA256Mismatch"
    assert put({"content-length": str(6 << 30)}) == "EntityTooLarge"
    assert put_chunk(3, b"new", crc32(b"other")) == "BadDigest"
    assert put_chunk(3, b"new", None) == "IncompleteBody"
    assert put_chunk(4, b"new", crc32(b"new")) == "IncompleteBody"
    large, signature = os.urandom(18 * MIB), b";chunk-signature=" + b"0" * 64
    assert put_chunk(len(large), large, None, signature) == "MaxMessageLengthExceeded"
    assert put({"x-amz-server-side-encryption": "AES256"}) == "NotImplemented"
    assert put({"x-amz-acl": "public-read"}) == "NotImplemented"
    assert put({}, query="?renameObject=") == "NotImplemented"
    assert code(s3.get_bucket_policy, Bucket=bucket) == "NotImplemented"
    many = f"{settings['url']}/{bucket}?delete="
    other = "<Delete><Object><Key>object<![CDATA[&co]]></Key></Object></Delete>"
    assert send("POST", many, other, signed(settings, "POST", many, {})) == "NotImplemented"
    assert read(s3, **at) == b"kept"
    assert put_chunk(3, b"new", crc32(b"new")) == ""
    # The SDK for Go sends an object of any size as one unsigned chunk.
    assert put_chunk(len(large), large, crc32(large)) == ""
    assert read(s3, **at) == large


def test_the_default_region_of_s3cmd_is_answered_with_the_right_one(settings):
    url = settings["url"] + "/"
    with contextlib.closing(http.client.HTTPConnection(urlsplit(url).netloc)) as connection:
        connection.request("GET", "/", headers=signed(settings, "GET", url, {}, "US"))
        answer = connection.getresponse().read().decode()
    assert "<Code>AuthorizationHeaderMalformed</Code>" in answer
    assert "<Region>us-east-1</Region>" in answer


def test_headers_that_s3_tolerates_are_taken(s3, settings, bucket, at):
    url = f"{settings['url']}/{bucket}/object"

    def ask(method, headers, body=None, key=settings):
        return send(method, url, body, signed(key, method, url, headers))

    date = "Tue, 9 Aug 2022 01:01:01 GMT"
    assert ask("PUT", {"expires": date}, b"hello") == ""
    assert s3.head_object(**at)["ResponseMetadata"]["HTTPHeaders"]["expires"] == date
    assert ask("GET", {"if-unmodified-since": date}) == "PreconditionFailed"
    presigned = s3.generate_presigned_url("get_object", at)
    assert send("GET", presigned, headers={"range": "bytes=0-1,3-4"}) == "hello"

    # Signature, rights and checksums count as in any other request.
    odd = {"expires": "0"}
    wrong = settings | {"secret_access_key": "wrong"}
    assert ask("PUT", odd, b"x", wrong) == "SignatureDoesNotMatch"
    reader = settings | json.loads(command("s3", "key", "add", "--json", "odd", "--read-only"))
    assert ask("PUT", odd, b"x", reader) == "AccessDenied"
    command("s3", "key", "remove", "odd")
    assert ask("PUT", odd | {"x-amz-content-sha256": "0" * 64}, b"x") == "XAmzContentSHA256Mismatch"
    assert read(s3, **at) == b"hello"


def test_an_empty_upload_needs_no_length(s3, settings, bucket, at):
    path, host = f"/{bucket}/object", urlsplit(settings["url"]).netloc
    with contextlib.closing(http.client.HTTPConnection(host)) as connection:
        connection.putrequest("PUT", path)
        for header in signed(settings, "PUT", settings["url"] + path, {}).items():
            connection.putheader(*header)
        connection.endheaders()
        assert connection.getresponse().status == http.HTTPStatus.OK
    assert read(s3, **at) == b""


def test_a_completed_upload_has_a_whole_url(s3, settings, bucket, at):
    upload = at | {"UploadId": s3.create_multipart_upload(**at)["UploadId"]}
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"x")["ETag"]}
    done = s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    assert done["Location"] == f"{settings['url']}/{bucket}/object"


def test_stalled_uploads_hold_up_nobody_and_store_nothing(s3, settings, bucket, at):
    path, host = f"/{bucket}/stalled", urlsplit(settings["url"]).netloc
    headers = signed(settings, "PUT", settings["url"] + path, {"content-length": "1000"})
    with contextlib.ExitStack() as stack:
        for _ in range(100):
            connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection(host)))
            connection.request("PUT", path, b"only the start", headers)
        s3.put_object(**at)
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 1


def test_a_key_has_its_own_rights_until_it_is_removed(node, s3, settings, at):
    def add(*args):
        return connect(settings | json.loads(command("s3", "key", "add", "--json", *args)))

    s3.put_object(**at, Body=b"shared")
    own = {"Bucket": "ana", "Key": "notes"}
    with add("ana", "--bucket", "ana") as ana, add("ben", "--read-only") as ben:
        ana.create_bucket(Bucket="ana")
        ana.put_object(**own)
        assert [it["Name"] for it in ana.list_buckets()["Buckets"]] == ["ana"]
        assert code(ana.get_object, **at) == "AccessDenied"
        assert code(ana.copy_object, **own, CopySource=at) == "AccessDenied"
        assert code(ben.delete_object, **at) == "AccessDenied"
        assert read(ben, **at) == b"shared"
        command("s3", "key", "remove", "ben")
        assert code(ben.get_object, **at) == "AccessDenied"
    listed = command("s3", "key", "list", "--json")
    assert [key["name"] for key in json.loads(listed)] == ["ana", "default"]
    assert settings["secret_access_key"] not in listed
    assert {file.stat().st_mode & 0o777 for file in (node / "s3-keys").iterdir()} == {0o600}


def test_a_job_reads_objects_and_its_results_verify(s3, bucket, guests, weather, tmp_path):
    s3.upload_file(min(weather.glob("*.csv")), bucket, "raw/station.csv")
    job = polity.run(guests / "cycles.wasm", each=f"s3://{bucket}/raw", progress=False).wait()
    for entry in s3.list_objects_v2(Bucket="polity-jobs", Prefix=f"{job.id}/")["Contents"]:
        file = tmp_path / entry["Key"]
        file.parent.mkdir(parents=True, exist_ok=True)
        if not entry["Key"].endswith("/"):
            file.write_bytes(read(s3, Bucket="polity-jobs", Key=entry["Key"]))
    polity.verify(tmp_path / job.id)


def test_the_examples_of_the_manual_run(settings, tmp_path, monkeypatch):
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    monkeypatch.setenv("AWS_ENDPOINT_URL", settings["url"])
    monkeypatch.setenv("AWS_DEFAULT_REGION", settings["region"])
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", settings["access_key_id"])
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", settings["secret_access_key"])
    monkeypatch.setenv("PYTHONWARNINGS", "error")
    stored, counted = follow("guides/buckets.md", tmp_path, console=False)
    assert (stored.strip(), counted.strip()) == ("JFK,44.96", "1")
