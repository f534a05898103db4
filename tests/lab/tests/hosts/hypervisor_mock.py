"""The APIs of Proxmox VE (qemu-server) and of vCenter (vSphere Automation, /rest), as far as fencing uses them.

usage: hypervisor_mock.py ADDRESS GUESTS BMC_USER BMC_PASSWORD

Guest 10N is the lab's nodeN on the host hostN, and is switched by its BMC. host9 has no guest.
Files in the current folder:
  password     the password of every user
  locked-N     the task that would switch nodeN fails after its request has succeeded
  dead-hostN   requests that Proxmox forwards to this host fail
  closed-hostN the same, because the host refuses the connection
  stalled-N    the status of nodeN fails, as when its QEMU does not respond
  one-host     all guests are on host1
  ha-N         the state of nodeN in the HA manager
  audit-only   the user lacks VM.PowerMgmt
"""

import base64
import json
import ssl
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from os.path import exists
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

ADDRESS, COUNT, BMC_USER, BMC_PASSWORD = sys.argv[1:]
GUESTS = range(1, int(COUNT) + 1)
VERBS = {"start": "on", "stop": "off", "reset": "cycle"}


def chassis(guest, verb):
    login = [
        "-I",
        "lanplus",
        "-C",
        "3",
        "-H",
        f"10.78.0.{100 + guest}",
        "-U",
        BMC_USER,
        "-P",
        BMC_PASSWORD,
    ]
    return subprocess.check_output(
        ["ipmitool", *login, "chassis", "power", verb], text=True
    )


def is_on(guest):
    return "is on" in chassis(guest, "status")


def switch(guest, verb):
    if not exists(f"locked-{guest}"):
        threading.Thread(target=chassis, args=(guest, VERBS[verb])).start()


def guests_on(host):
    return [
        guest for guest in GUESTS if host == f"host{1 if exists('one-host') else guest}"
    ]


def ha_state(guest):
    file = Path(f"ha-{guest}")
    return {"hastate": file.read_text().strip()} if file.exists() else {}


def is_password(text):
    return text == Path("password").read_text().strip()


def proxmox(path, headers, form):
    if path == ["access", "ticket"]:
        ticket = {"ticket": "PVE:t", "CSRFPreventionToken": "c"}
        return (200, ticket) if is_password(form.get("password")) else (401, None)
    if "PVEAuthCookie=PVE:t" not in headers.get("Cookie", ""):
        return 401, None
    match path:
        case ["access", "permissions"]:
            rights = {"VM.Audit": 1} | (
                {} if exists("audit-only") else {"VM.PowerMgmt": 1}
            )
            return 200, {f"/vms/{100 + guest}": rights for guest in GUESTS}
        case ["cluster", "resources"]:
            return 200, [
                {"type": "qemu", "vmid": 100 + it} | ha_state(it) for it in GUESTS
            ]
        case ["nodes"]:
            hosts = [f"host{guest}" for guest in (*GUESTS, 9)]
            return 200, [
                {"node": it, "status": "offline" if exists(f"dead-{it}") else "online"}
                for it in hosts
            ]
        case ["nodes", host, *_] if exists(f"dead-{host}"):
            return 595, "No route to host"
        case ["nodes", host, *_] if exists(f"closed-{host}"):
            return 595, "Connection refused"
        case ["nodes", host, "qemu"]:
            return 200, [
                {"vmid": 100 + it, "name": f"node{it}", "status": "running"}
                for it in guests_on(host)
            ]
        case ["nodes", host, "qemu", vmid, "status", verb] if vmid in [
            str(100 + it) for it in guests_on(host)
        ]:
            if exists(f"stalled-{int(vmid) - 100}"):
                return 500, None
            if verb == "current":
                return 200, {
                    "status": "running" if is_on(int(vmid) - 100) else "stopped"
                }
            if exists("audit-only"):
                return 403, None
            switch(int(vmid) - 100, verb)
            return 200, f"UPID:{host}:0:0:0:qm{verb}:{vmid}:fence@pve:"
    return 500, None


def vcenter(path, headers, query):
    if headers.get("vmware-api-session-id") != "s":
        login = base64.b64decode(
            headers.get("Authorization", "").removeprefix("Basic ")
        ).decode()
        if path[-1] == "session" and is_password(login.partition(":")[2]):
            return 200, "s"
        return 401, {"messages": [{"default_message": "Authentication required."}]}
    match path:
        case ["vcenter", "host"]:
            return 200, [
                {"host": f"host{guest}", "name": f"esx{guest}"} for guest in GUESTS
            ]
        case ["vcenter", "vm"]:
            found = (
                guests_on(query["filter.hosts"]) if "filter.hosts" in query else GUESTS
            )
            return 200, [
                {
                    "vm": f"vm-{it}",
                    "name": f"node{it}",
                    "power_state": "POWERED_ON" if is_on(it) else "POWERED_OFF",
                }
                for it in found
                if query.get("filter.names") in (None, f"node{it}")
            ]
        case ["vcenter", "vm", vm, "power", verb]:
            switch(int(vm.removeprefix("vm-")), verb)
    return 200, None


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        url = urlsplit(self.path)
        values = dict(
            parse_qsl(
                url.query
                + self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
            )
        )
        api, key, start = (
            (vcenter, "value", 2)
            if url.path.startswith("/rest/")
            else (proxmox, "data", 3)
        )
        code, result = api(url.path.split("/")[start:], self.headers, values)
        reason, result = (result, None) if code == 595 else (None, result)
        body = json.dumps({key: result}).encode()
        self.send_response(code, reason)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        self.do_GET()

    def do_DELETE(self):
        self.do_GET()


tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("cert.pem", "key.pem")
for port in (443, 8006):
    server = ThreadingHTTPServer((ADDRESS, port), Handler)
    server.socket = tls.wrap_socket(
        server.socket, server_side=True, do_handshake_on_connect=False
    )
    threading.Thread(target=server.serve_forever).start()
threading.Event().wait()
