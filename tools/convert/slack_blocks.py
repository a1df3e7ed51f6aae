"""Renders Slack's blocks and cards as mrkdwn, the markup of a message's `text`."""

import html
import re
from typing import Any

from history import Json

STYLES = (("code", "`"), ("italic", "_"), ("bold", "*"), ("strike", "~"))
# The parts of sections, headers, context lines, inputs and unknown blocks, in the order in which Slack shows them.
PARTS = ("title", "subtitle", "label", "text", "body", "description", "fields", "elements", "accessory", "options")
PLACEHOLDER = re.compile(r"This (content|message) (can.t be displayed|contains interactive elements)\.?")


def escaped(text: Any) -> str:
    return html.escape(str(text or ""), quote=False)


def link(url: str | None, caption: str = "") -> str:
    if not url:
        return caption
    return f"<{escaped(url).replace('|', '%7C')}|{' '.join(re.sub('[<>]', '', caption).split())}>"


def lines(parts: list[Any]) -> str:
    return "\n".join(part for part in parts if part)


def inline(element: Json) -> str:
    kind = element.get("type")
    if kind in ("user", "channel"):
        return f"<@{element['user_id']}>" if kind == "user" else f"<#{element['channel_id']}>"
    if kind in ("broadcast", "usergroup"):
        return f"<!{element['range']}>" if kind == "broadcast" else f"<!subteam^{element['usergroup_id']}|@group>"
    if kind == "emoji":
        return f":{element['name']}:"
    text = escaped(element.get("text") or element.get("fallback") or element.get("value"))
    if element.get("url"):
        return link(element["url"], text)
    for style, mark in STYLES:
        if (element.get("style") or {}).get(style):
            # A mark must touch its text, and does not span lines.
            text = re.sub(r"\S(?:.*\S)?", rf"{mark}\g<0>{mark}", text)
    return text


def render(block: Any) -> str:
    if not isinstance(block, dict):
        return lines([render(part) for part in block]) if isinstance(block, list) else escaped(block)
    kind, elements = block.get("type"), block.get("elements") or []
    if kind == "mrkdwn":
        return str(block.get("text") or "")
    if kind in ("rich_text_section", "rich_text_quote", "rich_text_preformatted"):
        text = "".join(inline(element) for element in elements).rstrip("\n")
        if kind == "rich_text_quote":
            return re.sub("(?m)^", "&gt; ", text) + "\n"
        return f"```{text}```" if text and kind == "rich_text_preformatted" else text
    if kind == "rich_text_list":
        indent, is_ordered = "    " * min(int(block.get("indent") or 0), 8), block.get("style") == "ordered"
        items = enumerate(elements, int(block.get("offset") or 0) + 1)
        return lines([f"{indent}{f'{number}.' if is_ordered else '-'} {render(item)}" for number, item in items])
    if kind == "table":
        return lines([" | ".join(render(cell).replace("\n", " ") for cell in row) for row in block.get("rows") or []])
    if kind == "image":
        url = block.get("image_url") or (block.get("slack_file") or {}).get("url")
        return link(url, render(block.get("title") or block.get("alt_text")))
    if kind == "context":  # Its images are icons.
        return " ".join(render(element) for element in elements if element.get("type") != "image")
    text = lines([render(block.get(key)) for key in PARTS])
    if kind == "header" and text:
        return f"*{text}*"
    return link(block.get("url") or block.get("title_url") or block.get("video_url"), text)


def words(text: str) -> set[str]:
    return set(re.findall(r"[^\W_]+", text))


def body(item: Json, is_app: bool) -> str:
    """A person's `text` equals the rich text. An app's may be a copy of its blocks, a summary or a placeholder."""
    text, parts = item.get("text") or "", []
    for block in item.get("blocks") or []:
        if not (text and block.get("type") == "rich_text" and (not is_app or words(render(block)) <= words(text))):
            parts.append(render(block))
    if is_app and (shown := lines(parts)) and (PLACEHOLDER.fullmatch(text) or words(text) <= words(shown)):
        return shown
    return lines([text, *(part for part in parts if part not in text)])


def card(item: Json) -> str:
    """A classic attachment, or a forwarded message."""
    inner = [block for part in item.get("message_blocks") or [] for block in part["message"].get("blocks") or []]
    parts = [item.get("pretext"), item.get("author_name"), link(item.get("title_link"), item.get("title") or "")]
    parts.append(body({"text": item.get("text"), "blocks": item.get("blocks") or inner}, is_app=not inner))
    for field in item.get("fields") or []:
        parts.append(": ".join(str(field[key]) for key in ("title", "value") if field.get(key) not in (None, "")))
    parts += [link(action["url"], action.get("text") or "") for action in item.get("actions") or [] if "url" in action]
    parts += [link(item.get("image_url")), not item.get("is_msg_unfurl") and item.get("footer")]
    return lines(parts) or item.get("fallback") or ""
