"""The back end of a host's web server. Its responses are the name of the host.

/feed is a websocket with ten messages per second. Any other page takes 0.1 s.
"""

import asyncio
import contextlib
import socket
from http import HTTPStatus

from websockets.asyncio.server import ServerConnection, serve
from websockets.exceptions import ConnectionClosed
from websockets.http11 import Request, Response

NAME = socket.gethostname()


async def page(connection: ServerConnection, request: Request) -> Response | None:
    if request.path == "/feed":
        return None
    await asyncio.sleep(0.1)
    return connection.respond(HTTPStatus.OK, NAME)


async def feed(connection: ServerConnection) -> None:
    with contextlib.suppress(ConnectionClosed):
        while True:
            await connection.send(NAME)
            await asyncio.sleep(0.1)


async def main() -> None:
    async with serve(feed, "127.0.0.1", 8001, process_request=page) as server:
        await server.serve_forever()


asyncio.run(main())
