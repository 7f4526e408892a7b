// The file of the local admin token, and the commands that read it.

import assert from "node:assert/strict";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ADMIN_TOKEN } from "tidegate-test-support/admin-token";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { openLocalToken, readLocalToken } from "../../src/access/local-token.ts";
import { runHere } from "../cli/support.ts";
import { createLogLines, startTestService } from "../service-support.ts";

test("the first start creates a token that only its owner reads, and later starts keep it", () => {
  const environment = { HOME: temporaryFolder("home") };
  const folder = join(environment.HOME, ".local/state/tidegate");
  const log = createLogLines();
  assert.equal(readLocalToken(environment), undefined);

  const token = openLocalToken(environment, log);

  assert.match(token, /^tg_[\w-]{32}$/);
  assert.deepEqual(readdirSync(folder), ["admin-token"]);
  assert.equal(statSync(join(folder, "admin-token")).mode & 0o777, 0o600);
  assert.equal(openLocalToken(environment, log), token);
  assert.equal(readLocalToken(environment), token);
  assert.deepEqual(log.lines, []);
});

test("an empty file or a missing home gives a token for this process, and a warning", () => {
  const environment = { XDG_STATE_HOME: temporaryFolder("state") };
  const file = join(environment.XDG_STATE_HOME, "tidegate/admin-token");
  const log = createLogLines();
  openLocalToken(environment, log);
  writeFileSync(file, "");

  const tokens = [openLocalToken(environment, log), openLocalToken({}, log)];

  for (const token of tokens) assert.match(token, /^tg_[\w-]{32}$/);
  assert.equal(readFileSync(file, "utf8"), "");
  assert.match(JSON.stringify(log.lines), /holds no valid token.*nor HOME is set/);
  assert.doesNotMatch(JSON.stringify(log.lines), /tg_/);
});

test("`tidegate token show` prints the token and a link, or fails without one", async () => {
  assert.deepEqual(await runHere(["token", "show"]), {
    code: 0,
    stdout: `${ADMIN_TOKEN}\n`,
    stderr: `Dashboard: http://127.0.0.1:8082/#token=${ADMIN_TOKEN}\n`,
  });

  const { code, stderr } = await runHere(["token", "show"], {
    XDG_STATE_HOME: temporaryFolder("state"),
  });
  assert.equal(code, 2);
  assert.match(stderr, /this user has no admin token/);
});

test("a command sends the token only to a URL that always means this machine", async (context) => {
  const { port } = (await startTestService(context)).service.addresses.admin;
  const listAt = (host: string) => runHere(["policy", "list", "--url", `http://${host}:${port}`]);

  assert.equal((await listAt("127.0.0.1")).code, 0);
  // This address reaches the same service, but is not that of the loopback.
  assert.match((await listAt("0.0.0.0")).stderr, /needs the admin token/);
});
