// Without --url, a command finds the service on this machine as `serve` finds its ports: from tidegate.yaml in the
// current folder, and from the TIDEGATE_ variables. `check` needs the HTTP port, and exits with 0 if it is allowed and
// 1 if it is denied. The commands of an operator need the admin port.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { startNode } from "../frontends/admin/support.ts";
import { runHere, start } from "./support.ts";

test("commands find the ports of the file and the variables, and unblock ends only a block", async (t) => {
  const { http, admin } = (await startNode(t)).service.addresses;
  const directory = temporaryFolder("admin");
  // One port comes from the file, and the other from a variable.
  writeFileSync(join(directory, "tidegate.yaml"), `ports: { http: ${http.port} }`);
  const runCommand = (line: string) =>
    runHere(line.split(" "), { TIDEGATE_ADMIN_PORT: `${admin.port}` }, directory);

  // Eve is blocked by name, and then by a pattern. Only the same pattern lifts that block.
  for (const key of ["eve", "ev*"]) {
    await runCommand(`block api ${key} --reason abuse`);
    assert.equal((await runCommand("check api eve")).code, 1);
    if (key !== "eve") {
      assert.match(
        (await runCommand("unblock api eve --reason sorry")).stderr,
        /blocked as "ev\*"/,
      );
    }
    assert.equal((await runCommand(`unblock api ${key} --reason sorry`)).stderr, "");
    assert.equal((await runCommand("check api eve")).code, 0);
  }

  await runCommand("block api 192.0.2.0/24 --reason abuse");
  assert.equal((await runCommand("unblock api 192.0.2.0/24 --reason sorry")).stderr, "");

  // An override that is no block stays.
  await runCommand("override set api ann --unlimited --reason launch");
  assert.match((await runCommand("unblock api ann --reason typo")).stdout, /found none/);
});

test("a command warns if a wrong setting may lead it to another service", async (t) => {
  const { port } = (await startNode(t)).service.addresses.admin;
  const directory = temporaryFolder("admin");
  for (const { file, variables, problem } of [
    { file: "ports: [", variables: {}, problem: "tidegate.yaml cannot be read" },
    {
      file: `ports: { admin: ${port} }`,
      variables: { TIDEGATE_ADMIN_PORT: "80a" },
      problem: "TIDEGATE_ADMIN_PORT is invalid",
    },
    {
      file: "",
      variables: { TIDEGATE_CONFIG: "missing.yaml" },
      problem: "missing.yaml cannot be read",
    },
  ] as const) {
    writeFileSync(join(directory, "tidegate.yaml"), file);
    const environment = { TIDEGATE_ADMIN_PORT: `${port}`, ...variables };

    const { code, stderr } = await runHere(["nodes"], environment, directory);

    assert.match(stderr, new RegExp(`${problem}, so this command tries http://127.0.0.1:${port}`));
    assert.equal(code, 0);
  }
});

test("serve --port prints the variables for other commands, and names the option if the port is busy", {
  tags: "long",
}, async (t) => {
  const { child, stdout } = start(["serve", "--port", "0", "--banner"]);
  t.onTestFinished(() => {
    child.kill();
  });

  // The banner has a line such as "export TIDEGATE_HTTP_PORT=1234 TIDEGATE_ADMIN_PORT=1235".
  const line = await eventually(() => /export (.+)\n/.exec(stdout())![1]!);
  const variables = Object.fromEntries(line.split(" ").map((assignment) => assignment.split("=")));
  for (const command of ["check api eve", "explain api eve", "ready"]) {
    assert.equal((await runHere(command.split(" "), variables)).code, 0, command);
  }

  const { stderr } = await start(["serve", "--port", variables.TIDEGATE_HTTP_PORT]).ended;
  assert.match(stderr, /choose another port with --port/);
});
