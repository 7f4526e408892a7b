// FailureAnswers decides in place of a shared store that is down, by a policy's `onStoreFailure`. "allow" and "deny"
// give a fixed answer and count nothing. "share" counts in memory, against the limit divided by the number of nodes.
//
// `decide` answers one check or peek, and `take` a list of parts, all or nothing. `tryChangeOwnUnits` refunds, settles
// or extends what was taken in memory, and returns undefined if the store must do that. By default, the limit is 10 an
// hour and there are two nodes, so a share is 5.

import assert from "node:assert/strict";
import {
  concurrency,
  type Decision,
  fixedWindow,
  type PolicyOptions,
  slidingLog,
  tokenBucket,
} from "tidegate";
import { InMemory } from "tidegate/internal";
import { fc } from "tidegate-test-support/fast-check";
import { nameTwins } from "tidegate-test-support/name-twins";
import { test } from "vitest";
import { FailureAnswers } from "../../../../src/coordination/central/fallback/failure-answers.ts";
import { createPolicy } from "../../../../src/policy/policy.ts";
import type { OnStoreFailure } from "../../../../src/policy/policy-options.ts";
import { hardLimit } from "../../../support/any-limit.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { numbersOf } from "../../../support/numbers-of.ts";

/** The time until the next probe of the store. */
const PROBE_MS = 300;
/** Longer than any of these tests needs a record or a receipt. */
const TTL_US = 1e9;

const limits = [fixedWindow({ limit: 10, window: "1h" })];
const policyOf = (
  onStoreFailure: OnStoreFailure,
  options: Partial<PolicyOptions> = {},
  name = "api",
) => createPolicy(name, { limits, ...options, onStoreFailure });

function createAnswers({ nodes = 2 } = {}) {
  const clock = createManualClock();
  const live = { nodes };
  return {
    clock,
    live,
    answers: new FailureAnswers(new InMemory({ clock }), clock, () => live.nodes),
  };
}

/** Returns the fields of a decision that most tests compare. */
const brief = ({ allowed, remaining, retryAfterMs, source, shadow }: Decision) => {
  return { allowed, remaining, retryAfterMs, source, shadow };
};

/** Returns the expected `brief` of an allowed request. */
function allowedBy(source: Decision["source"], { remaining }: Pick<Decision, "remaining">) {
  return { allowed: true, remaining, retryAfterMs: 0, source, shadow: false };
}

/** Returns the expected `brief` of a denied request. A `retryAfterMs` of null means that no wait would help. */
function deniedBy(
  source: Decision["source"],
  { remaining, retryAfterMs }: Pick<Decision, "remaining" | "retryAfterMs">,
) {
  return { allowed: false, remaining, retryAfterMs, source, shadow: false };
}

// Single checks and peeks

test("fail-open allows with the numbers of an unused key, but never a cost above the limit", () => {
  const { answers } = createAnswers();
  const allow = policyOf("allow");
  for (const kind of ["check", "peek"] as const) {
    for (const cost of [0, 1, 10]) {
      const decision = answers.decide(kind, { policy: allow, key: "k", cost }, PROBE_MS);
      assert.deepEqual(decision, {
        allowed: true,
        policy: "api",
        key: "k",
        limitName: "api",
        limit: 10,
        remaining: 10,
        retryAfterMs: 0,
        resetAfterMs: 0,
        delayMs: 0,
        soft: false,
        nearLimit: false,
        shadow: false,
        source: "fail-open",
      });
    }

    const aboveLimit = answers.decide(kind, { policy: allow, key: "k", cost: 11 }, PROBE_MS);
    assert.deepEqual(
      brief(aboveLimit),
      deniedBy("fail-open", { remaining: 10, retryAfterMs: null }),
    );
  }
});

