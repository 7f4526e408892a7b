// A middleware looks its policy up only after an edit. With a wrapper around the limiter it cannot, and calls
// describe() and checkNow() for each request. Both must give the same answers, whatever changes between two requests.

import assert from "node:assert/strict";
import {
  calendarWindow,
  createLimiter,
  fixedWindow,
  type KeyOverride,
  type Limiter,
  manualClock,
  type PolicyOptions,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { withRateLimit } from "tidegate/fetch";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { it, vi } from "vitest";
import { contextOf } from "../../../src/calls/call-context.ts";

const sliding = (limit: number) => [slidingWindow({ limit, window: "1m" })];
const daily = calendarWindow({ limit: 3, per: "day", name: "daily" });

const POLICIES: PolicyOptions[] = [
  { limits: sliding(2) },
  { limits: sliding(30), plans: { pro: sliding(50) } },
  { limits: sliding(3), plans: { pro: sliding(4) } },
  { limits: sliding(1), shadow: true },
  { limits: sliding(1), blockFor: "10s" },
  { limits: sliding(5), overrides: [{ key: "ada", limits: sliding(1) }] },
  { limits: [daily] },
  { limits: [daily, tokenBucket({ capacity: 2, refill: "1/s", name: "burst" })] },
  { limits: [fixedWindow({ limit: 4, window: "1m", unit: "tokens" })] },
];
const OVERRIDES: KeyOverride[] = [
  { limits: sliding(7), only: true },
  { plan: "pro" },
  { billingDay: 15 },
  { blocked: true },
  { unlimited: true },
];
/** The limiter counts the last one by its hash. */
const KEYS = ["ada", "10.0.0.1", "x".repeat(300)];

/** One of the two limiters, with a middleware for the policy "api". */
function createSide(wrap: (limiter: Limiter) => Limiter) {
  const clock = manualClock();
  const reported: unknown[] = [];
  const limiter = createLimiter<string>({
    clock,
    policies: { api: POLICIES[0]!, other: { limits: sliding(6) } },
    telemetry: { onDecision: (decision) => reported.push(decision), onWarning() {} },
  });
  const handle = withRateLimit(() => new Response(), {
    limiter: wrap(limiter),
    policy: "api",
    key: ({ headers }) => headers.get("key")!,
    cost: ({ headers }) => Number(headers.get("cost")),
  });

  async function send(key: string, cost: number) {
    const request = new Request("http://shop", { headers: { key, cost: String(cost) } });
    const { status, headers } = await handle(request);
    return { status, headers: [...headers], reported: reported.splice(0) };
  }
  return { clock, limiter, entries: contextOf(limiter).entries, send };
}

type Step = (side: ReturnType<typeof createSide>) => unknown;

/** Draws the arguments of a step. A failure prints them with its name. */
function step<Args>(
  name: string,
  args: fc.Arbitrary<Args>,
  run: (side: Parameters<Step>[0], args: Args) => unknown,
): fc.Arbitrary<{ name: string; args: Args; run: Step }> {
  return args.map((drawn) => ({ name, args: drawn, run: (side) => run(side, drawn) }));
}

const anyKey = fc.constantFrom(...KEYS);
const anyTarget = fc.constantFrom(...KEYS, { pattern: "a*" }, { pattern: "10.0.0.0/8" });
const anyOverride = fc.constantFrom(...OVERRIDES);

const anyChange = fc.oneof(
  step("set the policy", fc.constantFrom(...POLICIES), ({ limiter }, policy) =>
    limiter.setPolicy("api", policy),
  ),
  step("delete the policy", fc.constant("api"), ({ limiter }, name) => limiter.deletePolicy(name)),
  step("set the default", fc.constantFrom("other", undefined), ({ entries }, name) =>
    entries.setDefault(name),
  ),
  step("override", fc.tuple(anyTarget, anyOverride), ({ limiter }, [target, override]) =>
    limiter.setOverride("api", target, override),
  ),
  step("override for 5 s", fc.tuple(anyKey, anyOverride), ({ limiter, clock }, [key, override]) =>
    limiter.setOverride("api", key, { ...override, until: clock.now() / 1_000 + 5_000 }),
  ),
  step("remove an override", anyTarget, ({ limiter }, target) =>
    limiter.setOverride("api", target, undefined),
  ),
  step("grant", anyKey, ({ limiter, entries }, key) => {
    const grant = limiter.prepareGrant({ policy: "api", key }, { id: "a", units: 2 });
    entries.setGrant({ policy: "api", key, id: "a" }, grant);
  }),
  step("remove a grant", anyKey, ({ entries }, key) =>
    entries.setGrant({ policy: "api", key, id: "a" }, undefined),
  ),
  step("block", anyKey, ({ limiter }, key) => limiter.block({ policy: "api", key }, "5s")),
  step("unblock", anyKey, ({ limiter }, key) => limiter.unblock({ policy: "api", key })),
  step("reset", anyKey, ({ limiter }, key) => limiter.reset({ policy: "api", key })),
  step("wait", fc.constantFrom(1_000, 6_000, 86_400_000), ({ clock }, ms) => clock.advanceMs(ms)),
);
const anyRequest = step("request", fc.tuple(anyKey, fc.nat(2)), ({ send }, [key, cost]) =>
  send(key, cost),
);

/** Some changes are invalid at the time, such as a plan that the policy lacks. Their errors must be equal too. */
function outcomeOf(run: Step, side: Parameters<Step>[0]): Promise<unknown> {
  return Promise.try(run, side).catch(String);
}

it("answers as if it looked its policy up for each request", async () => {
  const anySteps = fc.array(fc.oneof(anyChange, anyRequest), { minLength: 30, maxLength: 60 });
  await fc.assert(
    fc.asyncProperty(anySteps, async (steps) => {
      const direct = createSide((limiter) => limiter);
      const wrapped = createSide((limiter) => ({ ...limiter }));

      for (const { run } of steps) {
        assert.deepEqual(await outcomeOf(run, direct), await outcomeOf(run, wrapped));
      }
    }),
    { numRuns: sized(1_000, 30) },
  );
});

it("looks its policy up once, and once more after an edit", async () => {
  const { limiter, entries, send } = createSide((own) => own);
  const describe = vi.spyOn(entries, "describe");

  for (const key of KEYS) await send(key, 1);
  assert.equal(describe.mock.calls.length, 1);

  limiter.setPolicy("api", { limits: sliding(9) });
  for (const key of KEYS) await send(key, 1);
  assert.equal(describe.mock.calls.length, 2);
});

it("calls the checkNow() of an application's wrapper", async () => {
  const wrappers = [
    (limiter: Limiter, own: object) => ({ ...limiter, ...own }),
    (limiter: Limiter, own: object) => Object.assign(Object.create(limiter), own),
  ];
  for (const wrap of wrappers) {
    const checkNow = vi.fn();
    const { send } = createSide((limiter) => wrap(limiter, { checkNow }));

    await send("ada", 1);

    assert.equal(checkNow.mock.calls.length, 1);
  }
});

it.for(["a spy", "a proxy"])("a middleware calls the checkNow() of %s", async (kind) => {
  const checked: unknown[] = [];
  const record =
    (checkNow: Limiter["checkNow"]): Limiter["checkNow"] =>
    (request) => {
      checked.push(request);
      return checkNow(request);
    };
  const get = (target: Limiter, name: keyof Limiter) =>
    name === "checkNow" ? record(target.checkNow) : target[name];
  const { limiter, send } = createSide((real) =>
    kind === "a proxy" ? new Proxy(real, { get }) : real,
  );

  if (kind === "a spy") {
    await send("before", 1);
    const { checkNow } = limiter;
    vi.spyOn(limiter, "checkNow").mockImplementation(record(checkNow));
  }
  await send("ada", 1);

  assert.equal(checked.length, 1);
  assert.partialDeepStrictEqual(checked, [{ key: "ada" }]);
});
