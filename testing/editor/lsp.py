"""Talks to rust-analyzer as an editor does."""

import json
import os
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

# The errors with which the server asks for a request to be repeated.
OUTDATED = (-32801, -32802)
# The severity of a warning. Higher ones are hints, such as the one that dims inactive code.
WARNING = 2


@dataclass(frozen=True, order=True)
class Place:
    """The start of a word in a file."""

    uri: str
    line: int
    column: int

    @staticmethod
    def of(file: Path, before: str, word: str) -> "Place":
        """Finds the only `word` that follows `before`."""
        text = file.read_text()
        if text.count(before + word) != 1:
            raise ValueError(f"{before + word!r} does not occur once in {file}")
        lines = text[: text.index(before + word) + len(before)].split("\n")
        return Place(file.as_uri(), len(lines) - 1, len(lines[-1]))

    @staticmethod
    def at(uri: str, span: Any) -> "Place":
        return Place(uri, span["start"]["line"], span["start"]["character"])

    def parameters(self, offset: int = 1) -> dict[str, Any]:
        return {"textDocument": {"uri": self.uri}, "position": {"line": self.line, "character": self.column + offset}}


class Editor:
    """A running rust-analyzer that has loaded a workspace."""

    def __init__(self, workspace: Path) -> None:
        program = os.environ.get("RUST_ANALYZER", "rust-analyzer")
        self.server = subprocess.Popen([program], cwd=workspace, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        literals = {"codeActionLiteralSupport": {"codeActionKind": {"valueSet": ["quickfix", "refactor"]}}}
        self.request(
            "initialize",
            processId=os.getpid(),
            rootUri=workspace.as_uri(),
            initializationOptions={"checkOnSave": False, "cachePriming": {"enable": False}},
            capabilities={"experimental": {"serverStatusNotification": True}, "textDocument": {"codeAction": literals}},
        )
        self.send(method="initialized", params={})
        self.receive(lambda it: it.get("method") == "experimental/serverStatus" and it["params"]["quiescent"])

    def close(self) -> None:
        self.server.kill()
        self.server.wait()

    def diagnostics(self, file: Path) -> list[str]:
        """Returns the errors and warnings in a file."""
        document = {"uri": file.as_uri()}
        opened = {**document, "languageId": "rust", "version": 1, "text": file.read_text()}
        self.send(method="textDocument/didOpen", params={"textDocument": opened})
        result = self.request("textDocument/diagnostic", textDocument=document)
        serious = (item for item in result["items"] if item["severity"] <= WARNING)
        return [f"{item['range']['start']['line'] + 1}: {item['message']}" for item in serious]

    def hover(self, place: Place) -> str:
        result = self.request("textDocument/hover", **place.parameters())
        return str(result["contents"]["value"]) if result else ""

    def completions(self, place: Place) -> set[str]:
        result = self.request("textDocument/completion", **place.parameters(offset=0))
        return {item.get("filterText", item["label"]) for item in result["items"]} if result else set()

    def go_to(self, place: Place, target: str) -> set[Place]:
        """`target` is `definition` or `declaration`."""
        result = self.request(f"textDocument/{target}", **place.parameters())
        return {Place.at(found["uri"], found["range"]) for found in result or []}

    def references(self, place: Place) -> set[Place]:
        result = self.request("textDocument/references", **place.parameters(), context={"includeDeclaration": True})
        return {Place.at(found["uri"], found["range"]) for found in result or []}

    def renamed(self, place: Place, name: str) -> set[Place]:
        """Returns the places that a rename would change."""
        result = self.request("textDocument/rename", **place.parameters(), newName=name)
        changes = result["documentChanges"] if result else []
        return {Place.at(it["textDocument"]["uri"], edit["range"]) for it in changes for edit in it["edits"]}

    def assist(self, place: Place, title: str) -> str:
        """Returns the text of the file after the assist with this title."""
        position = place.parameters()["position"]
        span = {"start": position, "end": position}
        document = {"uri": place.uri}
        actions = self.request("textDocument/codeAction", textDocument=document, range=span, context={"diagnostics": []})
        [change] = next(action for action in actions if action["title"] == title)["edit"]["documentChanges"]
        lines = Path(place.uri.removeprefix("file://")).read_text().splitlines(keepends=True)

        def offset(at: Any) -> int:
            return sum(map(len, lines[: at["line"]])) + int(at["character"])

        text = "".join(lines)
        for edit in sorted(change["edits"], key=lambda edit: offset(edit["range"]["start"]), reverse=True):
            text = text[: offset(edit["range"]["start"])] + edit["newText"] + text[offset(edit["range"]["end"]) :]
        return text

    def request(self, method: str, **params: Any) -> Any:
        """Returns the result, or `None` if the server refuses the request."""
        while True:
            self.send(id=1, method=method, params=params)
            response = self.receive(lambda message: "id" in message)
            if response.get("error", {}).get("code") not in OUTDATED:
                return response.get("result")

    def send(self, **message: Any) -> None:
        assert self.server.stdin
        body = json.dumps({"jsonrpc": "2.0", **message}).encode()
        self.server.stdin.write(b"Content-Length: %d\r\n\r\n" % len(body) + body)
        self.server.stdin.flush()

    def receive(self, is_wanted: Callable[[Any], bool]) -> Any:
        assert self.server.stdout
        while header := self.server.stdout.readline():
            size = int(header.split(b":")[1])
            message = json.loads(self.server.stdout.read(size + len(b"\r\n")))
            if "method" in message and "id" in message:
                self.send(id=message["id"], result=None)
            elif is_wanted(message):
                return message
        raise EOFError("rust-analyzer has ended")
