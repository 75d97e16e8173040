"""A link on loopback that the tests can pause, slow down and cut. It has its own thread, so a blocked test spares it."""

import socket
import sys
import threading
import time
from contextlib import suppress
from urllib.parse import urlsplit


class Link:
    """One connection through the relay."""

    def __init__(self, client, server, relay):
        self.flows = threading.Event()
        self.ended = threading.Event()
        self.sent = bytearray()  # The data from the client.
        self.bytes_per_second = relay.bytes_per_second
        self._sockets = (client, server)
        if relay.new_links_flow:
            self.flows.set()

    def start(self):
        threading.Thread(target=self._run, daemon=True).start()

    def cut(self):
        for end in self._sockets:
            with suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
            if sys.platform == "win32":
                # There, only closing the socket ends a wait for data.
                end.close()
        self.flows.set()

    def _run(self):
        client, server = self._sockets
        with client, server:
            back = threading.Thread(target=self._copy, args=(server, client, bytearray()), daemon=True)
            back.start()
            self._copy(client, server, self.sent)
            back.join()
        self.ended.set()

    def _copy(self, source, destination, log):
        with suppress(OSError):
            while data := source.recv(500 if self.bytes_per_second else 1 << 16):
                self.flows.wait()
                log += data
                if self.bytes_per_second:
                    time.sleep(len(data) / self.bytes_per_second)
                destination.sendall(data)
        self.flows.wait()
        with suppress(OSError):
            destination.shutdown(socket.SHUT_WR)


class Relay:
    """Forwards the connections to `target` to a server. While it is stopped, its port refuses them."""

    def __init__(self, server):
        self.links = []
        self.new_links_flow = True
        self.bytes_per_second = None
        self.prelude = lambda client: True  # Can speak to the client first. Returns whether to forward.
        self._server = urlsplit(server)
        # This socket keeps other programs from taking the port.
        self._reservation = self._bound(0)
        self.port = self._reservation.getsockname()[1]
        self.target = f"{self._server.scheme}://127.0.0.1:{self.port}"
        self.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()
        self._reservation.close()

    def start(self):
        self._listener = self._bound(self.port)
        self._listener.listen()
        self._thread = threading.Thread(target=self._accept, daemon=True)
        self._thread.start()

    def stop(self):
        with suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        if sys.platform != "linux":
            # Elsewhere, only closing the socket ends a wait for connections.
            self._listener.close()
        self._thread.join()
        self._listener.close()
        self.cut()

    def cut(self):
        for link in list(self.links):
            link.cut()
            link.ended.wait()

    def pause(self):
        """Holds back the data of all connections, like a suspended server."""
        self.new_links_flow = False
        for link in self.links:
            link.flows.clear()

    def resume(self):
        self.new_links_flow = True
        for link in self.links:
            link.flows.set()

    def _bound(self, port):
        bound = socket.socket()
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR if sys.platform == "win32" else socket.SO_REUSEPORT, 1)
        bound.bind(("127.0.0.1", port))
        return bound

    def _accept(self):
        with suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                if not self.prelude(client):
                    client.close()
                    continue
                server = socket.create_connection((self._server.hostname, self._server.port))
                for end in (client, server):
                    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                link = Link(client, server, self)
                self.links.append(link)
                link.start()
