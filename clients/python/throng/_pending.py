"""The types of the outbox, and of the chat views that show it."""

from dataclasses import KW_ONLY, dataclass
from datetime import datetime
from enum import Enum
from os import PathLike
from pathlib import Path

from ._errors import Error
from ._messages import Attachment, Entry, NotLoaded, Position, Quote


@dataclass(frozen=True)
class LocalFile:
    """A file for `Client.enqueue` to copy and upload. Dimensions and duration are 0 if unknown."""

    path: str | PathLike[str]
    media_type: str
    _: KW_ONLY
    name: str | None = None
    """By default, the last part of `path`."""
    width: int = 0
    height: int = 0
    duration_ms: int = 0
    thumbnail: LocalFile | None = None
    """A small picture of the file. Only its `path` and `media_type` are used."""


class SendStatus(Enum):
    """The stage of a message in the outbox."""

    WAITING = "waiting"
    """It waits for a connection or for an earlier message."""
    UPLOADING = "uploading"
    SENDING = "sending"
    FAILED = "failed"
    """It stays until `Client.retry_send` or `Client.cancel_send`."""


class CancelOutcome(Enum):
    """The result of `Client.cancel_send`."""

    CANCELLED = "cancelled"
    """The message will never be stored."""
    STORED = "stored"
    """It was too late: the cluster has stored the message."""
    MAY_BE_STORED = "may_be_stored"
    """No further attempt is made, but an earlier one may have arrived."""
    NOT_FOUND = "not_found"


@dataclass(frozen=True, kw_only=True)
class PendingMessage:
    """A message of the user that the cluster has not acknowledged."""

    group: str
    channel: str
    id: int
    """The idempotency key, which becomes `Entry.id`."""
    created_at: datetime
    """The time of writing, by this device's clock."""
    body: bytes
    content_type: str
    quote: Quote | None
    thread_root: Position | None
    attachments: list[Attachment]
    """All its files, including those that are not uploaded yet."""
    local_paths: dict[int, Path]
    """The outbox's copies, for a preview, by the id of the attachment or thumbnail."""
    status: SendStatus
    progress: tuple[int, int] | None
    """While it is uploading: the bytes sent and the total."""
    error: Error | None
    """The reason why it has failed."""

    @property
    def text(self) -> str:
        """The body decoded as UTF-8."""
        return self.body.decode(errors="replace")


@dataclass(frozen=True)
class ChatItem:
    """A row of `Chat.items`."""

    key: str
    """Unique in the list, and stable: a pending message passes its key on to its entry."""
    content: Entry | NotLoaded | PendingMessage


@dataclass(frozen=True, kw_only=True)
class ChatSplice:
    """A change to the items of a chat: `removed` items at `index` are replaced by `inserted`."""

    index: int
    removed: int
    inserted: list[ChatItem]
