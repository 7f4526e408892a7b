// `npm run lint:outside`: checks Python, Go and shell scripts. Their linters are no npm packages, so `npm run lint`
// leaves them out, and this script installs them into node_modules/.cache.

import { join } from "node:path";
import { installLinters, programEnvironment } from "./programs/test-programs.mjs";
import { ensurePackages, root } from "./setup/packages.mjs";
import { runNode } from "./testing/run-node.mjs";

ensurePackages();
const problem = installLinters();
if (problem !== undefined) {
  console.error(`The linters could not be installed: ${problem}.`);
  process.exit(1);
}

console.log("Python (Ruff, mypy), Go (gofmt, go vet) and shell scripts (ShellCheck)");
const args = [join(root, "scripts", "lint", "main.ts"), "python", "go", "shell"];
process.exit(await runNode(args, { ...process.env, ...programEnvironment() }));
