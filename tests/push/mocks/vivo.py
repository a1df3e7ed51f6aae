"""vivo Push.

Sources: vivo's server API 2.9.2 (dev.vivo.com.cn/documentCenter/doc/362), read in excerpts of copies and in clients
that quote it, such as github.com/cossim/vivo-push.
"""

import hashlib
import uuid

from harness import Json, Request, Response, Show

from . import fields as f
from .vendor import Content, Key, Vendor

APP_ID = 105500001
APP_KEY = "0c9e4b7a1d3f4e68a2b5c8d1f7e0a394"


def _width(value: str) -> int:
    """A Chinese character counts twice, and an emoji once."""
    return sum(2 if "\u2e80" <= char <= "\uffef" and not "\ufe00" <= char <= "\ufe0f" else 1 for char in value)


def _message(least_ttl_s: int, **required: f.Rule) -> f.Rule:
    return f.record(
        {"title": f.text(40, _width), "content": f.text(100, _width), "category": f.one_of("IM")}
        # SDKs from version 480 on have no skipType 3.
        | {"notifyType": f.one_of(1, 2, 3, 4), "skipType": f.one_of(1, 2, 4)}
        | COMMON
        | required,
        timeToLive=f.integer(least_ttl_s, 7 * f.DAY_S),
        skipContent=f.text(1024),
        networkType=f.one_of(-1, 1),
        classification=f.one_of(1),
        clientCustomMap=f.strings(10),
        notifyId=f.integer(1, f.INT32_MAX),
        pushMode=f.one_of(0),
        foregroundShow=f.boolean,
    )


COMMON = {"appId": f.one_of(APP_ID), "requestId": f.text(64)}
LOGIN = f.record(
    # The document declares an int; its clients also send a string.
    {"appId": f.one_of(APP_ID, str(APP_ID)), "appKey": f.one_of(APP_KEY), "timestamp": f.recent_ms, "sign": f.text()}
)
RULES = {
    "/message/send": _message(60, regId=f.text()),
    "/message/saveListPayload": _message(900),
    "/message/pushToList": f.record(
        COMMON | {"regIds": f.array(f.text(), 2, 1000), "taskId": f.text()}, pushMode=f.one_of(0)
    ),
}


def _result(code: int, description: str = "请求成功", **more: object) -> Response:
    return Response.json({"result": code, "desc": description} | more)


def _content(body: Json) -> Content:
    extras = body.get("clientCustomMap", {})
    f.require(sum(map(f.utf16, [*extras, *extras.values()])) <= 1024, "clientCustomMap has over 1,024 characters")
    f.require(body["skipType"] == 1 or "skipContent" in body, "the click has no target")
    return Content(body["title"], body["content"], extras, body.get("notifyId"))


class Vivo(Vendor):
    kind = "vivo"
    codes = {Key.REFUSED: "10206", Key.FOREIGN: "status 1"}
    login_path = "/message/auth"
    expired = _result(10000, "权限认证失败")

    def __init__(self, show: Show, key: Key = Key.RIGHT) -> None:
        super().__init__(show, key)
        self._request_ids: set[str] = set()
        self._tasks: dict[tuple[Key, str], Content] = {}

    def settings(self) -> Json:
        return {"app_id": str(APP_ID), "app_key": APP_KEY}

    def token_text(self, digits: str) -> str:
        return f"1{int(digits, 16) % 10**22:022}"

    def fewest_requests(self, devices: int) -> int:
        # A list needs a saved message first. Those have a daily quota, which throng does not spend on small audiences.
        return devices if devices < 50 else super().fewest_requests(devices) + 1

    def respond(self, request: Request) -> Response:
        body = f.json_body(request)
        if request.path == self.login_path:
            return self._login(body)
        f.require(request.path in RULES, "unknown path")
        key = self.session(request.headers["authToken"])
        RULES[request.path](body)
        f.require(body["requestId"] not in self._request_ids, "requestId was used before")
        self._request_ids.add(body["requestId"])
        task = str(uuid.uuid4().int >> 68)
        if "regIds" in body:
            f.require((key, body["taskId"]) in self._tasks, "this app has no such taskId")
            invalid = self._deliver(key, body["regIds"], self._tasks[key, body["taskId"]])
            return _result(0, requestId=body["requestId"], invalidUsers=invalid)
        if "regId" not in body:
            self._tasks[key, task] = _content(body)
        elif invalid := self._deliver(key, [body["regId"]], _content(body)):
            return _result(10302, "regId 不合法", invalidUser=invalid[0])
        return _result(0, taskId=task)

    def refuse(self, problem: str) -> Response:
        # vivo has a code for each field. The mock uses one of that range for all.
        return _result(10060, problem)

    def _login(self, body: Json) -> Response:
        LOGIN(body)
        signed = f"{APP_ID}{APP_KEY}{body['timestamp']}"
        key = self.authenticate(body["sign"], lambda secret: hashlib.md5((signed + secret).encode()).hexdigest())
        return _result(10206, "sign 不正确") if key is Key.REFUSED else _result(0, authToken=self.open_session(key))

    def _deliver(self, key: Key, tokens: list[str], content: Content) -> list[Json]:
        # 1: the id does not exist; 2: the app was uninstalled.
        return [
            {"userid": token, "status": 1 if key is Key.FOREIGN else 1 + int(token) % 2}
            for token in self.deliver(key, tokens, content)
        ]
