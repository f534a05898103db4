#!/usr/bin/python
"""The module ricci.cluster.conf."""

from __future__ import annotations

DOCUMENTATION = r"""
module: conf
short_description: Make the cluster use a cluster.conf
description:
  - Runs C(ccs --apply) on one node. A running cluster activates the new version on all members.
  - Comments, white space and C(config_version) do not count as differences.
  - With C(--check --diff), the result shows the changed lines and the services that would move.
options:
  content:
    description: The text of cluster.conf. Services that it lacks are stopped and removed.
    type: str
    required: true
author: The luci and ricci project
"""

EXAMPLES = r"""
- name: Configure the cluster
  ricci.cluster.conf:
    content: "{{ lookup('template', 'cluster.conf.j2') }}"
  run_once: true
"""

RETURN = r"""
report:
  description: The changes and their predicted effect, without passwords.
  returned: always
  type: str
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.commands import Commands


def main() -> None:
    # The text can contain the passwords of fence devices.
    options = {"content": {"type": "str", "required": True, "no_log": True}}
    module = AnsibleModule(argument_spec=options, supports_check_mode=True)
    commands = Commands(module)
    commands.apply(module.params["content"])
    commands.finish()


if __name__ == "__main__":
    main()
