// A hook only observes, so its failure must fail no request. It is reported once as a warning instead. Each test runs
// with a hook that throws, and with one that rejects; an unhandled rejection would fail this file.
// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import { createLimiter, slidingLog, type Warning } from "tidegate";
import { withRateLimit } from "tidegate/fetch";
import { redisStore } from "tidegate/redis";
import { createClient } from "tidegate-client";
import { eventually } from "tidegate-test-support/eventually";
import { test, vi } from "vitest";
import { settled } from "../support/manual-timer.ts";

const limits = [slidingLog({ limit: 2, window: "1h" })];
const policies = { api: { limits, plans: { pro: limits }, thresholds: { api: [0.5] } } };
const ann = { policy: "api", key: "ann" } as const;
const FAILURES = {
  throws(): never {
    throw new Error("no mail");
  },
  rejects: () => Promise.reject(new Error("no mail")),
};

/** Silences the warnings of the process. The returned function gives those so far, as one text. */
function captureProcessWarnings(): () => string {
  const { mock } = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  return () => mock.calls.map(([warning]) => warning).join();
}

/** Returns the name of the hook whose failure a warning reports. */
const failedHookOf = ({ message }: Warning) => /^The hook (\w+) failed.*no mail/.exec(message)?.[1];

for (const [kind, fail] of Object.entries(FAILURES)) {
  test(`a hook that ${kind} is reported once, and the requests are decided`, async () => {
    vi.useFakeTimers({ toFake: ["Date"], now: 0 });
    const warnings: Warning[] = [];
    const limiter = createLimiter({
      policies,
      telemetry: {
        onDecision: fail,
        onThreshold: fail,
        onWarning: (warning) => warnings.push(warning),
      },
    });

    for (const allowed of [true, true, false]) {
      assert.equal((await limiter.check(ann)).allowed, allowed);
    }
    await settled();

    assert.deepEqual(warnings.map(failedHookOf), ["onDecision", "onThreshold"]);
  });

  const telemetry = { onDecision: fail, onWarning: fail, onCircuitChange: fail };
  // Nothing listens on ports 1 and 2.
  const UNREACHABLE = {
    limiter: () =>
      createLimiter<string>({
        policies,
        telemetry,
        store: redisStore({ url: "redis://127.0.0.1:1" }),
      }),
    client: () => createClient({ telemetry: { ...telemetry }, url: "http://127.0.0.1:2" }),
  };
  for (const [name, open] of Object.entries(UNREACHABLE)) {
    test(`a ${name} outlasts an outage in which every hook ${kind}`, async (t) => {
      const processWarnings = captureProcessWarnings();
      const limiter = open();
      t.onTestFinished(() => limiter.close());

      // Check until the circuit opens. A check that rejects would add the text of its error to the sources.
      const sources = new Set<unknown>();
      await eventually(async () => {
        sources.add(await limiter.check(ann).then(({ source }) => source, String));
        assert.match(processWarnings(), /onCircuitChange failed/);
      });

      assert.deepEqual([...sources], ["fail-open"]);
    });
  }

  test(`a middleware goes on if onWarning ${kind}, but fails uncharged if an input does`, async () => {
    const processWarnings = captureProcessWarnings();
    const limiter = createLimiter<string>({ policies });
    const send = async (options: object) =>
      withRateLimit(() => new Response(), { limiter, policy: "api", key: () => "ann", ...options })(
        new Request("http://app/"),
      );

    for (const input of ["key", "cost", "plan", "limits"]) {
      await assert.rejects(send({ [input]: fail }), /no mail/);
    }
    assert.equal((await limiter.peek(ann)).remaining, 2);

    assert.equal((await send({ plan: () => "gone", onWarning: fail })).status, 200);
    await settled();
    assert.match(processWarnings(), /unknown plan/);
  });
}
