"""The queues, pipes, values and managers that the processes of `multiprocessing` share."""

import array
import multiprocessing
import queue
import threading
import types
from typing import Any

from . import waiting
from .workers import Channel, Shared, copy


class Queue(queue.Queue[Any]):
    """Holds copies."""

    def put(self, item: Any, block: bool = True, timeout: float | None = None) -> None:
        """Exceeds the maximum size instead of waiting for ever, so that a producer can end."""
        limit = self.maxsize
        if block and timeout is None:
            self.maxsize = 0
        try:
            super().put(copy(item), block, timeout)
        finally:
            self.maxsize = limit

    def get(self, block: bool = True, timeout: float | None = None) -> Any:
        """Lets deferred processes run before it reports an empty queue."""
        return super().get(True, timeout if block else 0)

    def empty(self) -> bool:
        """Lets deferred processes run before it reports an empty queue."""
        if super().empty():
            waiting.poll()
        return super().empty()

    def close(self) -> None:
        """Does nothing, because no thread feeds this queue."""

    join_thread = cancel_join_thread = close


class Connection(Channel):
    """One end of a pipe."""

    def __init__(self, incoming: list[Any], outgoing: list[Any]) -> None:
        self._incoming, self._outgoing = incoming, outgoing

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def send(self, value: Any) -> None:
        """Sends a copy."""
        self._outgoing.append(copy(value))

    def recv(self) -> Any:
        """Waits for the next value."""
        self.poll(None)
        return self._incoming.pop(0)

    def poll(self, timeout: float | None = 0) -> bool:
        """Whether a value has arrived."""
        return waiting.wait(lambda: self._incoming, timeout)

    def close(self) -> None:
        """Does nothing, because another process may still use this end."""

    send_bytes, recv_bytes = send, recv


def pipe(duplex: bool = True) -> tuple[Connection, Connection]:
    """Makes two connected ends."""
    there: list[Any] = []
    back: list[Any] = []
    return Connection(back, there), Connection(there, back)


def _typecode(kind: Any) -> str:
    """The code of `array` for a code or a type of `ctypes`, with the sizes of a 64-bit Linux."""
    code: str = getattr(kind, "_type_", kind)
    return {"l": "q", "L": "Q", "?": "B"}.get(code, code)


class _Locked(Shared):
    _lock: Any

    def _set_lock(self, lock: Any) -> None:
        self._lock = threading.RLock() if isinstance(lock, bool | None) else lock
        self.acquire, self.release = self._lock.acquire, self._lock.release

    def __enter__(self) -> Any:
        return self._lock.__enter__()

    def __exit__(self, *_: object) -> None:
        self._lock.release()

    def get_lock(self) -> Any:
        return self._lock

    def get_obj(self) -> Any:
        return self


class Value(_Locked):
    """A number with the range and precision of its type in C."""

    def __init__(self, kind: Any, value: Any = 0, *, lock: Any = True) -> None:
        self._set_lock(lock)
        self._is_bool = getattr(kind, "_type_", kind) == "?"
        self._cell = array.array(_typecode(kind), [value])

    @property
    def value(self) -> Any:
        """The number."""
        return bool(self._cell[0]) if self._is_bool else self._cell[0]

    @value.setter
    def value(self, value: Any) -> None:
        self._cell[0] = value


class Array(_Locked, array.array):  # type: ignore[type-arg]
    """Numbers that numpy can use as a buffer. Slices are lists, as those of `ctypes` are."""

    def __new__(cls, kind: Any, content: Any, *, lock: Any = True) -> "Array":
        """`content` is the numbers, or their count."""
        is_count = not hasattr(content, "__iter__")
        code = _typecode(kind)
        numbers = bytes(content * array.array(code).itemsize) if is_count else list(content)
        made: Any = array.array.__new__(cls, code, numbers)
        made._set_lock(lock)
        return made  # type: ignore[no-any-return]

    def __getitem__(self, index: Any) -> Any:
        found = super().__getitem__(index)
        return found.tolist() if isinstance(index, slice) else found

    def __setitem__(self, index: Any, value: Any) -> None:
        is_slice = isinstance(index, slice)
        super().__setitem__(index, array.array(self.typecode, value) if is_slice else value)


class _List(Shared, list[Any]):
    """Takes copies, so that a process can go on changing what it has added."""

    def append(self, value: Any) -> None:
        super().append(copy(value))

    def extend(self, values: Any) -> None:
        super().extend(copy(list(values)))

    def insert(self, index: Any, value: Any) -> None:
        super().insert(index, copy(value))

    def __setitem__(self, index: Any, value: Any) -> None:
        super().__setitem__(index, copy(value))


class _Dict(Shared, dict[Any, Any]):
    """Takes copies, as `_List` does."""

    def update(self, *args: Any, **kwargs: Any) -> None:
        super().update(copy(dict(*args, **kwargs)))

    def __setitem__(self, key: Any, value: Any) -> None:
        super().__setitem__(key, copy(value))

    def keys(self) -> Any:
        return list(super().keys())

    def values(self) -> Any:
        return list(super().values())

    def items(self) -> Any:
        return list(super().items())


class _Namespace(Shared, types.SimpleNamespace):
    def __setattr__(self, name: str, value: Any) -> None:
        super().__setattr__(name, copy(value))


class Manager(Shared):
    """Has the interface of `SyncManager`, without a process of its own."""

    list = _List
    dict = _Dict
    Namespace = _Namespace

    def __enter__(self) -> "Manager":
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()

    def __getattr__(self, name: str) -> Any:
        """Queues, locks, arrays and pools are those of the package."""
        return getattr(multiprocessing, name)

    def Value(self, typecode: Any, value: Any, lock: bool = True) -> Any:  # noqa: N802
        """Holds any value."""
        holder = _Namespace(value=copy(value))
        vars(holder).update(get=lambda: holder.value, set=lambda it: setattr(holder, "value", it))
        return holder

    def shutdown(self) -> None:
        """Does nothing."""