test("deny denies until the next probe, or 1,000 ms if that is unknown; a cost of 0 passes", () => {
  const { answers } = createAnswers();
  const deny = policyOf("deny");
  const decide = (cost: number, retryMs: number) =>
    brief(answers.decide("check", { policy: deny, key: "k", cost }, retryMs));

  assert.deepEqual(
    decide(1, PROBE_MS),
    deniedBy("fail-closed", { remaining: 0, retryAfterMs: PROBE_MS }),
  );
  assert.deepEqual(decide(1, 0), deniedBy("fail-closed", { remaining: 0, retryAfterMs: 1_000 }));
  assert.deepEqual(
    decide(11, PROBE_MS),
    deniedBy("fail-closed", { remaining: 0, retryAfterMs: null }),
  );
  assert.deepEqual(decide(0, PROBE_MS), allowedBy("fail-closed", { remaining: 0 }));
});

test("share decides by this node's share: a check takes units, a peek does not", () => {
  const { answers } = createAnswers();
  const share = policyOf("share");
  const decide = (cost: number, kind: "check" | "peek" = "check") => {
    return brief(answers.decide(kind, { policy: share, key: "k", cost }, PROBE_MS));
  };

  assert.deepEqual(decide(4, "peek"), allowedBy("fallback", { remaining: 5 }));
  assert.deepEqual(decide(4), allowedBy("fallback", { remaining: 1 }));
  assert.deepEqual(decide(2), deniedBy("fallback", { remaining: 1, retryAfterMs: 3_600_000 }));
  assert.deepEqual(decide(0), allowedBy("fallback", { remaining: 1 }));
});

test("a cost above the whole limit is never allowed, whatever onStoreFailure says", () => {
  const { answers } = createAnswers();
  for (const onStoreFailure of ["allow", "deny", "local", "share"] as const) {
    const policy = policyOf(onStoreFailure);
    const decision = answers.decide("check", { policy, key: "k", cost: 11 }, PROBE_MS);
    assert.partialDeepStrictEqual(decision, { allowed: false, retryAfterMs: null }, onStoreFailure);
  }
});

test("a shadow policy allows and reports its decision", () => {
  const { answers } = createAnswers();
  const shadow = (onStoreFailure: OnStoreFailure, cost: number) => {
    const policy = policyOf(onStoreFailure, { shadow: true });
    return brief(answers.decide("check", { policy, key: "k", cost }, PROBE_MS));
  };

  assert.deepEqual(shadow("allow", 1), allowedBy("fail-open", { remaining: 10 }));
  assert.deepEqual(shadow("allow", 11), {
    ...allowedBy("fail-open", { remaining: 10 }),
    shadow: true,
  });
  assert.deepEqual(shadow("deny", 1), {
    ...allowedBy("fail-closed", { remaining: 0 }),
    shadow: true,
  });
  assert.deepEqual(shadow("share", 11), {
    ...allowedBy("fallback", { remaining: 5 }),
    shadow: true,
  });
});

test("a soft limit denies nothing, unless onStoreFailure is deny", () => {
  const { answers } = createAnswers();
  const soft = [fixedWindow({ limit: 10, window: "1h", soft: true })];
  const allowsExcess = (onStoreFailure: OnStoreFailure) => {
    const policy = policyOf(onStoreFailure, { limits: soft });
    return answers.decide("check", { policy, key: "soft", cost: 11 }, PROBE_MS).allowed;
  };

  assert.equal(allowsExcess("allow"), true);
  assert.equal(allowsExcess("share"), true);
  assert.equal(allowsExcess("deny"), false);
});

test("the decision names the limit that can never allow the cost", () => {
  const { answers } = createAnswers();
  const several = [
    slidingLog({ limit: 100, window: "1h", name: "log" }),
    tokenBucket({ capacity: 20, refill: "1/s", name: "bucket" }),
    fixedWindow({ limit: 5, window: "1s", name: "soft", soft: true }),
  ];

  for (const onStoreFailure of ["allow", "deny"] as const) {
    const policy = policyOf(onStoreFailure, { limits: several });
    const aboveLimit = answers.decide("check", { policy, key: "k", cost: 21 }, PROBE_MS);
    assert.partialDeepStrictEqual(aboveLimit, {
      limitName: "bucket",
      limit: 20,
      retryAfterMs: null,
    });
  }
});

