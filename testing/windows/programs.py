"""Runs the examples and a new project under Wine. `run` starts this script on Linux, and builds the programs first."""

import http.client
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

FOLDER = Path(__file__).resolve().parent
ROOT = FOLDER.parent.parent
WINDOWS_BINARIES = Path(os.environ["WINDOWS_BINARIES"])
TIMEOUT = 300

WORKER = """
import asyncio, logging, sys
import api, rpcnet

class Greeter:
    async def greet(self, request):
        if not request.name:
            raise api.GreetingErrorException(api.GreetingError.EMPTY_NAME)
        return api.GreetResponse(f"Hello from {sys.platform}!")

logging.basicConfig(level=logging.INFO, stream=sys.stdout)
worker = rpcnet.Worker("worker", sys.argv[1], [api.GreetingServer(Greeter())], rpcnet.Config(development=True))
asyncio.run(worker.run())
"""

Command = list[str | Path]


def windows(program: str, *arguments: str | Path) -> Command:
    return ["wine", WINDOWS_BINARIES / f"{program}.exe", *arguments]


def linux(program: str, *arguments: str) -> Command:
    return [Path(os.environ["BINARIES"]) / program, *arguments]


def run(command: Command, expected: str = "") -> None:
    """Runs a program to its end. Its output must contain `expected`."""
    print("$", *command, flush=True)
    result = subprocess.run(command, input="", stdout=subprocess.PIPE, text=True, timeout=TIMEOUT, check=False)
    if result.returncode:
        sys.exit(f"{result.stdout}\nthe program has ended with the code {result.returncode}: its output is above")
    if expected not in result.stdout:
        sys.exit(f"the output lacks `{expected}`:\n{result.stdout}")


@contextmanager
def serving(command: Command, ready: str) -> Iterator[str]:
    """Yields the first line that contains `ready`. Afterwards, Ctrl-C must end the program with the code 0."""
    print("$", *command, "&", flush=True)
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, process_group=0) as process:
        try:
            assert process.stdout
            yield next(line.strip() for line in process.stdout if ready in line)
            os.killpg(process.pid, signal.SIGINT)
            if code := process.wait(TIMEOUT):
                sys.exit(f"Ctrl-C has ended the program with the code {code}")
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)


def check_examples() -> None:
    run(windows("greeting"), "Hello")
    run(windows("cluster"))
    run(windows("local"), "HELLO!")
    for server, client in ((windows, linux), (linux, windows)):
        with serving(server("greeting", "serve"), "serving on"):
            run(client("greeting", "call"), "Hello")


def create_project(project: Path) -> None:
    shutil.rmtree(project, ignore_errors=True)
    run(windows("rpcnet", "new", project, "--python", "--web", "--cluster"), "src/lib.rs")
    (project / "python/worker.py").write_text(WORKER)
    shutil.copy(FOLDER / "director.rs", project / "src/bin")
    shutil.copy(ROOT / "Cargo.lock", project)
    # Cargo runs on Linux, whose root is Wine's drive Z.
    manifest = project / "Cargo.toml"
    manifest.write_text(manifest.read_text().replace("Z:", "").replace("\\\\", "/"))
    subprocess.run([FOLDER / "cargo", "build"], cwd=project, check=True)


def check_cookie(origin: str, is_secure: bool) -> None:
    connection = http.client.HTTPConnection("127.0.0.1", 7480)
    connection.request("POST", "/logout", headers={"origin": origin})
    cookie = connection.getresponse().headers["set-cookie"]
    connection.close()
    if ("Secure" in cookie) != is_secure:
        sys.exit(f"the cookie for {origin} is wrong: {cookie}")


def check_project(project: Path) -> None:
    create_project(project)
    python: Command = ["wine", os.environ["WINDOWS_PYTHON"], project / "python/run"]
    with serving(windows("server"), "listening on"):
        run(windows("client"), "Hello, Ada!")
        run([*python, "client.py"], "Hello, Ada!")
        check_cookie("http://localhost:5173", is_secure=False)
        check_cookie("https://app.example", is_secure=True)
        check_cookie("http://localhost.example", is_secure=True)
    with serving(windows("director"), "listening on") as line:
        address = line.split()[-1]
        with serving([*python, "worker.py", f"tcp://{address}"], "is registered"):
            run(windows("client", address), "Hello from win32!")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["examples"]:
            check_examples()
        case ["project", folder]:
            check_project(Path(folder))
        case _:
            sys.exit("usage: programs.py examples | project FOLDER")
