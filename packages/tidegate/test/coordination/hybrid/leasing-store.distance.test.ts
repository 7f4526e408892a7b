// The store answers, but later than the timeout of a check.

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Decision, type PolicyOptions, tokenBucket } from "tidegate";
import { createHybridNodes } from "./hybrid-nodes.ts";

const limits = [tokenBucket({ capacity: 40, refill: "10/s" })];
const STEP_MS = 20;
const ROUND_TRIP_MS = 240;

/** For ten seconds, one key sends five times its rate, and another one half of it. */
async function send(settings: Partial<PolicyOptions>, asList: boolean) {
  const nodes = createHybridNodes(limits, settings, {
    rareRequests: "default",
    telemetry: { onWarning() {} },
  });
  const { limiter, store, timer } = nodes;
  await timer.advanceMs(3_500);
  store.delay = (answer) => timer.after(ROUND_TRIP_MS, answer);
  const answers = { flood: [] as Decision[], polite: [] as Decision[] };
  const check = async (key: keyof typeof answers) => {
    const request = { policy: "api", key };
    answers[key].push(
      await limiter.check(asList ? [request, { ...request, key: `${key}-2` }] : request),
    );
  };
  for (let ms = 0; ms < 10_000; ms += STEP_MS) {
    void check("flood");
    if (ms % 200 === 0) void check("polite");
    await timer.advanceMs(STEP_MS);
  }
  store.delay = undefined;
  await timer.advanceMs(1_000);
  await nodes.close();
  return answers;
}

for (const asList of [false, true]) {
  for (const settings of [{}, { maxOvershoot: 0.25 }, { maxOvershoot: 0.25, timeout: 50 }]) {
    test(`a distant store limits only the flood: ${JSON.stringify({ ...settings, asList })}`, async () => {
      const { flood, polite } = await send(settings, asList);
      const ratio = flood.filter(({ allowed }) => allowed).length / (40 + 10 * 10);
      assert.ok(ratio >= 0.8 && ratio <= 1.25, `${ratio}`);
      assert.equal(polite.filter(({ allowed }) => allowed).length, 50);
      if (!settings.maxOvershoot) return;
      // Until its first late answer, the store seems to be down. The nodes must then be counted again.
      const exact = settings.timeout ? polite.slice(25) : [...polite, ...flood];
      assert.ok(exact.every(({ source }) => source !== "fail-open"));
    });
  }
}

test("if the store freezes, the checks that wait for one lease open the circuit", async () => {
  const nodes = createHybridNodes(limits, {}, { telemetry: { onWarning() {} } });
  nodes.store.set("hung");
  for (let sent = 0; sent < 5; sent += 1) {
    void nodes.limiter.check({ policy: "api", key: "k" });
    await nodes.timer.advanceMs(60);
  }
  assert.equal((await nodes.limiter.check({ policy: "api", key: "k" })).source, "fail-open");
  assert.deepEqual(nodes.store.calls, ["lease"]);
  nodes.store.lose();
  await nodes.close();
});
