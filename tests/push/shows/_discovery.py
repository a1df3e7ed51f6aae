"""Validates requests against Google's discovery document of FCM."""

import json
import re
import sys
import zipfile
from collections.abc import Iterator

from harness import Json

from ._tools import installed

PACKAGE = "google-api-python-client==2.204.1"
TYPES = {"object": dict, "array": list, "string": str, "boolean": bool, "integer": int}


class Discovery:
    def __init__(self) -> None:
        pip = [sys.executable, "-m", "pip", "download", "--quiet", "--disable-pip-version-check", "--no-deps", PACKAGE]
        home = installed(PACKAGE.replace("==", "-"), lambda home: [*pip, "--dest", str(home)])
        with zipfile.ZipFile(next(home.glob("*.whl"))) as wheel:
            document = json.loads(wheel.read("googleapiclient/discovery_cache/documents/fcm.v1.json"))
        self.revision: str = document["revision"]
        self.send: Json = document["resources"]["projects"]["resources"]["messages"]["methods"]["send"]
        self._schemas: Json = document["schemas"]

    def violations(self, body: object) -> list[str]:
        """The ways in which the body of a `send` request differs from its schema. An unknown field is one."""
        return list(self._violations(body, self.send["request"], "request"))

    def _violations(self, value: object, schema: Json, path: str) -> Iterator[str]:
        schema = self._schemas.get(schema.get("$ref", ""), schema)
        if schema["type"] == "any":
            return
        if type(value) is not TYPES[schema["type"]]:
            yield f"{path} is not of the type {schema['type']}"
        elif isinstance(value, dict):
            for key, item in value.items():
                if field := schema.get("properties", {}).get(key, schema.get("additionalProperties")):
                    yield from self._violations(item, field, f"{path}.{key}")
                else:
                    yield f"{path}.{key} is unknown"
        elif isinstance(value, list):
            for item in value:
                yield from self._violations(item, schema["items"], f"{path}[]")
        elif value not in schema.get("enum", [value]):
            yield f"{path} is not one of {schema['enum']}"
        elif schema.get("format") == "google-duration" and not re.fullmatch(r"\d+(\.\d{1,9})?s", str(value)):
            yield f"{path} is not a duration"
        elif schema.get("format") == "int32" and isinstance(value, int) and not -(2**31) <= value < 2**31:
            yield f"{path} exceeds 32 bits"
