// createLimiter() infers the names of policies, plans and units from its options, so that a typo in a call does not
// compile. A name of the plain type `string` is checked only at run time. The type check is half of these tests: it
// fails if a line that is marked as an expected error compiles.

import assert from "node:assert/strict";
import {
  burst,
  type CheckRequest,
  type Cost,
  createLimiter,
  fixedWindow,
  type Limiter,
  type LimiterOptions,
  type PolicyOptions,
} from "tidegate";
import { test } from "vitest";

const api = { limits: [fixedWindow({ limit: 10, window: "1h" })] };
const UNKNOWN_POLICY = { code: "UNKNOWN_POLICY" };
const INVALID_REQUEST = { code: "INVALID_REQUEST" };
const key = "ada";

test("a misspelt policy name does not compile", async () => {
  const limiter = createLimiter({ policies: { api, login: api } });
  const known = { policy: "api", key } as const;
  const misspelt = { policy: "apo", key } as const;

  await limiter.check([known, { policy: "login", key }]);
  // @ts-expect-error A typo.
  await assert.rejects(limiter.check({ policy: "apo", key }), UNKNOWN_POLICY);
  // @ts-expect-error A typo.
  await assert.rejects(limiter.check([known, misspelt]), UNKNOWN_POLICY);
  // @ts-expect-error A typo.
  await assert.rejects(limiter.reserve(misspelt), UNKNOWN_POLICY);
  // @ts-expect-error A typo.
  assert.throws(() => limiter.describe("apo"), UNKNOWN_POLICY);
  // @ts-expect-error A typo.
  assert.throws(() => createLimiter({ policies: { api }, defaultPolicy: "apo" }), /apo/);
});

test("a name of the type string compiles, and is checked at run time", async () => {
  const request = { policy: "apo", key };
  await assert.rejects(createLimiter({ policies: { api } }).check(request), UNKNOWN_POLICY);
});

test("a plain Limiter accepts any name", async () => {
  const typed = createLimiter({ policies: { api } });
  const limiter: Limiter = typed;
  limiter.setPolicy("later", api);
  assert.equal((await limiter.check({ policy: "later", key })).remaining, 9);
});

const tokens = fixedWindow({ name: "tokens", unit: "tokens", limit: 1_000, window: "1h" });

/** "api" has the plan "pro". "chat" has two plans, and the units tokens, cents and images. "login" has neither. */
function createWithPlans() {
  return createLimiter({
    telemetry: { onWarning() {} },
    policies: {
      api: { limits: [fixedWindow({ limit: 10, window: "1h" })], plans: { pro: api.limits } },
      chat: {
        limits: [tokens],
        plans: {
          team: [tokens, { algorithm: "fixed-window", unit: "cents", limit: 9, window: "1d" }],
          fast: burst({ unit: "images", rate: "1/s", upTo: "2/s", for: "5s" }),
        },
      },
      login: api,
    },
  });
}

test("a plan compiles only for a policy that has it, or as a string", async () => {
  const limiter = createWithPlans();
  await limiter.check([
    { policy: "api", key, plan: "pro" },
    { policy: "chat", key, plan: "team" },
  ]);
  await limiter.usage({ policy: "api", key, plan: "pro" as string | undefined });
  await limiter.check({ policy: "api" as string, key, plan: "pro" });
  limiter.setOverride("api", "bob", { plan: "pro" });

  // @ts-expect-error A typo.
  await assert.rejects(limiter.check({ policy: "api", key, plan: "prp" }), INVALID_REQUEST);
  // @ts-expect-error The plan of another policy.
  await assert.rejects(limiter.peek({ policy: "api", key, plan: "team" }), INVALID_REQUEST);
  // @ts-expect-error This policy has no plans.
  await assert.rejects(limiter.usage({ policy: "login", key, plan: "pro" }), INVALID_REQUEST);
  // @ts-expect-error A typo.
  assert.throws(() => limiter.setOverride("api", "bob", { plan: "prp" }), /prp/);
});

test("a unit compiles only if a limit of the call has it", async () => {
  const limiter = createWithPlans();
  const reservation = await limiter.reserve({
    policy: "chat",
    key,
    cost: { tokens: 1, cents: 1, images: 1 },
  });

  // A request may bring the unit in limits of its own, or give up the check with the type Cost.
  await limiter.check({ policy: "api", key, limits: [tokens], cost: { tokens: 1 } });
  await assert.rejects(
    limiter.check({ policy: "api", key, cost: { any: 1 } as Cost }),
    INVALID_REQUEST,
  );

  await assert.rejects(
    // @ts-expect-error A typo.
    limiter.check({ policy: "chat", key, cost: { cents: 1, tokns: 1 } }),
    INVALID_REQUEST,
  );
  await assert.rejects(
    // @ts-expect-error This policy has no units.
    limiter.check({ policy: "api", key, cost: { tokens: 1 } }),
    INVALID_REQUEST,
  );
  // @ts-expect-error A typo.
  await assert.rejects(limiter.settle(reservation, { tokns: 2 }), INVALID_REQUEST);
  await limiter.settle(reservation, { tokens: 2 });
});

test("a request without a policy compiles only if the limiter has a default", async () => {
  await createLimiter({ policies: { api }, defaultPolicy: "api" }).check({ key });

  const limiter = createLimiter({ policies: { api } });
  // @ts-expect-error No policy.
  await assert.rejects(limiter.check({ key }), /policy/);
  // @ts-expect-error No policy.
  await assert.rejects(limiter.checkEach([{ policy: "api", key }, { key }]), /policy/);
  await assert.rejects(limiter.check({ key } as CheckRequest), /policy/);
});

test("policies that are no literals accept any plan and unit", async () => {
  const chat: PolicyOptions = { limits: [tokens], plans: { pro: [tokens] } };
  const request = { policy: "chat", key, plan: "pro", cost: { tokens: 1 } } as const;
  assert.ok((await createLimiter({ policies: { chat } }).check(request)).allowed);
  assert.ok((await createLimiter<string>({ policies: { chat } }).check(request)).allowed);
});

test("a misspelt option or field still does not compile", async () => {
  // @ts-expect-error A typo.
  assert.throws(() => createLimiter({ policies: { api: { ...api, shadwo: true } } }), /shadwo/);
  // @ts-expect-error A typo.
  await assert.rejects(createWithPlans().peek({ policy: "api", key, cots: 2 }), /cots/);
});

test("generic functions can create and call a limiter", async () => {
  const create = <Name extends string>(options: LimiterOptions<Name>) => createLimiter(options);
  const check = <Name extends string>(limiter: Limiter<Name>, policy: Name) =>
    limiter.check({ policy, key });
  assert.ok((await check(create({ policies: { api } }), "api")).allowed);

  const checkWithPlan = <Plan extends "pro">(plan: Plan) =>
    createWithPlans().check({ policy: "api", key, plan });
  assert.ok((await checkWithPlan("pro")).allowed);
});