test("fail-open allows up to the limits and denies nothing, for any limits", async () => {
  const { answers } = createAnswers();
  await fc.assert(
    fc.property(
      // `nameTwins` gives names to limits that a policy could not tell apart otherwise.
      fc.array(hardLimit, { minLength: 1, maxLength: 4 }).map(nameTwins),
      fc.boolean(),
      (anyLimits, isExcess) => {
        const smallestLimit = Math.min(...anyLimits.map(numbersOf).map(({ limit }) => limit));
        for (const onStoreFailure of ["allow", "deny"] as const) {
          const policy = policyOf(onStoreFailure, { limits: anyLimits });
          const cost = isExcess ? smallestLimit + 1 : smallestLimit;
          const decision = answers.decide("check", { policy, key: "k", cost }, PROBE_MS);
          assert.equal(decision.allowed, onStoreFailure === "allow" && !isExcess);
          if (isExcess) assert.equal(decision.retryAfterMs, null);
        }
      },
    ),
  );
});

// Takes of several parts

/** Returns a part of a take. Its policy is named after its `onStoreFailure`, so that each has its own counts. */
const part = (onStoreFailure: OnStoreFailure, cost: number, key = "k") => {
  return { policy: policyOf(onStoreFailure, {}, onStoreFailure), key, cost };
};

test("in a combined request, uncounted policies take no units, and the others take them in memory", () => {
  const { answers } = createAnswers();
  const parts = [part("allow", 1), part("share", 4), part("allow", 1, "l")];

  const outcome = answers.take({ kind: "take", parts }, PROBE_MS);
  assert.deepEqual(brief(outcome.decision), allowedBy("fallback", { remaining: 1 }));
  assert.equal(outcome.done, true);
  const hasReceipt = outcome.receipts.map((receipt) => receipt !== undefined);
  assert.deepEqual(hasReceipt, [false, true, false]);

  const allowed = answers.take({ kind: "take", parts: [parts[0]!, parts[2]!] }, PROBE_MS);
  assert.equal(allowed.done, true);
  assert.equal(allowed.decision.source, "fail-open");
});

test("in a combined request, one denial takes nothing", () => {
  const { answers } = createAnswers();
  const share = part("share", 4);

  const denied = answers.take({ kind: "take", parts: [share, part("deny", 1)] }, PROBE_MS);
  assert.deepEqual(
    brief(denied.decision),
    deniedBy("fail-closed", { remaining: 0, retryAfterMs: PROBE_MS }),
  );
  assert.equal(denied.done, false);
  assert.deepEqual(denied.receipts, [undefined, undefined]);

  const beyond = answers.take({ kind: "take", parts: [share, part("share", 11, "l")] }, PROBE_MS);
  assert.equal(beyond.decision.allowed, false);
  assert.equal(beyond.done, false);

  const { remaining } = answers.decide("peek", { policy: share.policy, key: "k", cost: 0 }, 0);
  assert.equal(remaining, 5);
});

test("if several policies deny, the longest wait is returned, and a permanent denial above all", () => {
  const { answers } = createAnswers();
  const parts = [part("deny", 1), part("allow", 11), part("deny", 1, "l")];

  for (const order of [parts, parts.toReversed()]) {
    const { decision } = answers.take({ kind: "take", parts: order }, PROBE_MS);
    assert.deepEqual(brief(decision), deniedBy("fail-open", { remaining: 10, retryAfterMs: null }));
  }
});

// Later changes of what was taken

test("units taken in memory are refunded and settled there, and no others", () => {
  const { answers } = createAnswers();
  const share = part("share", 4);
  const take = { kind: "take", parts: [share] } as const;
  const taken = answers.take({ ...take, receiptUs: TTL_US }, PROBE_MS);
  const give = { kind: "give", part: share, takenAt: taken.at } as const;

  const given = answers.tryChangeOwnUnits({
    ...give,
    receipt: structuredClone(taken.receipts[0]!),
  });
  assert.equal(given?.done, true);
  assert.equal(given?.decision.source, "fallback");

  assert.equal(answers.tryChangeOwnUnits(give), undefined, "a refund is of what the store took");

  // Without its mark, the receipt looks like one of the store.
  const { isFallback: _, ...ofStore } = taken.receipts[0]!;
  assert.equal(answers.tryChangeOwnUnits({ ...give, receipt: ofStore }), undefined);

  // A new reservation of 4 is settled at 1, which leaves 4 of the share.
  answers.take({ ...take, record: { id: "r", ttlUs: TTL_US }, receiptUs: TTL_US }, PROBE_MS);
  const settled = answers.tryChangeOwnUnits({
    kind: "settle",
    parts: [{ ...share, used: 1 }],
    id: "r",
  });
  assert.equal(settled?.done, true);
  assert.equal(settled?.decision.remaining, 4);
  assert.equal(
    answers.tryChangeOwnUnits({ kind: "settle", parts: [share], id: "unknown" }),
    undefined,
  );
});

