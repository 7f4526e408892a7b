// The contract of every store: what a limiter may expect of it, wherever the counts are. This file has the tests of
// plain checks, and adds the contracts of the other calls. The tests of a suite share one store, so each uses a policy
// name of its own. They run in real time: a window of AGES, or a refill of one unit a day, returns nothing during a
// test.

import assert from "node:assert/strict";
import {
  type CheckRequest,
  createLimiter,
  fixedWindow,
  type Limiter,
  type PolicyOptions,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { eventually } from "tidegate-test-support/eventually";
import { patient } from "tidegate-test-support/patient-policies";
import type { TestStore } from "tidegate-test-support/stores";
import { afterAll, beforeAll, describe, test } from "vitest";
import { countedKey } from "../../../packages/tidegate/src/policy/counted-key.ts";
import { callsContract } from "./calls-contract.ts";
import { AGES, type OpenLimiter } from "./contract-policies.ts";
import { grantsContract } from "./grants-contract.ts";
import { loginContract } from "./login-contract.ts";
import { overridesContract } from "./overrides-contract.ts";
import { permitsContract } from "./permits-contract.ts";
import { refutedDenialsContract } from "./refuted-denials-contract.ts";
import { thresholdsContract } from "./thresholds-contract.ts";
import { tombstonesContract } from "./tombstones-contract.ts";
import { zeroLimitContract } from "./zero-limit-contract.ts";

/** The resources of a suite. `createStore` opens one more store on the same counts. */
export interface StoreUnderTest {
  createStore(): TestStore;
  close(): Promise<void>;
}

/** Keys that collide if they are joined, escaped or cut carelessly. */
const AWKWARD_KEYS = [
  // Separators, and the braces of a Cluster's hash tags
  "a",
  "b:c",
  "b_c",
  "{a}",
  "a}",
  "{}",
  // Escapes, and the prefix of a policy
  "%7D",
  "}",
  "%",
  "%25",
  "api:a",
  "a:b:c",
  // Patterns and quotes
  "*",
  "?",
  "[ab]",
  "\\",
  "'",
  '"',
  // Two spellings of one letter, a surrogate pair, and a special property
  "u\u0308",
  "ü",
  "😀",
  "__proto__",
  // Control characters and white space
  "\0",
  "\n",
  "\r\n",
  " ",
  // Lone surrogates, and what an encoder may make of them
  "\ud800",
  "\udc00",
  "%uD800",
  "\ufffd",
  // Long keys, of which two differ only at their end
  "x".repeat(200),
  "x".repeat(5_000),
  "x".repeat(4_999).concat("y"),
];

let suiteCount = 0;

/** Runs the contract over one store. */
export function storeContract(
  name: string,
  open: () => Promise<StoreUnderTest>,
  options: { skip?: boolean; tags?: string },
): void {
  describe(`store contract: ${name}`, options, () => {
    let subject: StoreUnderTest;
    let limiters: Limiter[] = [];
    let limiterCount = 0;
    suiteCount += 1;
    const suite = suiteCount;

    beforeAll(async () => {
      subject = await open();
    });
    afterAll(async () => {
      await Promise.all(limiters.map((limiter) => limiter.close()));
      limiters = [];
      await subject.close();
    });

    /** Opens a limiter on one more store. It is closed with the suite. */
    const openLimiter: OpenLimiter = (policies) => {
      const limiter = createLimiter({
        store: wrapStore(subject.createStore()),
        policies: patient(policies),
      });
      limiters.push(limiter);
      return limiter;
    };

    /** Creates a limiter with one policy, whose name no other test uses. */
    const limiterWith = (limits: PolicyOptions["limits"], policy = `p${suite}-${limiterCount}`) => {
      limiterCount += 1;
      const limiter = openLimiter({ [policy]: { limits } });
      return {
        limiter,
        policy,
        check: (key: string, cost?: number) => limiter.check(request(policy, key, cost)),
        peek: (key: string, cost?: number) => limiter.peek(request(policy, key, cost)),
      };
    };

    test("allows exactly the limit under concurrent requests", async () => {
      const { check } = limiterWith([fixedWindow({ limit: 50, window: AGES })]);

      const decisions = await Promise.all(Array.from({ length: 500 }, () => check("k")));

      assert.equal(decisions.filter(({ allowed }) => allowed).length, 50);
      assert.deepEqual(
        decisions.slice(0, 50).map(({ remaining }) => remaining),
        Array.from({ length: 50 }, (_, index) => 49 - index),
        "in the order in which they came",
      );
    });

    test("nodes share the count", async () => {
      const policy = `shared${suite}`;
      const nodes = [1, 2, 3].map(() => {
        return limiterWith([fixedWindow({ limit: 100, window: AGES })], policy);
      });

      const asks = Array.from({ length: 300 }, (_, index) => nodes[index % 3]!.check("k", 1));
      const decisions = await Promise.all(asks);

      assert.equal(decisions.filter(({ allowed }) => allowed).length, 100);
      await nodes[0]!.limiter.close();
      assert.equal((await nodes[1]!.peek("k")).allowed, false);
    });

    test("several limits: all or nothing", async () => {
      const { check, peek } = limiterWith([
        fixedWindow({ limit: 10, window: AGES, name: "large" }),
        tokenBucket({ capacity: 4, refill: "1/1d", name: "small" }),
      ]);
      assert.equal((await check("k", 3)).remaining, 1);

      const denied = await check("k", 2);
      assert.partialDeepStrictEqual(denied, { allowed: false, limitName: "small", remaining: 1 });

      // 8 units never fit into the small limit, so there is no time to retry.
      const beyondCapacity = await peek("k", 8);
      assert.equal(beyondCapacity.retryAfterMs, null);

      const asks = await Promise.all(Array.from({ length: 5 }, () => check("k")));
      assert.equal(asks.filter(({ allowed }) => allowed).length, 1);
      assert.equal((await peek("k", 0)).limitName, "small");
    });

    test("a peek takes nothing, and a cost above the limit is always denied", async () => {
      const { check, peek } = limiterWith([tokenBucket({ capacity: 5, refill: "1/1d" })]);
      assert.deepEqual(await peek("k"), { ...(await peek("k")), remaining: 5, allowed: true });
      assert.equal((await check("k", 0)).remaining, 5);

      assert.partialDeepStrictEqual(await check("k", 6), { allowed: false, retryAfterMs: null });

      assert.equal((await check("k", 5)).remaining, 0);
      assert.partialDeepStrictEqual(await check("k", 0), { allowed: true, remaining: 0 });
      assert.equal((await peek("k")).allowed, false);
    });

    test("keys never collide, whatever their characters", async () => {
      const { limiter, policy } = limiterWith([fixedWindow({ limit: 1, window: AGES })]);
      const requests = AWKWARD_KEYS.map((key) => request(policy, key));
      assert.equal(new Set(AWKWARD_KEYS).size, AWKWARD_KEYS.length);

      const firstChecks = await limiter.checkEach(requests);
      assert.deepEqual(
        firstChecks.map(({ allowed }) => allowed),
        AWKWARD_KEYS.map(() => true),
      );
      assert.deepEqual(
        firstChecks.map(({ key }) => key),
        AWKWARD_KEYS.map(countedKey),
      );

      const repeatedChecks = await limiter.checkEach(requests);
      assert.deepEqual(
        repeatedChecks.map(({ allowed }) => allowed),
        AWKWARD_KEYS.map(() => false),
      );
    });

    test("policies are separate", async () => {
      const limits = [fixedWindow({ limit: 1, window: AGES })];
      const policies = { [`a${suite}`]: { limits }, [`a${suite}.b`]: { limits } };
      const limiter = openLimiter(policies);
      const asks = Object.keys(policies).map((policy) => request(policy, "k"));

      const decisions = await limiter.checkEach([...asks, ...asks]);
      assert.deepEqual(
        decisions.map(({ allowed }) => allowed),
        [true, true, false, false],
      );
    });

    test("reset clears a key, in call order with the checks around it", async () => {
      const { limiter, policy, check } = limiterWith([fixedWindow({ limit: 1, window: AGES })]);

      const answers = await Promise.all([
        check("k"),
        check("k"),
        limiter.reset({ policy, key: "k" }),
        check("k"),
        check("k"),
      ]);

      const allowed = answers.map((answer) => answer?.allowed);
      assert.deepEqual(allowed, [true, false, undefined, true, false]);
    });

    test("a changed limit keeps the consumption", async () => {
      const policy = `changed${suite}`;
      const remainingAfter = async (limits: PolicyOptions["limits"], cost: number) => {
        return (await limiterWith(limits, policy).check("k", cost)).remaining;
      };

      assert.equal(await remainingAfter([tokenBucket({ capacity: 100, refill: "1/1h" })], 60), 40);
      assert.equal(
        await remainingAfter([tokenBucket({ capacity: 150, refill: "1/1h" })], 0),
        150 - 60,
      );
      assert.equal(
        await remainingAfter([tokenBucket({ capacity: 150, refill: "1/2h" })], 0),
        150 - 60,
      );
      // A window does not continue the count of a bucket.
      assert.equal(await remainingAfter([fixedWindow({ limit: 70, window: AGES })], 5), 70 - 5);
      assert.equal(await remainingAfter([fixedWindow({ limit: 80, window: AGES })], 0), 80 - 5);
    });

    test("a limit keeps its count if others are added before it", async () => {
      const policy = `moved${suite}`;
      const unnamed = fixedWindow({ limit: 10, window: AGES });
      const hour = slidingWindow({ limit: 100, window: "1h" });
      const spend = { limit: 50, window: "36499d" };
      await limiterWith([fixedWindow({ ...spend, name: "spend" }), unnamed], policy).check("k", 7);

      // Both still have their 7 units: one is found by its window, the other by its name.
      const named = fixedWindow({ ...spend, name: "spend" });
      const { check } = limiterWith([hour, unnamed, named], policy);
      const denied = await check("k", 4);
      assert.partialDeepStrictEqual(denied, { allowed: false, remaining: 10 - 7 });
      assert.equal((await limiterWith([hour, named], policy).check("k", 0)).remaining, 50 - 7);
    });

    test("several buckets at once, as in a rolling deploy, allow no more than the largest", async () => {
      const policy = `rolling${suite}`;
      const definitions = [
        tokenBucket({ capacity: 100, refill: "1/1h" }),
        tokenBucket({ capacity: 20, refill: "1/1h" }),
        tokenBucket({ capacity: 30, refill: "7/1h" }),
        tokenBucket({ capacity: 10, refill: "2/1h" }),
      ];
      const nodes = definitions.map((limit) => limiterWith([limit], policy));

      let allowed = 0;
      for (let turn = 0; turn < 400; turn += 1) {
        // An irregular order, so that no node always has the same cost.
        const node = nodes[(turn * 7 + (turn >> 3)) % nodes.length]!;
        const cost = 1 + (turn % 4);
        if (turn % 3 === 0) await node.peek("k");
        else if ((await node.check("k", cost)).allowed) allowed += cost;
      }

      assert.ok(allowed <= 100, `${allowed} units allowed`);
      assert.ok(allowed >= 90, `${allowed} units allowed`);
    });

    test("a bucket refills, and a new window starts empty", async () => {
      for (const limit of [
        tokenBucket({ capacity: 1, refill: "20/s" }),
        fixedWindow({ limit: 1, window: "50ms" }),
      ]) {
        const { check } = limiterWith([limit]);
        await check("k");
        const denied = await check("k");
        if (!denied.allowed) assert.ok(denied.retryAfterMs! <= 50);
        await eventually(async () => assert.ok((await check("k")).allowed));
      }
    });

    test("a thousand keys in one tick", async () => {
      const { limiter, policy } = limiterWith([tokenBucket({ capacity: 2, refill: "1/1d" })]);
      const requests = Array.from({ length: 1_000 }, (_, index) => request(policy, `k${index}`));

      for (const expected of [1, 0]) {
        const decisions = await limiter.checkEach(requests);
        assert.deepEqual(
          decisions.map(({ key }) => key),
          requests.map(({ key }) => key),
        );
        assert.ok(decisions.every(({ allowed, remaining }) => allowed && remaining === expected));
      }

      const denied = await limiter.checkEach(requests);
      assert.ok(denied.every(({ allowed }) => !allowed));
    });

    test("responds to a ping; close() settles calls in flight and rejects later ones", async () => {
      const { limiter, policy, check } = limiterWith([fixedWindow({ limit: 9, window: AGES })]);
      await limiter.ping();

      const asks = Array.from({ length: 5 }, () => check("k"));
      await limiter.close();

      const decisions = await Promise.all(asks);
      assert.ok(decisions.every(({ allowed }) => allowed));
      await assert.rejects(limiter.check(request(policy, "k")), { code: "LIMITER_CLOSED" });
    });

    for (const contract of [
      callsContract,
      overridesContract,
      permitsContract,
      loginContract,
      thresholdsContract,
      grantsContract,
      zeroLimitContract,
    ]) {
      contract(openLimiter, suite);
    }
    refutedDenialsContract(() => subject.createStore(), suite);
    tombstonesContract(() => subject.createStore(), suite);
  });
}

function request(policy: string, key: string, cost?: number): CheckRequest {
  return cost === undefined ? { policy, key } : { policy, key, cost };
}
