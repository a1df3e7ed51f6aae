"""The client's methods for attachments, over `http.client`."""

import asyncio
import secrets
from collections.abc import Awaitable, Callable, Generator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from os import PathLike, fstat
from pathlib import Path
from socket import SHUT_RDWR, socket
from typing import BinaryIO, TypeAlias
from urllib.parse import urlsplit

from ._arguments import native_channel, native_number, native_path, native_position, native_text, wrong_type
from ._calls import Calls
from ._convert import ffi
from ._errors import Error
from ._messages import Attachment, Position

Progress: TypeAlias = Callable[[int, int], object]

_CHUNK_BYTES = 64 * 1024
_PUTS_MAX = 3
_STALL_S = 60


@dataclass(frozen=True)
class UploadUrl:
    """Where to `PUT` a file, with these headers and its size as `Content-Length`."""

    url: str
    headers: dict[str, str]
    expires_in_ms: int


@dataclass(frozen=True)
class FileUrls:
    """Where to `GET` the files and thumbnails of a message, by id."""

    urls: dict[int, str]
    expires_in_ms: int


class FileMethods(Calls):
    """The methods that `Client` has for attachments. `progress` gets the bytes transferred and the total."""

    async def upload(
        self, group: str, channel: str, path: str | PathLike[str], media_type: str, *, progress: Progress | None = None
    ) -> Attachment:
        """Uploads a file, to attach it to one message of this channel. Cancelling the call ends the transfer."""
        key, media_type = native_channel(group, channel), native_text("media_type", media_type)
        source, report = Path(native_path("path", path)), _monotonic(progress)
        with await asyncio.to_thread(lambda: source.open("rb")) as file:
            attachment = Attachment(secrets.randbits(64) | 1, source.name, media_type, fstat(file.fileno()).st_size)
            failures: list[Error | None] = []
            # The cluster decides whether the file has arrived, because the response to a PUT can be lost.
            while target := await self.prepare_upload(*key, attachment.id, attachment.size, media_type):
                if len(failures) == _PUTS_MAX:
                    raise failures[-1] or _failed("the store has not kept the file")
                failures.append(await put(target.url, target.headers, file, attachment.size, report))
        return attachment

    async def download(
        self,
        group: str,
        channel: str,
        message: Position,
        id: int,
        path: str | PathLike[str],
        *,
        progress: Progress | None = None,
    ) -> None:
        """Saves an attachment or a thumbnail. A failed or cancelled download leaves `path` as it was."""
        await _save(lambda: self.file_urls(group, channel, message), id, path, progress)

    async def download_reported(
        self,
        group: str,
        channel: str,
        message: Position,
        id: int,
        path: str | PathLike[str],
        *,
        progress: Progress | None = None,
    ) -> None:
        """Like `download`, for a file of `reported_file_urls`."""
        await _save(lambda: self.reported_file_urls(group, channel, message), id, path, progress)

    async def prepare_upload(self, group: str, channel: str, id: int, size: int, media_type: str) -> UploadUrl | None:
        """Starts an upload under a random `id`. Repeat it after the `PUT`: `None` means that the file is stored."""
        upload = native_number("id", id), native_number("size", size), native_text("media_type", media_type)
        reply = await self._in_channel(group, channel, ffi.ChannelCommand.PREPARE_UPLOAD(*upload))
        return None if isinstance(reply, ffi.Reply.DONE) else UploadUrl(reply.url, reply.headers, reply.expires_in_ms)

    async def file_urls(self, group: str, channel: str, message: Position) -> FileUrls:
        """Returns short-lived download URLs for a message's attachments and thumbnails."""
        return await self._read_files(group, channel, message, reported=False)

    async def reported_file_urls(self, group: str, channel: str, message: Position) -> FileUrls:
        """Returns URLs for the files that a message's open report keeps. Needs the permission `delete_messages`."""
        return await self._read_files(group, channel, message, reported=True)

    async def _read_files(self, group: str, channel: str, message: Position, *, reported: bool) -> FileUrls:
        key, position = native_channel(group, channel), native_position("message", message)
        reply = await self._request(ffi.Command.ON_MESSAGE(*key, position, ffi.MessageCommand.READ_FILES(reported)))
        return FileUrls(reply.urls, reply.expires_in_ms)


