"""A webhook for the audit of messages. It appends each one to a file, and is unavailable while another file exists."""

from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path


class Channel(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if Path("/root/refuse-messages").exists():
            self.send_response(503)
            self.send_header("Retry-After", "7")
        else:
            with Path("/root/messages").open("ab") as messages:
                messages.write(body + b"\n")
            self.send_response(200)
        self.end_headers()


HTTPServer(("127.0.0.1", 8099), Channel).serve_forever()
