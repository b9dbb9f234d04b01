"""Pools, executors, processes, threads and asyncio."""

import asyncio
import concurrent.futures as futures
import contextvars
import ctypes
import io
import multiprocessing as mp
import os
import queue
import random
import threading
import time
import warnings
from multiprocessing.dummy import Pool as DummyPool
from multiprocessing.pool import ThreadPool
from pathlib import Path

import numpy as np
from tqdm import tqdm
from tqdm.contrib.concurrent import process_map, thread_map

FACTOR = 1


def square(n):
    return n * n


def invert(n):
    return 1 / n


def grow(items):
    items.append(len(items))
    return items


def set_factor(factor):
    global FACTOR
    FACTOR = factor


def scale(n):
    return n * FACTOR


def draw(seed):
    random.seed(seed)
    np.random.seed(seed)
    return random.random(), float(np.random.rand())


def touch(name):
    Path(name).touch()


def produce(channel):
    row = []
    for n in range(5):
        row.append(n)
        channel.put(list(row))
    channel.put(None)


def consume(tasks, results):
    for item in iter(tasks.get, None):
        results.put(sum(item))


def count(total, cells, lock):
    with lock, total.get_lock():
        total.value += 2**40
        cells[:] = [cell + 0.5 for cell in cells[:]]


def record(table, rows, n):
    table[n] = n * n
    rows.append(n)


def answer(connection):
    connection.send(connection.recv() * 2)
    connection.close()


class Doubler(mp.Process):
    def __init__(self, results):
        super().__init__(name="doubler")
        self.results, self.number = results, 21

    def run(self):
        self.number *= 2
        self.results.put((mp.current_process().name, self.number))
        raise SystemExit(3)


def error_of(call):
    try:
        call()
    except Exception as error:
        return type(error).__name__
    return None


def pools():
    random.seed(1)
    np.random.seed(1)
    items = [0]
    with mp.Pool(2, set_factor, (10,)) as pool:
        print("map", pool.map(square, range(20)), pool.map(square, []))
        print("starmap", pool.starmap(pow, [(2, 3), (3, 2)]))
        print("imap", list(pool.imap(square, range(4))), sorted(pool.imap_unordered(abs, [-2, 1])))
        print("copies", pool.apply(grow, (items,)), items)
        print("initializer", pool.map(scale, [1, 2]), FACTOR)
        print("random", pool.map(draw, [5]), random.random(), float(np.random.rand()))
        print("error", error_of(lambda: pool.map(invert, [1, 0])))
        seen = []
        pool.apply_async(square, (3,), callback=seen.append).wait()
        failed = pool.apply_async(invert, (0,), error_callback=lambda e: seen.append(type(e)))
        failed.wait()
        print("callbacks", seen, failed.successful())
    print("closed", error_of(lambda: pool.map(square, [1])), error_of(lambda: mp.Pool(0)))
    pool = mp.get_context("spawn").Pool(mp.cpu_count())
    pool.imap(touch, ["touched"])
    pool.close()
    pool.join()
    print("unread imap", Path("touched").exists())
    with ThreadPool(2) as threads, DummyPool(2) as dummies:
        print("thread pools", threads.apply(grow, (items,)) is items, dummies.map(square, [3]))


def executors():
    items = [0]
    with futures.ProcessPoolExecutor(2, initializer=set_factor, initargs=(3,)) as pool:
        print("processes", list(pool.map(scale, range(5), chunksize=2)), FACTOR)
        print("copies", pool.submit(grow, items).result(), items)
        print("error", repr(type(pool.submit(invert, 0).exception())))
    print("shut down", error_of(lambda: pool.submit(square, 1)))
    with futures.ThreadPoolExecutor(4) as pool:
        waiting = [pool.submit(square, n) for n in range(4)]
        print("threads", sorted(future.result() for future in futures.as_completed(waiting)))
        print("shared", pool.submit(grow, items).result() is items, len(futures.wait(waiting).done))
        print("nested", pool.submit(lambda: pool.submit(square, 7).result()).result())


