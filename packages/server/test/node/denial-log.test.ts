// The log of denials writes a sample once a second: at most `perSecond` lines of JSON, and then one line with the
// number of denials that it skipped. In a full sample, a new key takes a line from a key that has several. The first
// tests use the log alone, on a fake disk. The last ones start a service, whose policy "api" has a bucket of 100 units.

import assert from "node:assert/strict";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Decision } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { nextTick } from "../../../control/src/base/timers.ts";
import type { DeniedRequest } from "../../src/node/denial-ids.ts";
import { DenialLog } from "../../src/node/denial-log.ts";
import { accepted, load } from "../config/support.ts";
import { startNode } from "../frontends/admin/support.ts";
import { createManualTimers } from "../service-support.ts";

function parseLines(text: string) {
  return text.split("\n").flatMap((line) => (line ? JSON.parse(line) : []));
}

/** Creates a log whose disk records each write, and ends it with `disk.outcome()`. */
function createLog({ perSecond }: { perSecond: number }) {
  const timers = createManualTimers();
  const disk = { writes: [] as string[], outcome: async (): Promise<void> => undefined };
  const log = new DenialLog({
    file: "",
    perSecond,
    timers,
    report: () => undefined,
    describe: (decision) => decision as unknown as DeniedRequest,
    idOf: () => "id",
    append(text) {
      // The log begins with an empty write, to find a wrong path early.
      if (text !== "") disk.writes.push(text);
      return disk.outcome();
    },
  });
  return {
    log,
    disk,
    timers,
    /** Adds a denial for each letter, which is its key. */
    deny(keys: string) {
      for (const key of keys) log.add({ policy: "api", key } as Decision, 1);
    },
    /** Returns what the next second writes: the key of each line, and the number of skipped denials if it has one. */
    async nextSecond() {
      timers.advance(1_000);
      await nextTick(timers);
      const lines = parseLines(disk.writes.splice(0).join(""));
      return lines.map(({ key, skipped }) => key ?? { skipped });
    },
  };
}

test("a flood from one key hides no other key, and the rest is counted", async () => {
  const { deny, nextSecond } = createLog({ perSecond: 4 });
  const keys = "aaaaaaabaac";

  deny(keys);

  assert.deepEqual(await nextSecond(), ["a", "a", "b", "c", { skipped: keys.length - 4 }]);
});

test("each second has a sample of its own, and a second without denials writes nothing", async () => {
  const { deny, nextSecond } = createLog({ perSecond: 4 });
  deny("aaaaaaabaac");
  await nextSecond();

  deny("abcdef");

  assert.deepEqual(await nextSecond(), ["a", "b", "c", "d", { skipped: 2 }]);
  assert.deepEqual(await nextSecond(), []);
});

test("a report of Envoy takes one line, and counts with all its denials if it is skipped", async () => {
  const { log, deny, nextSecond } = createLog({ perSecond: 4 });
  const denialsPerReport = 10;

  for (let report = 0; report < 5; report += 1) log.addQuota("api", "q", denialsPerReport);
  deny("a");

  assert.deepEqual(await nextSecond(), ["q", "q", "q", "a", { skipped: 2 * denialsPerReport }]);
});

test("a disk that hangs gets one write, and every lost denial is counted afterwards", async () => {
  const { disk, timers, deny, nextSecond } = createLog({ perSecond: 2 });
  const hanging = Promise.withResolvers<void>();
  disk.outcome = () => hanging.promise;

  deny("a");
  assert.deepEqual(await nextSecond(), ["a"]);

  // While the write of "a" hangs, no other one starts.
  for (const keys of ["bbb", "ccc"]) {
    deny(keys);
    assert.deepEqual(await nextSecond(), []);
  }

  // The write fails at last. Skipped are its "a", and four of the six denials since.
  disk.outcome = async () => undefined;
  hanging.reject(Object.assign(new Error("full"), { syscall: "write" }));
  await nextTick(timers);
  assert.deepEqual(await nextSecond(), ["b", "c", { skipped: 1 + 4 }]);
});

test("a variable alone switches the log on", async () => {
  const { log } = accepted(await load(undefined, { TIDEGATE_LOG_DENIALS_FILE: "stdout" }));

  assert.deepEqual(log.denials, { file: "stdout", perSecond: 100 });
});

const logTo = (file: string) => ({
  log: { level: "info" as const, denials: { file, perSecond: 9 } },
});
const temporaryFile = () => join(temporaryFolder("admin"), "denials.jsonl");

test("a missing folder is a problem in the status, and the log works once it exists", async (context) => {
  const directory = join(temporaryFolder("admin"), "later");
  const file = join(directory, "denials.jsonl");
  const node = await startNode(context, logTo(file));
  await eventually(async () => {
    assert.match((await node.status()).nodes[0]!.problems.join(), /log.denials.file: ENOENT/);
  });

  mkdirSync(directory);
  await node.check("last", 101);

  // A drain writes the denials of the last second.
  await node.service.drain();
  assert.equal(parseLines(readFileSync(file, "utf8")).at(-1).key, "last");
});

test("each line has the id that its client got, or one that explain accepts", async (context) => {
  const file = temporaryFile();
  const node = await startNode(context, logTo(file));

  // A cost above 100 is always denied. An HTTP client gets the id of its denial in `problem.instance`.
  await node.check("allowed");
  const checks = await Promise.all([101, 102].map((cost) => node.check("a", cost)));
  await node.grpc.call("CheckLimit", { policy: "api", key: "b", cost: 103 });

  const lines = await eventually(() => {
    const written = parseLines(readFileSync(file, "utf8")).sort((a, b) => a.cost - b.cost);
    assert.equal(written.length, 3);
    return written;
  });
  const denial = { policy: "api", key: "a", limitName: "api", limit: 100, source: "local" };
  assert.partialDeepStrictEqual(lines, [
    { ...denial, cost: 101, id: checks[0]!.problem.instance },
    { ...denial, cost: 102, id: checks[1]!.problem.instance },
    { ...denial, cost: 103, key: "b" },
  ]);
  assert.partialDeepStrictEqual(await node.explain({ id: lines[2].id }), { key: "b", cost: 103 });
});

test("a line has the cost by unit, also if its client got no id", async (context) => {
  const file = temporaryFile();
  const node = await startNode(context, {
    policies: {
      api: { limits: [{ algorithm: "sliding-log", limit: 9, window: "1d", unit: "tokens" }] },
    },
    ...logTo(file),
  });

  await node.http("POST", "/v1/check-each", {
    requests: [{ policy: "api", key: "a", cost: { tokens: 500 } }],
  });
  await node.service.drain();

  assert.partialDeepStrictEqual(parseLines(readFileSync(file, "utf8")), [
    { cost: { tokens: 500 } },
  ]);
});
