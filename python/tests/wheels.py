"""Packages for tests, which pip finds in a directory instead of an index."""

import zipfile


def write(directory, name, version, needs="", source=None, tag="py3-none-any", python=""):
    """Writes a wheel with one module."""
    directory.mkdir(exist_ok=True)
    with zipfile.ZipFile(directory / f"{name}-{version}-{tag}.whl", "w") as archive:
        archive.writestr(f"{name}.py", source or f"version = {version!r}\n")
        info = f"{name}-{version}.dist-info"
        metadata = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n"
        metadata += f"Requires-Dist: {needs}\n" if needs else ""
        metadata += f"Requires-Python: {python}\n" if python else ""
        archive.writestr(f"{info}/METADATA", metadata)
        archive.writestr(f"{info}/WHEEL", f"Wheel-Version: 1.0\nTag: {tag}\n")
        archive.writestr(f"{info}/RECORD", "")


def environment(index):
    """What makes pip look there, and nowhere else."""
    return {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(index)}
