"""The converters' errors, and their wording for users."""

import gzip
import json
import sqlite3
import zipfile
import zlib

# What Python raises for a document of another shape than the converter expects, and for a damaged archive.
MALFORMED = (ArithmeticError, AttributeError, LookupError, RecursionError, TypeError, ValueError)
DAMAGED = (EOFError, gzip.BadGzipFile, zipfile.BadZipFile, zlib.error)


class BadInput(Exception):
    """Ends the conversion with one line and the exit code 2."""


class Unreadable(ValueError):
    """One line or message is invalid. The conversion sets it aside and continues."""


def reason(error: Exception) -> str:
    if isinstance(error, KeyError):
        return f"the field {error} is missing"
    if isinstance(error, json.JSONDecodeError):
        return f"invalid JSON at character {error.pos + 1}"
    if isinstance(error, UnicodeError):
        return "the text is not valid UTF-8 or UTF-16"
    if isinstance(error, DAMAGED):
        return "the file is damaged or incomplete, or is not an archive"
    if isinstance(error, (Unreadable, OSError, sqlite3.Error)):
        return str(getattr(error, "strerror", None) or error)
    return "a field has an unexpected type or value"
