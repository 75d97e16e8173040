"""Restarts the daemon of `examples/local` on one socket while commands run, and fails if a command does.

python3 restarts.py PROGRAM RESTARTS
"""

import socket
import subprocess
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor

COMMANDS_AT_ONCE = 4
PATIENCE_SECONDS = 30

# Passes the standard input as the first socket of sd_listen_fds(3).
ACTIVATE = 'LISTEN_FDS=1 LISTEN_PID=$$ exec "$0" daemon unused 3<&0 </dev/null'


def main(program: str, restarts: int) -> None:
    completed, is_over = threading.Semaphore(0), threading.Event()
    with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX) as listener:
        path = f"{folder}/daemon.sock"
        listener.bind(path)
        listener.listen()

        def run_commands() -> list[subprocess.CompletedProcess[str]]:
            results = []
            while not is_over.is_set():
                command = [program, "ask", path, "hello"]
                results.append(subprocess.run(command, check=False, capture_output=True, text=True))
                completed.release()
            return results

        def start_daemon() -> subprocess.Popen[bytes]:
            command = ["sh", "-c", ACTIVATE, program]
            daemon = subprocess.Popen(command, stdin=listener.fileno(), stderr=subprocess.DEVNULL)
            while completed.acquire(blocking=False):
                pass
            # Only the commands that were running can have got their response from the previous daemon.
            for _ in range(COMMANDS_AT_ONCE + 1):
                completed.acquire(timeout=PATIENCE_SECONDS)
            return daemon

        def stop(daemon: subprocess.Popen[bytes]) -> int:
            daemon.terminate()
            return daemon.wait(PATIENCE_SECONDS)

        with ThreadPoolExecutor(COMMANDS_AT_ONCE) as threads:
            commands = [threads.submit(run_commands) for _ in range(COMMANDS_AT_ONCE)]
            try:
                statuses = [stop(start_daemon()) for _ in range(restarts)]
                last = start_daemon()
            finally:
                is_over.set()
            results = [result for thread in commands for result in thread.result()]
            statuses.append(stop(last))
    errors = [result.stderr for result in results if result.returncode != 0]
    print(f"{len(errors)} of {len(results)} commands have failed during {restarts} restarts", *errors[:3], sep="\n")
    if errors or any(statuses):
        sys.exit(f"error: a command or a daemon has failed; the daemons have exited with {set(statuses)}")


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
