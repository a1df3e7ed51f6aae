"""Downloads files. An export's addresses are untrusted, so a download starts only at a host of the service."""

import argparse
import json
import os
import re
import string
import time
import urllib.request
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from email.utils import parsedate_to_datetime
from http.client import HTTPException, HTTPResponse
from pathlib import Path
from urllib.error import URLError
from urllib.parse import quote, urljoin

from errors import BadInput

ATTEMPTS, REDIRECTS_MAX, TIMEOUT_SECONDS, WAIT_SECONDS_MAX = 5, 5, 60, 600
# A host is given up after this many files in a row have used all their attempts.
FAILURES_MAX = 3
# A transfer may take TIMEOUT_SECONDS, and one more second for each of these many bytes that have arrived.
BYTES_PER_SECOND_MIN = 4 << 10
# Stricter than any URL parser, so that none can see another host: no user name, backslash or escape.
ORIGIN = re.compile(r"https?://[A-Za-z0-9.-]+(?::[0-9]{1,5})?(?=[/?]|\Z)")
HTML = re.compile(rb"(?:\xef\xbb\xbf)?\s*<(?:!doctype html|html)", re.IGNORECASE)


class Failed(Exception):
    """The file stays missing in this run."""


class Exhausted(Failed):
    """All attempts have failed."""


class Busy(Exception):
    """Another attempt may succeed, but not before `seconds`."""

    def __init__(self, problem: str, seconds: int = 0) -> None:
        super().__init__(problem)
        self.seconds = seconds


def origin(url: str) -> str:
    """The scheme, host and port of an HTTP address, or else the empty string."""
    match = ORIGIN.match(url)
    return match[0].lower() if match else ""


def host(text: str) -> str:
    """The value of `--download-host`."""
    if not (found := origin(text if "://" in text else f"https://{text}")):
        raise argparse.ArgumentTypeError("expected a host, such as files.example.com or https://example.com:8443")
    return found


def retry_seconds(header: str) -> int:
    """The value of `Retry-After`, which is a number of seconds or a date; 0 if it is neither."""
    if re.fullmatch("[0-9]{1,9}", header):
        return int(header)
    with suppress(ArithmeticError, TypeError, ValueError):
        return max(0, int(parsedate_to_datetime(header).timestamp() - time.time()) + 1)
    return 0


@contextmanager
def writing(target: Path) -> Iterator[None]:
    """Ends the conversion if the disk fails, which no retry of a request would mend."""
    try:
        yield
    except OSError as error:
        raise BadInput(f"{target}: {error.strerror}; finished downloads are kept") from None


def read_token(path: Path | None, variable: str) -> str:
    data = path.read_bytes() if path else os.environ.get(variable, "").encode(errors="replace")
    token = data.decode(json.detect_encoding(data), "replace").strip()
    if not re.fullmatch("[!-~]+" if path else "[!-~]*", token):
        raise BadInput(f"{path or variable} must hold the token and nothing else")
    return token


class Downloader:
    """`hosts` is a pattern for the origins of the service."""

    def __init__(self, hosts: str, token: str, bytes_max: int, wait: Callable[[float], None] = time.sleep) -> None:
        self.hosts, self.token, self.bytes_max, self.wait = re.compile(hosts), token, bytes_max, wait
        self.failures: Counter[str] = Counter()
        self.clock: Callable[[], float] = time.monotonic
        # The default opener would read file: URLs, and follow redirects with their headers.
        self.opener = urllib.request.OpenerDirector()
        proxies = {scheme: proxy for scheme, proxy in urllib.request.getproxies().items() if scheme == "https"}
        self.opener.add_handler(urllib.request.ProxyHandler(proxies))
        self.opener.add_handler(urllib.request.HTTPHandler())
        self.opener.add_handler(urllib.request.HTTPSHandler())

    def fetch(self, url: str, target: Path, size: int | None = None, has_failed: bool = False) -> None:
        """Retries with exponential backoff. `target` is complete only if this returns. `size` is the export's.

        A file that `has_failed` in an earlier run does not count against its host, or a few would block the rest.
        """
        if not (first := origin(url)) or not self.hosts.fullmatch(first):
            raise Failed("the address is not at a host of the service; see --download-host")
        if self.failures[first] >= FAILURES_MAX:
            raise Failed("not tried, because the host keeps failing")
        for attempt in range(ATTEMPTS):
            try:
                with self.open(url) as response:
                    self.save(response, target, size)
                self.failures[first] = 0
                return
            except Busy as error:
                busy = error
            except (OSError, HTTPException) as error:
                # The text of some of these errors has the address, and so its token.
                cause = error.reason if isinstance(error, URLError) else error
                busy = Busy(f"the transfer failed: {getattr(cause, 'strerror', None) or 'no complete response'}")
            except ValueError:
                raise Failed("the address is invalid") from None
            if attempt + 1 < ATTEMPTS:
                self.wait(min(max(busy.seconds, 1 << attempt), WAIT_SECONDS_MAX))
        self.failures[first] += not has_failed
        raise Exhausted(str(busy))

    def open(self, url: str) -> HTTPResponse:
        first = origin(url)
        token = self.token if re.fullmatch(r"https://.*|http://127\.0\.0\.1(:\d+)?", first) else ""
        for _ in range(REDIRECTS_MAX + 1):
            headers = {"User-Agent": "throng-convert", **({"Authorization": f"Bearer {token}"} if token else {})}
            request = urllib.request.Request(quote(url, safe=string.punctuation), headers=headers)
            response: HTTPResponse = self.opener.open(request, timeout=TIMEOUT_SECONDS)
            if response.status == 200:
                return response
            response.close()
            problem, after = f"the server answered {response.status}", response.headers.get("Retry-After", "")
            if response.status in (408, 429) or response.status >= 500:
                raise Busy(problem, retry_seconds(after))
            if response.status not in (301, 302, 303, 307, 308):
                raise Failed(problem)
            url = urljoin(url, response.headers.get("Location", ""))
            if not (found := origin(url)) or not (found.startswith("https:") or self.hosts.fullmatch(found)):
                raise Failed("the server redirects to an address without https")
            token = token if found == first else ""
        raise Failed("the server redirects too often")

    def save(self, response: HTTPResponse, target: Path, size: int | None) -> None:
        # Without a length or chunks, a broken connection looks like the end of the file.
        expected = size if response.length is None else response.length
        is_html, written = response.headers.get_content_type() == "text/html", 0
        too_large, start = Failed(f"the file is larger than {self.bytes_max >> 20} MiB"), self.clock()
        if (response.length or 0) > self.bytes_max:
            raise too_large
        with writing(target):
            file = target.open("w+b", buffering=0)
        with file:
            # Unlike `read`, this returns after one segment, so a server cannot hold the download with a trickle.
            while chunk := response.read1(1 << 20):
                if (written := written + len(chunk)) > self.bytes_max:
                    raise too_large
                if self.clock() - start > TIMEOUT_SECONDS + written / BYTES_PER_SECOND_MIN:
                    raise Busy("the transfer is too slow")
                with writing(target):
                    while chunk:
                        chunk = chunk[file.write(chunk) :]
            with writing(target):
                # Later runs trust the file, also after a power cut.
                os.fsync(file.fileno())
                file.seek(0)
                is_html |= bool(HTML.match(file.read(1 << 10)))
        if is_html and written != size and response.headers.get_content_disposition() != "attachment":
            raise Failed("the server sent a web page, probably for signing in; check the token")
        if not response.chunked and written != expected:
            raise Busy("the transfer failed: no complete response")
        if not written:
            raise Failed("the file is empty")
