"""Runs clients with the defaults of their libraries, and prints each request as JSON.

The argument is a JSON list of clients. A worker never retries a request, and never sets
a timeout. Each driver imports its own library, because the imports take a second.
"""

import asyncio
import json
import os
import random
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any
from urllib.parse import urlsplit

# A session yields the name of the server, if it is known, after each request.
Session = Callable[[], Iterator[str | None]]

INSERT = "insert into kept_requests (n) select 1 from pg_sleep(0.1)"


def pause() -> None:
    """Pauses for a random time, so that the workers are never all idle together."""
    time.sleep(random.uniform(0, 0.1))


def psycopg_pool(url: str, **options: Any) -> Session:
    from psycopg_pool import ConnectionPool

    pool = ConnectionPool(url, kwargs=options, open=True)

    def session() -> Iterator[None]:
        with pool.connection() as connection:
            connection.execute(INSERT)
        yield None

    return session


def pgbouncer(url: str) -> Session:
    # Before version 1.21, PgBouncer cannot pool transactions with prepared statements.
    return psycopg_pool(url, prepare_threshold=None)


def asyncpg_pool(url: str) -> Session:
    import asyncpg

    async def create_pool() -> Any:
        return await asyncpg.create_pool(url)

    loop = asyncio.new_event_loop()
    pool = loop.run_until_complete(create_pool())
    threading.Thread(target=loop.run_forever, daemon=True).start()

    def session() -> Iterator[None]:
        asyncio.run_coroutine_threadsafe(pool.execute(INSERT), loop).result()
        yield None

    return session


def per_request(url: str) -> Session:
    import psycopg

    def session() -> Iterator[None]:
        with psycopg.connect(url) as connection:
            connection.execute(INSERT)
        yield None

    return session


def pre_ping(url: str) -> Session:
    from sqlalchemy import create_engine, text

    url = url.replace("postgresql:", "postgresql+psycopg:")
    engine = create_engine(url, pool_pre_ping=True)

    def session() -> Iterator[None]:
        with engine.begin() as connection:
            connection.execute(text(INSERT))
        yield None

    return session


def py_my_sql(url: str) -> Session:
    import pymysql

    parts = urlsplit(url)

    def session() -> Iterator[None]:
        with pymysql.connect(
            host=parts.hostname,
            user=parts.username,
            password=parts.password or "",
            database=parts.path[1:],
        ) as connection:
            while True:
                with connection.cursor() as cursor:
                    cursor.execute("insert into kept_requests (n) values (sleep(0.1))")
                connection.commit()
                yield None
                pause()

    return session


def keep_alive(url: str) -> Session:
    import requests

    def session() -> Iterator[str]:
        with requests.Session() as browser:
            while True:
                response = browser.get(url)
                response.raise_for_status()
                yield response.text.strip()
                pause()

    return session


def download(url: str) -> Session:
    import requests

    def session() -> Iterator[str]:
        with requests.get(url, stream=True) as response:
            response.raise_for_status()
            # Every line of the file is the name of the server.
            for chunk in response.iter_content(8192):
                if names := chunk.split(b"\n")[1:-1]:
                    yield names[0].decode()

    return session


def websocket(url: str) -> Session:
    from websockets.sync.client import connect

    def session() -> Iterator[str]:
        with connect(url) as connection:
            while True:
                yield str(connection.recv())

    return session


DRIVERS: dict[str, Callable[[str], Session]] = {
    "Psycopg": psycopg_pool,
    "PgBouncer": pgbouncer,
    "Asyncpg": asyncpg_pool,
    "PerRequest": per_request,
    "PrePing": pre_ping,
    "PyMySql": py_my_sql,
    "KeepAlive": keep_alive,
    "Download": download,
    "Websocket": websocket,
}


def work(driver: str, worker: int, session: Session) -> None:
    def report(**result: str | None) -> None:
        times = {"sent_s": sent, "ended_s": time.time()}
        line = json.dumps({"driver": driver, "worker": worker, **times, **result})
        try:
            os.write(1, f"{line}\n".encode())
        except BrokenPipeError:
            os._exit(0)

    while True:
        sent = time.time()
        try:
            for server in session():
                report(server=server)
                sent = time.time()
        except Exception as error:  # noqa: BLE001 (each library has its own errors)
            report(error=f"{type(error).__name__}: {error}".splitlines()[0][:200])
        pause()


def main() -> None:
    clients = json.loads(sys.argv[1])
    sessions = [DRIVERS[client["driver"]](client["url"]) for client in clients]
    for client, session in zip(clients, sessions, strict=True):
        for worker in range(client["workers"]):
            arguments = (client["driver"], worker, session)
            threading.Thread(target=work, args=arguments, daemon=True).start()
    threading.Event().wait()


main()
