// Reads text from /in and writes text to /out, which the WASI shim has no functions for.

import {
  errno, errnoToString, fd_filestat_get, fd_read, fd_write, filestat, oflags, path_open, rights
} from "bindings/wasi_snapshot_preview1";

/** The text of /in/NAME. */
export function read(name: string): string {
  const file = open(3, name, 0, rights.FD_READ | rights.FD_FILESTAT_GET);
  const stat = changetype<filestat>(memory.data(64, 8)), piece = memory.data(12, 4);
  check(fd_filestat_get(file, stat), name);
  const size = <u32>stat.size, text = new ArrayBuffer(size);
  for (let done: u32 = 0; done < size; done += load<u32>(piece, 8)) {
    store<usize>(piece, changetype<usize>(text) + done);
    store<u32>(piece, size - done, 4);
    check(fd_read(file, piece, 1, piece + 8), name);
  }
  return String.UTF8.decode(text);
}

/** Writes /out/NAME. */
export function write(name: string, text: string): void {
  const file = open(4, name, oflags.CREAT | oflags.TRUNC, rights.FD_WRITE);
  const bytes = String.UTF8.encode(text), piece = memory.data(12, 4);
  for (let done = 0; done < bytes.byteLength; done += load<u32>(piece, 8)) {
    store<usize>(piece, changetype<usize>(bytes) + done);
    store<u32>(piece, bytes.byteLength - done, 4);
    check(fd_write(file, piece, 1, piece + 8), name);
  }
}

/** Opens a file of a directory: /in is descriptor 3, /out is descriptor 4. */
function open(directory: u32, name: string, how: oflags, may: rights): u32 {
  const path = String.UTF8.encode(name), opened = memory.data(4, 4);
  const text = changetype<usize>(path);
  check(path_open(directory, 0, text, path.byteLength, how, may, 0, 0, opened), name);
  return load<u32>(opened);
}

function check(error: errno, name: string): void {
  if (error) throw new Error(name + ": " + errnoToString(error));
}
