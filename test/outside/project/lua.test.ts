// Each Lua file of the Redis scripts is valid by itself. It uses all modules that it requires, and no unknown variable.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";

function selene(path: string, input = "") {
  const cwd = join(ROOT, "scripts", "lua");
  return spawnSync("selene", ["--display-style", "quiet", path], { cwd, input, encoding: "utf8" });
}

test.for(["tidegate", "control", "server"])("selene accepts the Lua files of %s", (name) => {
  const { status, stdout } = selene(join(ROOT, "packages", name, "src"));
  assert.equal(status, 0, stdout);
});

test("selene rejects a missing module and an unused one", () => {
  assert.match(selene("-", "return Call.now").stdout, /undefined_variable/);
  assert.equal(selene("-", "local Call = require('call')").status, 1);
});
