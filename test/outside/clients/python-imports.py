"""The modules of the client import each other in one direction only, even for their types."""

import json
import subprocess
import sys
from graphlib import TopologicalSorter

command = [sys.executable, "-m", "ruff", "analyze", "graph", "--type-checking-imports", "src"]
imports_by_module = json.loads(subprocess.check_output(command, cwd="../../../clients/python"))
assert any(imports_by_module.values()), "Ruff has found no imports"

# This raises a CycleError, which names the modules of the circle.
TopologicalSorter(imports_by_module).prepare()
