"""A program loads only the libraries that it uses."""

import subprocess
import sys


def test_package_loads_no_library_for_websockets_proxies_or_workers():
    program = "import sys, rpcnet; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert not {"websockets", "urllib.request", "rpcnet._worker"} & set(loaded)