async def _save(
    read_urls: Callable[[], Awaitable[FileUrls]], id: int, path: str | PathLike[str], progress: Progress | None
) -> None:
    id, destination, report = native_number("id", id), Path(native_path("path", path)), _monotonic(progress)
    if (url := (await read_urls()).urls.get(id)) is None:
        raise Error("the message has no such file", "target_unknown")
    with _atomic_write(destination) as file:
        if failure := await _run("GET", url, {}, file, report):
            raise failure


async def put(url: str, headers: dict[str, str], file: BinaryIO, size: int, report: Progress) -> Error | None:
    """Makes one attempt to upload a file. Returns the failure, if any."""
    return await _run("PUT", url, headers | {"Content-Length": str(size)}, file, report)


def _failed(reason: str) -> Error:
    return Error(f"the transfer has failed: {reason}", "transfer_failed", temporary=True)


def _monotonic(progress: Progress | None) -> Progress:
    """Hides that a retry starts again at 0."""
    if progress is not None and not callable(progress):
        raise wrong_type("progress", "a function", progress)
    reported = 0

    def report(done: int, total: int) -> None:
        nonlocal reported
        if progress is not None and done > reported:
            progress(reported := done, max(done, total))

    return report


@contextmanager
def _atomic_write(path: Path) -> Iterator[BinaryIO]:
    partial = path.parent / f".{secrets.token_hex(8)}.part"
    try:
        with partial.open("xb") as file:
            yield file
        partial.replace(path)
    finally:
        partial.unlink(missing_ok=True)


async def _run(method: str, url: str, headers: dict[str, str], file: BinaryIO, report: Progress) -> Error | None:
    """Runs each blocking step on a thread, and `report` on the event loop. Returns the failure, if any."""
    sockets: list[socket] = []
    thread, steps = ThreadPoolExecutor(1), _transfer(method, url, headers, file, sockets.append)
    try:
        while True:
            try:
                step = await asyncio.wrap_future(thread.submit(lambda: next(steps, None)))
            except (OSError, HTTPException, ValueError) as error:
                # Only the texts of these errors never quote the URL, which grants access.
                return _failed(str(error) if isinstance(error, OSError) else type(error).__name__)
            if step is None:
                return None
            report(*step)
    finally:
        for sock in sockets:
            # Wakes a step that is blocked on a silent network, and would delay the interpreter's exit.
            with suppress(OSError):
                socket.shutdown(sock, SHUT_RDWR)
        thread.submit(steps.close)
        thread.shutdown(wait=False)


def _transfer(
    method: str, url: str, headers: dict[str, str], file: BinaryIO, on_connect: Callable[[socket], None]
) -> Generator[tuple[int, int]]:
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https"):
        raise OSError("the URL is not HTTP")
    connect = HTTPSConnection if parts.scheme == "https" else HTTPConnection
    with closing(connect(parts.netloc, timeout=_STALL_S)) as connection:
        connection.request(method, f"{parts.path}?{parts.query}", headers=headers)
        on_connect(connection.sock)
        file.seek(0)
        while method == "PUT" and (chunk := file.read(_CHUNK_BYTES)):
            connection.send(chunk)
            yield file.tell(), int(headers["Content-Length"])
        with connection.getresponse() as response:
            if response.status != 200:
                raise OSError(f"the store has answered {response.status}")
            total = response.length or 0
            while method == "GET" and (chunk := response.read(_CHUNK_BYTES)):
                file.write(chunk)
                yield file.tell(), total
            if method == "GET" and file.tell() < total:
                raise OSError("the response is incomplete")
