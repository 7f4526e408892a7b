import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { startNode } from "../frontends/admin/support.ts";
import { runHere } from "./support.ts";

test("commands find the ports of the file and the variables, and unblock ends only a block", async (t) => {
  const { http, admin } = (await startNode(t)).service.addresses;
  const directory = temporaryFolder("admin");
  writeFileSync(join(directory, "tidegate.yaml"), `ports: { http: ${http.port} }`);
  const run = (line: string) =>
    runHere(line.split(" "), { TIDEGATE_ADMIN_PORT: `${admin.port}` }, directory);
  for (const key of ["eve", "ev*"]) {
    await run(`block api ${key} --reason abuse`);
    assert.equal((await run("check api eve")).code, 1);
    if (key !== "eve")
      assert.match((await run("unblock api eve --reason sorry")).stderr, /blocked as "ev\*"/);
    assert.equal((await run(`unblock api ${key} --reason sorry`)).stderr, "");
    assert.equal((await run("check api eve")).code, 0);
  }
  await run("block api 192.0.2.0/24 --reason abuse");
  assert.equal((await run("unblock api 192.0.2.0/24 --reason sorry")).stderr, "");
  await run("override set api ann --unlimited --reason launch");
  assert.match((await run("unblock api ann --reason typo")).stderr, /is not blocked/);
});