test("permits taken in memory are extended and released there, and no others", () => {
  const { answers } = createAnswers();
  const job = policyOf("share", { limits: [concurrency({ limit: 2, ttl: "1m" })] }, "job");
  const held = { policy: job, key: "k", cost: 1 };
  answers.take({ kind: "take", parts: [held], permit: "p" }, PROBE_MS);

  assert.equal(answers.tryChangeOwnUnits({ kind: "extend", parts: [held], id: "p" })?.done, true);
  assert.equal(answers.tryChangeOwnUnits({ kind: "settle", parts: [held], id: "q" }), undefined);
  assert.equal(answers.tryChangeOwnUnits({ kind: "settle", parts: [held], id: "p" })?.done, true);
  assert.equal(answers.tryChangeOwnUnits({ kind: "settle", parts: [held], id: "p" }), undefined);
});

test("policies that do not count in memory leave later calls to the store", () => {
  const { answers } = createAnswers();
  for (const onStoreFailure of ["allow", "deny"] as const) {
    const uncounted = part(onStoreFailure, 1);
    answers.take(
      { kind: "take", parts: [uncounted], record: { id: "r", ttlUs: TTL_US } },
      PROBE_MS,
    );

    assert.equal(
      answers.tryChangeOwnUnits({ kind: "settle", parts: [uncounted], id: "r" }),
      undefined,
    );
    assert.equal(
      answers.tryChangeOwnUnits({ kind: "settle", parts: [uncounted], id: "p" }),
      undefined,
    );
    assert.equal(
      answers.tryChangeOwnUnits({ kind: "give", part: uncounted, takenAt: 1 }),
      undefined,
    );
  }
});

test("an id is answered once in memory, and rejected with other costs", () => {
  const { answers } = createAnswers();
  const take = (cost: number) => {
    const record = { id: "r", ttlUs: TTL_US };
    return answers.take({ kind: "take", parts: [part("share", cost)], record }, PROBE_MS);
  };

  assert.equal(take(4).decision.remaining, 1);
  assert.equal(take(4).decision.remaining, 1);
  assert.throws(() => take(3), { code: "INVALID_REQUEST", field: "id" });
});

test("the share follows the number of nodes during an outage, and taken units stay taken", () => {
  const { answers, live } = createAnswers({ nodes: 1 });
  const share = policyOf("share");
  const decide = (cost: number) =>
    answers.decide("check", { policy: share, key: "k", cost }, PROBE_MS);
  assert.equal(decide(4).remaining, 6);

  // The share falls to 5, and then to 2. The 4 units stay taken.
  live.nodes = 2;
  assert.equal(decide(0).limit, 5);
  assert.equal(decide(0).remaining, 1);
  assert.equal(decide(2).allowed, false);

  live.nodes = 5;
  assert.equal(decide(0).remaining, 0);
  assert.equal(decide(1).allowed, false);

  live.nodes = 1;
  assert.equal(decide(6).allowed, true);
});

test("reset clears a key in memory", () => {
  const { answers } = createAnswers();
  const share = policyOf("share");
  answers.decide("check", { policy: share, key: "k", cost: 5 }, PROBE_MS);

  answers.mirror({ kind: "reset", part: { policy: share, key: "k", cost: 0 } });

  assert.equal(
    answers.decide("check", { policy: share, key: "k", cost: 5 }, PROBE_MS).allowed,
    true,
  );
});
