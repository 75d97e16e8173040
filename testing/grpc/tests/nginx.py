"""Puts nginx with `grpc_pass` in front of a gateway."""

import os
import socket
from contextlib import contextmanager

from programs import TIMEOUT, started

CONFIGURATION = """
daemon off;
pid nginx.pid;
events {{ worker_connections 1024; }}
http {{
    access_log off;
    client_body_temp_path body;
    fastcgi_temp_path fastcgi;
    proxy_temp_path proxy;
    scgi_temp_path scgi;
    uwsgi_temp_path uwsgi;
    # By default, nginx closes a connection after 1,000 calls. The clients of these tests do not retry.
    keepalive_requests 10000;
    server {{
        listen {address} http2;
        location / {{ grpc_pass grpc://{gateway}; }}
    }}
}}
"""


@contextmanager
def proxy(gateway, folder):
    """Yields the address of the proxy."""
    # nginx inherits the socket, so that no other program can take the port.
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        (folder / "nginx.conf").write_text(CONFIGURATION.format(address=address, gateway=gateway))
        command = ["nginx", "-p", folder, "-c", "nginx.conf", "-e", "stderr"]
        environment = os.environ | {"NGINX": f"{listener.fileno()};"}
        with started(*command, pass_fds=[listener.fileno()], env=environment) as master:
            listener.close()
            try:
                yield address
            finally:
                # A killed master would leave its worker running.
                master.terminate()
                master.wait(TIMEOUT)
