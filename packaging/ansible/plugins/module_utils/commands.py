"""Runs the commands of the cluster for the modules, and collects what they change."""

from __future__ import annotations

import tempfile

from ansible.module_utils.basic import AnsibleModule

NO_CHANGE = "No change.\n"
SEARCH = ["/usr/sbin"]


class Commands:
    """In check mode, changes are only predicted."""

    def __init__(self, module: AnsibleModule) -> None:
        self.module = module
        self.changed = False
        self.report = ""

    def run(self, program: str, *arguments: str) -> tuple[int, str, str]:
        """Returns the exit code and both outputs."""
        path = self.module.get_bin_path(program, required=True, opt_dirs=SEARCH)
        # Without expansion, a `$` in a name stays as it is.
        code, output, errors = self.module.run_command([path, *arguments], expand_user_and_vars=False)
        return code, output, errors

    def output(self, program: str, *arguments: str) -> str:
        """Fails the task unless the command succeeds."""
        code, output, errors = self.run(program, *arguments)
        if code != 0:
            self.fail((errors or output).strip())
        return output

    def edit(self, *arguments: str) -> None:
        """Changes the configuration with ccs."""
        prediction = self.output("ccs", *arguments, "--dry-run")
        if prediction == NO_CHANGE:
            return
        self.report += prediction
        if not self.module.check_mode:
            code, _, errors = self.run("ccs", *arguments)
            if code != 0:
                self.fail(errors.strip())
            if errors:
                self.module.warn(errors.strip())
        self.changed = True

    def apply(self, text: str) -> None:
        """Applies a whole configuration or a part of it. Only the owner can read the temporary file."""
        with tempfile.NamedTemporaryFile("w", encoding="utf-8", dir=self.module.tmpdir, suffix=".conf") as file:
            file.write(text)
            file.flush()
            self.edit("--apply", file.name)

    def fail(self, message: str) -> None:
        self.module.fail_json(msg=message, changed=self.changed)

    def finish(self, **results: object) -> None:
        if self.changed:
            results["diff"] = {"prepared": self.report}
        self.module.exit_json(changed=self.changed, report=self.report, **results)
