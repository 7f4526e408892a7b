// Keys that look like patterns. The policy "api" of start() has a limit of 1, and the plans "pro" with 5 and "team"
// with 9. `limitOf(key)` is 0 for a blocked key.

import assert from "node:assert/strict";
import { test } from "vitest";
import { onPlan, start } from "./many-support.ts";

test("a key of a batch is never a pattern or a range", async (context) => {
  const node = await start(context);
  const limitsOf = (...keys: string[]) => Promise.all(keys.map(node.limitOf));
  const names = ["a*", "*a*", "0.0.0.0/0", "10.0.0.1/8", "::/0", "exact(b)"];

  const set = [...onPlan("pro", names), { key: "*", blocked: true }];
  const { conflicts } = await node.batch({ set });

  const reported = conflicts.map(({ key }) => key);
  assert.partialDeepStrictEqual(reported, ["exact(a*)", "exact(0.0.0.0/0)", "exact(*)"]);
  assert.deepEqual(await limitsOf(...names, "*"), [5, 5, 5, 5, 5, 5, 0]);
  assert.deepEqual(await limitsOf("ada", "b", "10.0.0.1", "2001:db8::/64"), [1, 1, 1, 1]);

  await node.override({ key: "a*", plan: "team" });
  const removal = await node.batch({ remove: names });
  assert.match(
    removal.conflicts.map(({ detail }) => detail).join(),
    /^[^,]*, "a\*".* pattern stays/,
  );
  assert.deepEqual(await limitsOf("ada", "a*", "::/0"), [9, 9, 1]);
});

test("the user * and the pattern * are blocked and unblocked apart", async (context) => {
  const node = await start(context);
  const unblock = (key: string) => node.call("POST", "/policies/api/unblock", { key });
  const limits = () => Promise.all(["*", "ada", "bob"].map(node.limitOf));
  await node.override({ key: "exact(*)", blocked: true });
  await node.override({ key: "exact(bob)", plan: "pro" });
  await assert.rejects(unblock("*"), /409 This key is blocked as "exact\(\*\)"/);

  await node.override({ key: "*", blocked: true });
  assert.deepEqual(await limits(), [0, 0, 5]);

  await unblock("*");
  assert.deepEqual(await limits(), [0, 1, 5]);
  await unblock("exact(*)");
  assert.deepEqual(await limits(), [1, 1, 5]);
});

test("explain and reset read exact() as the other commands do", async (context) => {
  const node = await start(context);

  for (const key of ["a*", "exact(bob)"]) {
    const named = `exact(${key})`;
    await node.check(key);
    assert.partialDeepStrictEqual(await node.explain({ policy: "api", key: named }), {
      key,
      allowed: false,
    });

    await node.call("POST", "/policies/api/reset", { key: named });
    assert.equal((await node.check(key)).allowed, true);
  }
});
