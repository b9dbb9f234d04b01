"""Section "Signatures": public SSH keys, and what `ssh-keygen -Y sign` writes."""

import base64
import hashlib
import re

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from cryptography.hazmat.primitives.hashes import SHA256, SHA384, SHA512, HashAlgorithm
from cryptography.hazmat.primitives.serialization import load_ssh_public_key

from .verdict import RefusalError, UnknownKindError, require

NAMESPACE = b"polity"
MAGIC = b"SSHSIG"
VERSION = b"\0\0\0\1"
ARMOR = re.compile(rb"\s*-----BEGIN SSH SIGNATURE-----(.*)-----END SSH SIGNATURE-----\s*", re.S)
# A line of a `.pub` file, or of `allowed_signers` with no other option.
KEY_LINE = re.compile(
    rb'(?:(?!cert-authority)[^\s=]+\s+(?:namespaces="polity"\s+)?)?'
    rb"(?:ssh-ed25519|ssh-rsa|ecdsa-sha2-nistp\d+)\s+([A-Za-z0-9+/]+={0,2})(?:\s.*)?"
)
RSA_HASHES = {b"rsa-sha2-256": SHA256(), b"rsa-sha2-512": SHA512()}
CURVE_HASHES: dict[int, HashAlgorithm] = {256: SHA256(), 384: SHA384(), 521: SHA512()}


def read_keys(text: bytes) -> set[bytes]:
    """The keys in a file of signers, in SSH's wire format."""
    keys = set()
    for line in map(bytes.strip, text.splitlines()):
        if not line or line.startswith(b"#"):
            continue
        match = KEY_LINE.fullmatch(line)
        if match is None or len(match[1]) % 4 != 0:
            raise UnknownKindError("this verifier does not know this form of a public key")
        keys.add(base64.b64decode(match[1]))
    return keys


def check_signature(content: bytes, armored: bytes, keys: set[bytes]) -> None:
    """Requires one of the keys to have signed the content."""
    try:
        armor = ARMOR.fullmatch(armored)
        blob = base64.b64decode(b"".join(armor[1].split()), validate=True) if armor else b""
        require(blob.startswith(MAGIC + VERSION), "it has no SSH signature")
        key, namespace, reserved, hash_name, signature = _strings(blob[len(MAGIC + VERSION) :])
        require(namespace == NAMESPACE, "it was signed for another namespace")
        require(key in keys, "it was signed with a key that you did not give")
        require(hash_name in (b"sha256", b"sha512"), "its signature has an unknown hash")
        digest = hashlib.new(hash_name.decode(), content).digest()
        fields = (namespace, reserved, hash_name, digest)
        message = MAGIC + b"".join(len(field).to_bytes(4, "big") + field for field in fields)
        _verify(key, signature, message)
    except (InvalidSignature, KeyError, ValueError):
        raise RefusalError("its signature is invalid") from None


def _verify(key: bytes, signature: bytes, message: bytes) -> None:
    key_type = _strings(key)[0]
    public = load_ssh_public_key(key_type + b" " + base64.b64encode(key))
    algorithm, value = _strings(signature)
    if isinstance(public, rsa.RSAPublicKey):
        public.verify(value, message, padding.PKCS1v15(), RSA_HASHES[algorithm])
    elif isinstance(public, ec.EllipticCurvePublicKey) and algorithm == key_type:
        r, s = (int.from_bytes(number, "big", signed=True) for number in _strings(value))
        scheme = ec.ECDSA(CURVE_HASHES[public.curve.key_size])
        public.verify(encode_dss_signature(r, s), message, scheme)
    elif isinstance(public, ed25519.Ed25519PublicKey) and algorithm == key_type:
        public.verify(value, message)
    else:
        raise InvalidSignature


def _strings(data: bytes) -> list[bytes]:
    """Splits data that consists only of strings with their lengths."""
    strings = []
    start = 0
    while start < len(data):
        end = start + 4 + int.from_bytes(data[start : start + 4], "big")
        require(end <= len(data), "its signature is cut off")
        strings.append(data[start + 4 : end])
        start = end
    return strings
