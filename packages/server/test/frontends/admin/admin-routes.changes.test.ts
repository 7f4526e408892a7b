// The admin API changes a running node: it overrides keys, replaces policies and resets counts. Each change is recorded
// with an id and a rising number, its revision, and most can be undone. The policy "api" of startNode() is a bucket of
// 100 units that does not refill during a test. `node.check(key, cost, policy)` takes one unit of "api" by default, and
// a failed admin call rejects with "STATUS detail".

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { ChangeLog } from "../../../../control/src/changes/change-log.ts";
import { findChange } from "../../../src/node/changes/past-changes.ts";
import { POLICIES } from "../../service-support.ts";
import { bucket, startNode } from "./support.ts";

test("an override keeps the count, is recorded, and is undone step by step", async (context) => {
  const node = await startNode(context);
  await node.check("a", 100);

  const raised = await node.override({ key: "a", limits: bucket(150), author: "ada" });
  // The 100 units stay taken: 150 - 100 - 1.
  assert.equal((await node.check("a")).remaining, 49);

  const blocked = await node.override({ key: "a", blocked: true, revision: raised.revision });
  assert.equal((await node.check("a")).limitName, "blocked");

  assert.partialDeepStrictEqual(raised, { author: "ada", caller: "local", reason: "a test" });
  // The override takes the name of the limit that it replaces, which refills at 1/365d.
  assert.deepEqual(raised.after, { limits: [{ ...bucket(150)[0], name: "/365d" }] });
  assert.equal(blocked.before, null);
  assert.deepEqual(blocked.after, { blocked: true });

  await node.undo(blocked);
  assert.equal((await node.check("a")).remaining, 48);

  await node.undo(raised);
  assert.partialDeepStrictEqual(await node.check("a"), { allowed: false, limit: 100 });

  const listed = (await node.changes()).map(({ revision, undoes, conflict }) => ({
    revision,
    undoes,
    conflict,
  }));
  assert.deepEqual(listed, [
    { revision: 4, undoes: raised.id, conflict: false },
    { revision: 3, undoes: blocked.id, conflict: false },
    { revision: 2, undoes: undefined, conflict: false },
    { revision: 1, undoes: undefined, conflict: false },
  ]);
});

test("a change never replaces one that its author has not seen", async (context) => {
  const node = await startNode(context);
  const first = await node.override({ key: "a", limits: bucket(7), author: "ada" });

  for (const staleRevision of [{}, { revision: 0 }]) {
    await assert.rejects(
      node.override({ key: "a", unlimited: true, ...staleRevision }),
      /409 .* by ada .* revision 1 /,
    );
  }

  await assert.rejects(
    node.override({ key: "a", unlimited: true, revision: 9 }),
    /409 revision must/,
  );
  await assert.rejects(
    node.override({ key: "a", limits: bucket(8), revision: 0 }),
    /409 .* by ada/,
  );

  await node.override({ key: "a", unlimited: true, revision: first.revision });
  await assert.rejects(node.undo(first), /409 .* in #2: .* Undo that change first/);
  await node.override({ key: "b", unlimited: true, revision: 0 });
  // A block is another setting, and replaces nothing.
  await node.override({ key: "a", blocked: true, revision: 0 });
});

test("a policy can be added, replaced and reverted, and keeps its overrides", async (context) => {
  const node = await startNode(context);
  await node.override({ key: "bad-*", blocked: true });

  // "api" replaces a policy of the file. "constructor" is new, and is also a property of every object.
  for (const policy of ["api", "constructor"]) {
    await node.call("PUT", `/policies/${policy}`, { definition: { limits: bucket(7) } });
    // A report between the change and the checks must not make the next one miss them.
    await node.status();
    assert.equal((await node.check("a", 1, policy)).remaining, 6);
    assert.equal((await node.check("bad-1")).allowed, false);
    assert.equal(
      (await node.status()).traffic.find((traffic) => traffic.policy === policy)?.allowed,
      1,
    );
    await node.call("DELETE", `/policies/${policy}`, {});
  }

  // The limit of the file is back, and has counted one check above and this one.
  assert.equal((await node.check("a")).remaining, 98);
  assert.equal((await node.check("a", 1, "constructor")).status, 404);
  await assert.rejects(node.call("DELETE", "/policies/api", {}), /404 .* edit the file/);
});

test("when an override ends, that of the file applies again", async (context) => {
  const policies = { api: { ...POLICIES.api!, overrides: [{ key: "a", blocked: true }] } };
  const node = await startNode(context, { policies });

  const change = await node.override({ key: "a", unlimited: true, for: "300ms" });

  assert.match(change.summary, /the key stays blocked by the file/);
  await eventually(async () => assert.equal((await node.check("a")).limitName, "blocked"));
});

test("the reset of a key that looks like a pattern clears that key, with a note", async (context) => {
  const node = await startNode(context);
  for (const key of ["*", "user:*", "10.0.0.0/8"]) {
    await node.check(key, 30);
    const { summary } = await node.call("POST", "/policies/api/reset", { key });
    assert.match(summary, /only for this exact key/);
    assert.equal((await node.check(key)).remaining, 99);
  }
});

test("a long key is blocked and reset by the hash that lists show", async (context) => {
  const node = await startNode(context);
  const long = "k".repeat(2_000);
  const { key } = await node.check(long, 30);

  const reset = await node.call("POST", "/policies/api/reset", { key });
  assert.partialDeepStrictEqual(reset.before, [{ remaining: 70 }]);
  await assert.rejects(node.undo(reset), /409 A reset cannot be undone/);
  assert.equal((await node.check(long)).remaining, 99);

  await node.override({ key, blocked: true });
  assert.equal((await node.check(long)).allowed, false);
});

test("a revision is ambiguous if both sides of a partition have used it, but an id is not", async (context) => {
  const node = await startNode(context);
  const other = await startNode(context);
  const blockOfA = await node.override({ key: "a", blocked: true });
  const blockOfB = await other.override({ key: "b", blocked: true });
  // Each node has given its change the revision 1. This is their log after the partition has healed.
  const merged = new ChangeLog("");
  const firstChangeOfKey = { wasSet: false, isSet: true };
  for (const change of [blockOfA, blockOfB]) merged.add({ ...change, ...firstChangeOfKey });

  const mayReadAll = () => true;
  const find = (name: string) => findChange(merged, name, mayReadAll);
  assert.throws(() => find("1"), RegExp(`${blockOfA.id} .*"a".* or ${blockOfB.id} .*"b"`));
  assert.equal(find(blockOfB.id).key, "b");
  // On one node, the number is enough. "%231" is "#1" in a URL.
  assert.partialDeepStrictEqual(await other.undo({ id: "%231" }), { key: "b", undoesRevision: 1 });

  merged.compactedAt = blockOfA.at;
  assert.throws(() => find("2"), /Changes that ended before .* are deleted/);
});

test("the overrides of the file are not searched again for each change in force", async (context) => {
  // The getter counts how often the node looks at the override of the file.
  let reads = 0;
  const written = {
    blocked: true,
    get key() {
      reads += 1;
      return "written";
    },
  };
  const node = await startNode(context, {
    policies: { api: { ...POLICIES.api!, overrides: [written] } },
  });

  const readsPerChange: number[] = [];
  for (const key of "abcd") {
    reads = 0;
    await node.override({ key, blocked: true });
    readsPerChange.push(reads);
  }

  // The fourth change costs no more than the second.
  assert.equal(readsPerChange[3], readsPerChange[1]);
});
