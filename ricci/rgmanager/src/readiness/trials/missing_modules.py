"""Prints the modules that a script imports at its top level and that are not installed. It imports none of them.

The first argument is the full path of the script, or the name of a module. The others are folders with modules.
"""

import ast
import importlib.util
import os
import sys

target: str = sys.argv[1]
names: "list[str]" = [target]
sys.path[:0] = sys.argv[2:]
if target.startswith("/") and os.path.isfile(target):
    with open(target, "rb") as script:
        body = ast.parse(script.read()).body
    names = [
        alias.name
        for line in body
        if isinstance(line, ast.Import)
        for alias in line.names
    ]
    names += [
        line.module
        for line in body
        if isinstance(line, ast.ImportFrom) and line.module and not line.level
    ]
    sys.path.insert(0, os.path.dirname(os.path.realpath(target)))
for name in sorted({name.split(".")[0] for name in names if "/" not in name}):
    if importlib.util.find_spec(name) is None:
        print(name)
