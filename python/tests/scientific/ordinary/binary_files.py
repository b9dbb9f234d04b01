"""Arrays in binary files, and memory maps."""

import getpass
import mmap
import os
import re
import shutil
import tempfile
from pathlib import Path

import joblib
import numpy as np
import pandas as pd
import scipy.io
from scipy.io import wavfile

grid = np.arange(6, dtype="<i2").reshape(2, 3)
grid.T.tofile("grid.bin")
print("order", np.fromfile(Path("grid.bin"), "<i2").tolist())
print("part", np.fromfile("grid.bin", ">u2", 2, offset=2).tolist())
print("short", np.fromfile("grid.bin", "<i2", 99).size, np.fromfile("grid.bin", "<i8").size)
print("records", np.fromfile("grid.bin", [("a", "<i2"), ("b", "<i2", 2)])["b"].tolist())
print("rows", np.fromfile("grid.bin", ("<i2", 3)).tolist(), np.fromfile("grid.bin", "S4").size)
with tempfile.TemporaryFile() as file:
    file.write(b"head")
    grid.tofile(file)
    np.float32(1.5).tofile(file)
    file.write(b"tail")
    file.seek(0)
    print("mixed", file.read(4), np.fromfile(file, "<i2", 6).tolist(), file.tell())
    print("mixed", np.fromfile(file, "f4", 1).tolist(), file.read())
large = np.arange(600_000.0).reshape(-1, 3)
with tempfile.NamedTemporaryFile() as file:
    large[:, ::2].tofile(file.name)
    print("large", np.array_equal(np.fromfile(file.name), large[:, ::2].ravel()))
np.array([0.1, 2, 1e20]).tofile("text.txt", sep=", ")
print("text", Path("text.txt").read_text(), np.fromfile("text.txt", sep=",").tolist())
np.array([0.1, 2], "f4").tofile("text.txt", sep=" ")
print("text", Path("text.txt").read_text())
grid.tofile("text.txt", "\n", "%03d")
with Path("text.txt").open() as file:
    print("lines", file.readline(), np.fromfile(file, int, 2, " ").tolist(), repr(file.read()))

wavfile.write("tone.wav", 8000, grid.T.copy())
print("wav", wavfile.read("tone.wav")[1].tolist(), wavfile.read("tone.wav", mmap=True)[1].shape)
with scipy.io.FortranFile("fortran.bin", "w") as file:
    file.write_record(grid)
with scipy.io.FortranFile("fortran.bin") as file:
    print("fortran", file.read_ints("<i2").tolist())
with scipy.io.netcdf_file("data.nc", "w") as file:
    file.createDimension("x", 3)
    file.createVariable("t", "d", ("x",))[:] = [1, 2, 3]
with scipy.io.netcdf_file("data.nc") as file:
    print("netcdf", file.variables["t"][:].tolist())

np.save("grid.npy", grid)
mapped = np.load("grid.npy", mmap_mode="r")
print("load", type(mapped).__name__, mapped.tolist(), mapped.flags.writeable)
private = np.load("grid.npy", mmap_mode="c")
private[0] = 9
private.flush()
print("private", private[0].tolist(), np.load("grid.npy")[0].tolist())
joblib.dump({"grid": grid}, "grid.joblib")
print("joblib", joblib.load("grid.joblib", mmap_mode="r")["grid"].tolist())
Path("table.csv").write_text("a\n1\n2\n")
print("pandas", pd.read_csv("table.csv", memory_map=True).a.tolist())

written = np.memmap("map.bin", "u1", "w+", shape=4)
written[0] = 1
print("not flushed", Path("map.bin").read_bytes())
second = np.memmap("map.bin", "u1", "r+")
second[1], written[2] = 2, 3
del second
print("two maps", written.tolist())
with Path("map.bin").open("r+b") as file:
    file.seek(3)
    file.write(b"\x04")
written[0] = 5
written.flush()
print("other writes stay", Path("map.bin").read_bytes())
with tempfile.TemporaryFile() as file:
    file.write(b"one\ntwo\n")
    file.flush()
    with mmap.mmap(file.fileno(), 0) as text:
        text[:3] = b"ONE"
        print("mmap", text.readline(), text.find(b"w"), re.findall(rb"t\w+", text), len(text))
    file.seek(0)
    print("mmap", file.read())
with Path("map.bin").open("rb") as file:
    try:
        mmap.mmap(file.fileno(), 0)
    except PermissionError:
        print("a file that is open for reading cannot be written")
left_open = np.lib.format.open_memmap("left_open.npy", "w+", "u1", (2,))
left_open[:] = 7, 8

os.mkdir("out")  # noqa: PTH102
Path("tmp").mkdir()
try:
    Path("out").mkdir()
except FileExistsError:
    print("out exists")
for name in ("out", "tmp"):
    Path(name, "scratch.txt").touch()
    shutil.rmtree(name)
    os.makedirs(name)  # noqa: PTH103
    print("made again", Path(name, "scratch.txt").exists())
os.umask(0o077)
print("mask", os.umask(0o022))
print("user", os.getuid() == os.geteuid(), os.getgid() == os.getegid(), bool(getpass.getuser()))
