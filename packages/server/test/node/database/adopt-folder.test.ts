// A node with gossip gets counts from its peers, so it takes any unused folder, and never refuses to start.

import assert from "node:assert/strict";
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { adoptFolder } from "../../../src/node/database/adopt-folder.ts";
import { tryLock } from "../../../src/node/database/database-files.ts";

test("a node with peers adopts no folder in which a service runs or starts", (t) => {
  const directory = temporaryFolder("adopt");
  const siblings = ["port-1", "port-2", "port-3"].map((name) => join(directory, name));
  for (const folder of siblings) {
    mkdirSync(folder);
    writeFileSync(join(folder, "tidegate.db"), "");
  }
  for (const path of ["port-1/tidegate.db", "port-2/start"]) {
    const file = tryLock(join(directory, path));
    t.onTestFinished(() => file?.lock?.close());
  }
  const adopt = (name: string) =>
    adoptFolder(join(directory, name), siblings, { isStandalone: false });

  assert.equal(adopt("port-4"), siblings[2]);
  assert.equal(adopt("port-5"), undefined);
  assert.deepEqual(readdirSync(directory), ["port-1", "port-2", "port-4"]);
});
