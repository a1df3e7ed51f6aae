"""A process that uses the SDK and forks, as under `multiprocessing` or gunicorn. An alarm ends a process that hangs."""

import asyncio
import gc
import logging
import multiprocessing
import os
import signal
import sys
import threading

from throng import Client, Error, enable_logging

edge, ca, token, folder = sys.argv[1:]
signal.alarm(120)
logged = threading.Event()
logging.getLogger("throng").addFilter(lambda _: logged.set())
enable_logging(logging.DEBUG)


def client(store):
    return Client([edge], ca, token, store=os.path.join(folder, store), user="ann")


async def refused(call, text):
    try:
        await call
    except Error as error:
        assert text in str(error), error
    else:
        raise AssertionError(f"no error with {text!r}")


async def begin():
    await closed.connect()
    await closed.close()
    await parent.connect()
    await parent.create_group("forks")
    await parent.create_channel("forks", "general")
    return await parent.subscribe("forks", "general"), parent.chat("forks", "general")


async def work(name):
    global parent, closed, entries, chat, logged
    logged = threading.Event()
    await refused(parent.send("forks", "general", "inherited"), "parent process")
    await refused(anext(aiter(entries)), "parent process")
    await refused(anext(aiter(chat)), "parent process")
    await refused(client("parent.db").connect(), "store of its own")
    await entries.close()
    chat.close()
    await parent.close()
    del parent, closed, entries, chat
    gc.collect()
    async with client(f"{name}.db") as own:
        await own.send("forks", "general", name)
    logged.wait()


def child(name):
    signal.alarm(60)
    asyncio.run(work(name))


async def end():
    await parent.send("forks", "general", "parent")
    bodies = [(await anext(aiter(entries))).body for _ in range(4)]
    assert sorted(bodies) == [b"one", b"parent", b"raw", b"two"], bodies
    await parent.close()


parent, closed = client("parent.db"), client("closed.db")
entries, chat = asyncio.run(begin())
workers = [multiprocessing.get_context("fork").Process(target=child, args=(name,)) for name in ("one", "two")]
for worker in workers:
    worker.start()
for worker in workers:
    worker.join()
    assert worker.exitcode == 0, worker.exitcode
# These end with the shutdown of the interpreter, one of them with all that it has inherited.
for uses_sdk in (True, False):
    if (pid := os.fork()) == 0:
        signal.alarm(60)
        if uses_sdk:
            child("raw")
        sys.exit(0)
    assert os.waitpid(pid, 0)[1] == 0
asyncio.run(end())
