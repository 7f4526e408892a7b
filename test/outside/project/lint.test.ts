// The checks in scripts/lint reject a faulty new file, although no list names it, and accept it once it is fixed.

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { checkGo } from "../../../scripts/lint/go.ts";
import { checkJavaScript } from "../../../scripts/lint/javascript.ts";
import { checkPython } from "../../../scripts/lint/python.ts";
import { checkShell } from "../../../scripts/lint/shell.ts";
import { allFiles, ROOT } from "../../tidy/repository-files.ts";

const checkAll = (paths: readonly string[]) =>
  [checkJavaScript, checkPython, checkGo, checkShell].flatMap((check) => check(paths)).join("\n");

const folder = temporaryFolder("lint");

function write(name: string, text: string): string {
  const path = join(folder, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
  return path;
}
write("module/go.mod", "module example\n\ngo 1.21\n");

/** An unchecked script with type errors, which must not count against a new script that imports it. */
const OLDER_SCRIPT = JSON.stringify(join(ROOT, "scripts/setup/mutex.mjs"));
const goProgram = (statement: string) =>
  `package main\n\nimport "fmt"\n\nfunc main() {\n\t${statement}\n}\n`;
const GO_VET = {
  faulty: goProgram('fmt.Printf("%d", "one")'),
  fixed: goProgram('fmt.Printf("%d", 1)'),
  message: /wrong type string/,
};
const SHELL = {
  faulty: "#!/usr/bin/env bash\necho $1\n",
  fixed: '#!/usr/bin/env bash\necho "$1"\n',
  message: /SC2086/,
};

test.for([
  {
    name: "untyped.mjs",
    faulty: `import ${OLDER_SCRIPT};\nexport const twice = (n) => 2 * n;\n`,
    fixed: `import ${OLDER_SCRIPT};\n/** @param {number} n */\nexport const twice = (n) => 2 * n;\n`,
    message: /untyped\.mjs.*implicitly has an 'any' type/,
  },
  {
    name: "untyped.py",
    faulty: "def twice(n):\n    return 2 * n\n",
    fixed: "def twice(n: int) -> int:\n    return 2 * n\n",
    message: /no-untyped-def/,
  },
  {
    name: "test/unused-import.py",
    faulty: "import os\n",
    // A test needs no types.
    fixed: "def twice(n):\n    return 2 * n\n",
    message: /F401|unused-import\b.*os/,
  },
  { name: "test/format.py", faulty: "a=1\n", fixed: "a = 1\n", message: /^\+a = 1$/m },
  { name: "module/nested/main.go", ...GO_VET },
  { name: "outside-a-module.go", ...GO_VET },
  {
    name: "format.go",
    faulty: "package  main\n",
    fixed: GO_VET.fixed,
    message: /^\+package main$/m,
  },
  { name: "script.sh", ...SHELL },
  { name: "without-extension", ...SHELL },
])("$name is checked", ({ name, faulty, fixed, message }) => {
  assert.match(checkAll([write(name, faulty)]), message);
  assert.equal(checkAll([write(name, fixed)]), "");
});

// For each change, .ci/run does this with `npm run lint:outside`.
test("the repository passes these checks", { tags: "release" }, () => {
  assert.equal(checkAll(allFiles()), "");
});
