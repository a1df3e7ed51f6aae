"""Conversions between `datetime` and the protocol's Unix milliseconds."""

from datetime import UTC, datetime, timedelta

MILLISECOND = timedelta(milliseconds=1)

_EPOCH = datetime.fromtimestamp(0, UTC)
_LAST_MS = (datetime.max.replace(tzinfo=UTC) - _EPOCH) // MILLISECOND


def from_millis(ms: int) -> datetime:
    """Saturates, because a permanent mute ends after the year 9999."""
    return _EPOCH + min(ms, _LAST_MS) * MILLISECOND


def to_millis(time: datetime) -> int:
    """A naive time is local time, as in the standard library."""
    try:
        aware = time if time.tzinfo else time.astimezone()
    except OverflowError, OSError, ValueError:
        # The system has no time zone for `datetime.min` and `datetime.max`, where the offset does not matter.
        aware = time.replace(tzinfo=UTC)
    return max(0, (aware - _EPOCH) // MILLISECOND)