def processes():
    tasks, results = mp.Queue(2), mp.Queue()
    started = [mp.Process(target=consume, args=(tasks, results))]
    started.append(mp.Process(target=produce, args=(tasks,)))
    for process in started:
        process.start()
    print("queues", [results.get() for _ in range(5)])
    for process in started:
        process.join()
    print("ended", [(process.exitcode, process.is_alive()) for process in started])
    doubler = Doubler(results)
    doubler.start()
    doubler.join()
    print("subclass", results.get(), doubler.number, doubler.exitcode, mp.current_process().name)
    total, cells, lock = mp.Value("l", 1), mp.Array(ctypes.c_double, 2), mp.Lock()
    for _ in range(2):
        process = mp.Process(target=count, args=(total, cells, lock))
        process.start()
        process.join()
    print("values", total.value, cells[:], np.frombuffer(cells.get_obj()).tolist())
    here, there = mp.Pipe()
    process = mp.Process(target=answer, args=(there,))
    process.start()
    here.send([1])
    print("pipe", here.recv())
    process.join()
    with mp.Manager() as manager, mp.Pool(2) as pool:
        table, rows = manager.dict(), manager.list()
        pool.starmap(record, [(table, rows, n) for n in range(3)])
        print("manager", sorted(table.items()), sorted(rows))


def threads():
    found = []
    thread = threading.Thread(
        target=lambda: found.append(threading.current_thread().name), name="a"
    )
    thread.start()
    thread.join()
    print("thread", found, thread.is_alive(), threading.current_thread().name)
    tasks, results = queue.Queue(), queue.SimpleQueue()
    consumer = threading.Thread(target=consume, args=(tasks, results))
    consumer.start()
    produce(tasks)
    print("consumer", [results.get() for _ in range(5)])
    consumer.join()

    def work():
        while True:
            found.append(jobs.get())
            jobs.task_done()

    jobs = queue.Queue()
    watchdog = threading.Timer(60, os._exit, (9,))
    for _ in range(200):
        threading.Thread(target=work, daemon=True).start()
    for n in range(3):
        jobs.put(n)
    jobs.join()
    print("daemon", sorted(found[1:]), error_of(lambda: tasks.get(timeout=0.01)))
    rung = threading.Event()
    watchdog.start()
    threading.Timer(0.01, rung.set).start()
    print("timers", rung.wait(30))
    watchdog.cancel()
    lock = threading.Lock()
    with lock:
        print("lock", lock.acquire(False), lock.acquire(timeout=0.01), end=" ")
        threading.Timer(0.01, lock.release).start()
        print(lock.acquire())


async def coroutines():
    order = []

    async def after(seconds):
        await asyncio.sleep(seconds)
        order.append(seconds)
        return seconds

    print("gather", await asyncio.gather(after(0.2), after(0.01), after(0.1)), order)
    channel = asyncio.Queue(1)

    async def feed():
        for n in range(3):
            await channel.put(n)

    feeder = asyncio.create_task(feed())
    print("queue", [await channel.get() for _ in range(3)], await feeder)
    variable = contextvars.ContextVar("variable")
    variable.set(5)
    print("to_thread", await asyncio.to_thread(variable.get))
    print("own loop", await asyncio.to_thread(asyncio.run, after(0)))
    began = time.monotonic()
    try:
        await asyncio.wait_for(asyncio.sleep(600), 0.05)
    except asyncio.TimeoutError:
        print("timeout", time.monotonic() > began)


def progress_bars():
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        print("tqdm", sum(tqdm(range(4), file=io.StringIO())))
        quiet = {"file": io.StringIO(), "max_workers": 2}
        print("maps", thread_map(square, [2], **quiet), process_map(square, [3], **quiet))


if __name__ == "__main__":
    pools()
    executors()
    processes()
    threads()
    asyncio.run(coroutines())
    progress_bars()
    threading.Timer(0.01, print, ("after the end",)).start()
