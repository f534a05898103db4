#!/usr/bin/python3 -IS
"""Runs the commands of the lab on an emulated host, one for each connection.

A request has the limit in seconds and the words, separated by zero bytes. The reply has
a line with the exit code and the length of the output, then the output and the errors.
One process serves them all, because starting programs is the slowest part of emulation.
"""

import os
import select
import signal
import socket
import threading

# sd_listen_fds(3)
LISTENER = 3
# The exit codes of timeout(1).
TIMED_OUT = 124
CANNOT_RUN = 127
ENVIRONMENT = {
    "PATH": os.environ["PATH"],
    "HOME": "/root",
    "LANG": "C.UTF-8",
    "TERM": "dumb",
}


def run(words: list[bytes], limit_s: int, output: int, errors: int) -> int:
    files = [(os.POSIX_SPAWN_DUP2, output, 1), (os.POSIX_SPAWN_DUP2, errors, 2)]
    try:
        pid = os.posix_spawnp(
            words[0], words, ENVIRONMENT, file_actions=files, setsid=True
        )
    except OSError as error:
        os.write(errors, f"{error}\n".encode())
        return CANNOT_RUN
    with open(os.pidfd_open(pid), "rb", buffering=0) as process:
        ended, _, _ = select.select([process], [], [], limit_s)
    if not ended:
        os.killpg(pid, signal.SIGKILL)
        # A process that waits for a disk does not end before the disk responds.
        threading.Thread(target=os.waitpid, args=(pid, 0)).start()
        return TIMED_OUT
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    return code if code >= 0 else 128 - code


def take_content(file: int) -> bytes:
    content = os.pread(file, os.fstat(file).st_size, 0)
    os.close(file)
    return content


def serve(connection: socket.socket) -> None:
    with connection, connection.makefile("rb") as request:
        limit_s, *words = request.read().split(b"\0")
        # A daemon that the command leaves behind would keep a pipe open.
        files = os.memfd_create("output"), os.memfd_create("errors")
        code = run(words, int(limit_s), *files)
        output, errors = map(take_content, files)
        connection.sendall(b"%d %d\n%b%b" % (code, len(output), output, errors))


def main() -> None:
    listener = socket.socket(fileno=LISTENER)
    listener.set_inheritable(False)
    while True:
        threading.Thread(target=serve, args=(listener.accept()[0],)).start()


main()
