"""A verifier of publications, written from docs/reference/specification.md alone.

It shares no code with Polity, and needs only `cbor2` and `cryptography`. Start reading at
`publication.verify`. Each module names its sections of the specification.

Besides the unknown kinds of that page, it refuses tasks that have checkpoints but did not succeed,
and more than 2 GiB of files. It reads public keys only from single lines, and none of a hardware
token or with another option than `namespaces="polity"`.
"""
