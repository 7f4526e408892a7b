// An operator searches for an account by its name, although the keys of a login have only its hash.

import assert from "node:assert/strict";
import { attemptLogin, loginPolicies } from "tidegate/login";
import { createClient } from "tidegate-client";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import type { History } from "../../../src/node/history-resources.ts";
import { startNode } from "../../frontends/admin/support.ts";

test("an operator finds a locked account by its name, and unlocks it", {
  tags: "long",
}, async (t) => {
  const node = await startNode(t, { policies: loginPolicies() });
  const limiter = createClient({
    url: `http://127.0.0.1:${node.service.addresses.http.port}`,
    timeout: "30s",
  });
  t.onTestFinished(() => limiter.close());
  const logIn = async (account: string) =>
    (await attemptLogin({ limiter, account, ip: "203.0.113.9", verify: () => false })).outcome;
  for (let count = 0; count < 6; count += 1) {
    await logIn("ada@example.com");
    await logIn("adam@example.com");
  }
  const findDenied = async (search: string) => {
    const history = await node.call<History>("GET", `/history?${new URLSearchParams({ search })}`);
    assert.doesNotMatch(JSON.stringify(history.matches), /example/);
    return history.matches!.filter(({ denied }) => denied > 0);
  };

  await eventually(async () => assert.equal((await findDenied("203.0.113.9 0:ad")).length, 2));
  const found = await findDenied("Ada@example.com");
  assert.equal(found.length, 1);
  assert.deepEqual(await findDenied("203.0.113.9 ada@example.com"), found);
  await node.call("POST", `/policies/${found[0]!.policy}/reset`, { key: found[0]!.key });

  assert.equal(await logIn("ada@example.com"), "wrong");
  assert.equal(await logIn("adam@example.com"), "locked");
});
