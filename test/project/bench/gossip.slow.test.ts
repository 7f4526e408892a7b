// The benchmark of gossip at a small size: how it judges a run, and its scenario in the simulator. No test here
// depends on the speed of the machine.

import assert from "node:assert/strict";
import { test } from "node:test";
import { onlyLong } from "tidegate-test-support/size";
import { type Answers, judgeRun } from "../../../bench/src/gossip/judge.ts";
import { boundWhileCut, type Phase, type Scenario } from "../../../bench/src/gossip/scenario.ts";
import { simulateScenario } from "../../../bench/src/gossip/simulated.ts";
import { encodeBatch, readAllowed } from "../../../bench/src/grpc/messages.ts";

const NONE = { bytesPerSecond: 0, messagesPerSecond: 0, cpu: 0, allSeenMs: 0 };

function scenario(...phases: readonly Phase[]): Scenario {
  return { intervalMs: 100, partition: "full", phases, seed: 3 };
}

/** Requests for one key every 10 ms; `allows` decides which of them are allowed. */
function answersOf(seconds: number, allows: (index: number) => boolean): Answers {
  const count = 100 * seconds;
  return {
    askedUs: Uint32Array.from({ length: count }, (_, index) => 10_000 * index),
    keys: new Uint32Array(count),
    allowed: Uint8Array.from({ length: count }, (_, index) => (allows(index) ? 1 : 0)),
  };
}

test("reports ratio, worst second, bound and recovery time of each phase", () => {
  const cut: Phase = { name: "cut", seconds: 2, begins: "cut" };
  const healed: Phase = { name: "healed", seconds: 3, begins: "heal" };
  // The ideal limiter allows all of them: the bucket refills as fast as it is used.
  const answers = [answersOf(5, (index) => index >= 250)];
  const [first, second] = judgeRun(scenario(cut, healed), { answers, traffic: [NONE, NONE] });
  assert.equal(first!.requestsPerSecond, 100);
  assert.equal(first!.ratio, 0);
  assert.equal(first!.maxOver, 0, "of the keys that nobody asked for");
  assert.equal(first!.ofBound, 0);
  assert.ok(Number.isNaN(first!.backMs));
  assert.ok(Math.abs(second!.ratio - 250 / 300) < 1e-9);
  assert.equal(second!.worstSecond, 1);
  assert.equal(second!.backMs, 500);
  assert.ok(Number.isNaN(second!.ofBound));
});

test("the bounds during a partition are the documented ones", () => {
  const full = scenario();
  assert.equal(boundWhileCut(full, 20), 2 * (100 + 100 * 20));
  assert.equal(boundWhileCut({ ...full, partition: "share" }, 20), 2 * 100 + 100 * 20 + 110);
  assert.equal(
    boundWhileCut({ ...full, partition: "share", intervalMs: 1_000 }, 20),
    2 * 100 + 100 * 20 + 900,
  );
});

test("the simulator follows the scenario's partitions and crashes", {
  skip: onlyLong,
}, async () => {
  const phases: readonly Phase[] = [
    { name: "steady", seconds: 2, begins: undefined },
    { name: "cut", seconds: 2, begins: "cut" },
    { name: "healed", seconds: 2, begins: "heal" },
    { name: "killed", seconds: 3, begins: "kill" },
    { name: "back", seconds: 1, begins: "start" },
  ];
  const row = await simulateScenario(scenario(...phases));
  const [steady, cut, healed, , , failed] = row.columns!.map(({ value }) => value);
  assert.ok(Math.abs(steady! - 1) < 0.1, `${steady} of the ideal`);
  assert.ok(cut! > 1.5, "each side enforces the whole limit");
  assert.ok(Math.abs(healed! - 1) < 0.2, `neither a lockout nor two limits: ${healed}`);
  assert.equal(failed, 0, "within the bound");
  const shared = await simulateScenario({ ...scenario(...phases), partition: "share" });
  assert.ok(shared.columns![3]!.value < 0.9, "the share of the killed node is not used");
});

test("reads from a batch response which requests were allowed", () => {
  // The response is a list of messages in field 1. An allowed request's message begins with `true`.
  const answer = Buffer.from([0x0a, 4, 0x08, 1, 0x28, 100, 0x0a, 2, 0x28, 100]);
  const allowed = new Uint8Array(3).fill(9);
  assert.equal(readAllowed(answer, allowed, 1), 2);
  assert.deepEqual([...allowed], [9, 1, 0]);
  assert.throws(() => readAllowed(Buffer.from([0x12, 0]), allowed, 0), /not a list/);
  assert.ok(encodeBatch("users", ["user:1"]).length > 10);
});
