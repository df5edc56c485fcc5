import contextlib
import socket
import threading
import time


class Link:
    """A TCP proxy to a server, which can hold back all data, or delay the beginning of each connection."""

    def __init__(self, server):
        self.open = threading.Event()
        self.open.set()
        self.delay = 0.0
        self.connections = 0
        self.requests = 0  # the reads from clients
        self.dropped = 0  # this many of the earliest connections lose their data
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self._accept, args=(server,), daemon=True).start()

    def _accept(self, server):
        with contextlib.suppress(OSError):
            while True:
                near, _ = self.listener.accept()
                self.connections += 1
                far = socket.create_connection(server.rsplit(":", 1))
                for ends in (near, far, True), (far, near, False):
                    threading.Thread(target=self._copy, args=(*ends, self.connections), daemon=True).start()

    def _copy(self, source, target, from_client, number):
        time.sleep(self.delay)
        with contextlib.suppress(OSError), source:
            while (data := source.recv(65536)) and self.open.wait():
                if from_client:
                    self.requests += 1
                if number > self.dropped:
                    target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)
