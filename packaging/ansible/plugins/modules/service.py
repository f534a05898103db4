#!/usr/bin/python
"""The module ricci.cluster.service."""

from __future__ import annotations

DOCUMENTATION = r"""
module: service
short_description: Define, start, move, disable or remove a service of the cluster
description:
  - Runs on one member of a running cluster. Other services stay as they are.
  - With C(--check --diff), the result shows the changed lines and the predicted moves.
options:
  name:
    description: The service, or C(vm:NAME) for a virtual machine.
    type: str
    required: true
  definition:
    description: Its C(<service>) or C(<vm>) element, as in cluster.conf.
    type: str
  state:
    description: C(present) only applies the definition.
    type: str
    choices: [present, started, disabled, absent]
    default: present
  node:
    description: With C(started), the node that is to run it. Otherwise a running service stays where it is.
    type: str
  timeout:
    description: Seconds to wait for a service that is starting or stopping.
    type: int
    default: 600
author: The luci and ricci project
"""

EXAMPLES = r"""
- name: Run the web server
  ricci.cluster.service:
    name: web
    state: started
    definition: |
      <service name="web">
        <ip address="192.0.2.80/24"/>
        <systemd name="nginx" unit="nginx.service"/>
      </service>
  run_once: true
"""

RETURN = r"""
report:
  description: The changes and their predicted effect, without passwords.
  returned: always
  type: str
owner:
  description: The node that runs the service.
  returned: always
  type: str
"""

import json
import time
from typing import Any
from xml.etree import ElementTree

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.commands import Commands

SETTLED = {"started", "stopped", "disabled", "failed"}
POLL_S = 0.25


def full_name(name: str) -> str:
    return name if name.startswith(("service:", "vm:")) else f"service:{name}"


def find(commands: Commands, name: str) -> dict[str, Any]:
    """The status of the service; empty if it does not exist."""
    status = json.loads(commands.output("clustat", "-o", "json"))
    if status.get("phase") != "member" or not status["quorum"]["quorate"]:
        commands.fail("this node is not a member with quorum; find the cause with: clustat --diagnose")
    return next((service for service in status["services"] if service["name"] == name), {})


def settled(commands: Commands, name: str) -> dict[str, Any]:
    """The status, once the service is neither starting nor stopping."""
    deadline = time.monotonic() + commands.module.params["timeout"]
    while (service := find(commands, name)) and service["state"] not in SETTLED:
        if time.monotonic() > deadline:
            commands.fail(f"{name} is still {service['state']}; find the cause with: clustat --why {name}")
        time.sleep(POLL_S)
    return service


def request_for(service: dict[str, Any], state: str, node: str | None) -> list[str]:
    """The arguments of clusvcadm that lead to the state; none if the service has it."""
    name = service["name"]
    if state == "disabled":
        return [] if service["state"] == "disabled" else ["-d", name]
    if service["state"] != "started":
        return ["-e", name, *(["-m", node] if node else ["-F"])]
    if node and service["owner"] != node:
        return ["-M" if name.startswith("vm:") else "-r", name, "-m", node]
    return []


def reach(commands: Commands, name: str, state: str, node: str | None) -> None:
    failure = ""
    # A new service starts by itself, so the first request may come too late.
    for is_last in (False, False, True):
        service = settled(commands, name)
        if not service:
            if commands.module.check_mode and commands.changed:
                return
            commands.fail(f"{name} does not exist; add its definition")
        request = request_for(service, state, node)
        if not request:
            return
        if is_last:
            commands.fail(failure or f"{name} does not stay as requested; find the cause with: clustat --why {name}")
        if commands.module.check_mode:
            commands.report += commands.output("clusvcadm", "--plan", *request)
            commands.changed = True
            return
        _, output, errors = commands.run("clusvcadm", *request)
        commands.report += output
        commands.changed = True
        failure = (output + errors).strip()


def define(commands: Commands, name: str, definition: str) -> None:
    try:
        element = ElementTree.fromstring(definition)
    except ElementTree.ParseError as error:
        commands.fail(f"the definition is not XML: {error}")
    else:
        if (defined := f"{element.tag}:{element.get('name', '')}") != name:
            commands.fail(f"the definition is that of {defined}, not of {name}")
        commands.apply(definition)


def main() -> None:
    options = {
        "name": {"type": "str", "required": True},
        # It can contain passwords.
        "definition": {"type": "str", "no_log": True},
        "state": {"type": "str", "choices": ["present", "started", "disabled", "absent"], "default": "present"},
        "node": {"type": "str"},
        "timeout": {"type": "int", "default": 600},
    }
    module = AnsibleModule(argument_spec=options, supports_check_mode=True)
    commands = Commands(module)
    name, state, node = full_name(module.params["name"]), module.params["state"], module.params["node"]
    if node and state != "started":
        commands.fail("node requires state: started")
    exists = bool(find(commands, name))
    if state == "absent":
        kind, bare = name.split(":", 1)
        if exists:
            commands.edit("--rmvm" if kind == "vm" else "--rmservice", bare)
    elif module.params["definition"]:
        define(commands, name, module.params["definition"])
    elif not exists:
        commands.fail(f"{name} does not exist; add its definition")
    if state in ("started", "disabled"):
        reach(commands, name, state, node)
    commands.finish(owner=find(commands, name).get("owner"))


if __name__ == "__main__":
    main()
