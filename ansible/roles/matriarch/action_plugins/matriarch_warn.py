"""Prints each of `texts` as a warning of Ansible, which no built-in module does."""
from ansible.plugins.action import ActionBase
from ansible.utils.display import Display


class ActionModule(ActionBase):
    _requires_connection = False

    def run(self, tmp: object = None, task_vars: dict = None) -> dict:
        for text in self._task.args["texts"]:
            Display().warning(f"{text} With matriarch_strict_inventory: true, this stops the run.")
        return {"changed": False}
