"""Accepts connections on the port in its argument, and never sends anything."""

import os
import select
import socket
import sys

has_ipv6 = "IPV4_ONLY" not in os.environ
listener = socket.create_server(
    ("", int(sys.argv[1])),
    family=socket.AF_INET6 if has_ipv6 else socket.AF_INET,
    dualstack_ipv6=has_ipv6,
    backlog=4096,
)
connections: dict[int, socket.socket] = {}
events = select.epoll()
events.register(listener, select.EPOLLIN)
while True:
    for descriptor, _ in events.poll():
        if descriptor in connections:
            connections.pop(descriptor).close()
        else:
            connection, _ = listener.accept()
            connections[connection.fileno()] = connection
            events.register(connection, select.EPOLLIN)
