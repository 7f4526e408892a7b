// Decisions of the failure policies allow, deny and share, for each kind of call.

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

function createAnswers(nodes = 2) {
  const clock = createManualClock();
  const live = { nodes };
  return {
    clock,
    live,
    answers: new FailureAnswers(new InMemory({ clock }), clock, () => live.nodes),
  };
}

/** Returns the important fields of a decision. */
const brief = ({ allowed, remaining, retryAfterMs, source, shadow }: Decision) => {
  return { allowed, remaining, retryAfterMs, source, shadow };
};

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

    const never = answers.decide(kind, { policy: allow, key: "k", cost: 11 }, PROBE_MS);
    assert.deepEqual(brief(never), {
      allowed: false,
      remaining: 10,
      retryAfterMs: null,
      source: "fail-open",
      shadow: false,
    });
  }
});

test("deny denies until the next probe, or 1,000 ms if that is unknown; a cost of 0 passes", () => {
  const { answers } = createAnswers();
  const deny = policyOf("deny");
  const ask = (cost: number, retryMs: number) =>
    brief(answers.decide("check", { policy: deny, key: "k", cost }, retryMs));

  assert.deepEqual(ask(1, PROBE_MS), {
    allowed: false,
    remaining: 0,
    retryAfterMs: PROBE_MS,
    source: "fail-closed",
    shadow: false,
  });
  assert.deepEqual(ask(1, 0), {
    allowed: false,
    remaining: 0,
    retryAfterMs: 1_000,
    source: "fail-closed",
    shadow: false,
  });
  assert.deepEqual(ask(11, PROBE_MS), {
    allowed: false,
    remaining: 0,
    retryAfterMs: null,
    source: "fail-closed",
    shadow: false,
  });
  assert.deepEqual(ask(0, PROBE_MS), {
    allowed: true,
    remaining: 0,
    retryAfterMs: 0,
    source: "fail-closed",
    shadow: false,
  });
});

test("share decides by this node's share: a check takes units, a peek does not", () => {
  const { answers } = createAnswers(2);
  const share = policyOf("share");
  const ask = (cost: number, kind: "check" | "peek" = "check") => {
    return brief(answers.decide(kind, { policy: share, key: "k", cost }, PROBE_MS));
  };

  assert.deepEqual(ask(4, "peek"), {
    allowed: true,
    remaining: 5,
    retryAfterMs: 0,
    source: "fallback",
    shadow: false,
  });
  assert.deepEqual(ask(4), {
    allowed: true,
    remaining: 1,
    retryAfterMs: 0,
    source: "fallback",
    shadow: false,
  });
  assert.deepEqual(ask(2), {
    allowed: false,
    remaining: 1,
    retryAfterMs: 3_600_000,
    source: "fallback",
    shadow: false,
  });
  assert.deepEqual(ask(0), {
    allowed: true,
    remaining: 1,
    retryAfterMs: 0,
    source: "fallback",
    shadow: false,
  });
});

test("a cost above the whole limit is never allowed, whatever onStoreFailure says", () => {
  const { answers } = createAnswers(2);
  for (const onStoreFailure of ["allow", "deny", "local", "share"] as const) {
    const policy = policyOf(onStoreFailure);
    const decision = answers.decide("check", { policy, key: "k", cost: 11 }, PROBE_MS);
    assert.partialDeepStrictEqual(decision, { allowed: false, retryAfterMs: null }, onStoreFailure);
  }
});

test("a shadow policy allows and reports its decision", () => {
  const { answers } = createAnswers(2);
  const shadow = (onStoreFailure: OnStoreFailure, cost: number) => {
    const policy = policyOf(onStoreFailure, { shadow: true });
    return brief(answers.decide("check", { policy, key: "k", cost }, PROBE_MS));
  };

  assert.deepEqual(shadow("allow", 1), {
    allowed: true,
    remaining: 10,
    retryAfterMs: 0,
    source: "fail-open",
    shadow: false,
  });
  assert.deepEqual(shadow("allow", 11), {
    allowed: true,
    remaining: 10,
    retryAfterMs: 0,
    source: "fail-open",
    shadow: true,
  });
  assert.deepEqual(shadow("deny", 1), {
    allowed: true,
    remaining: 0,
    retryAfterMs: 0,
    source: "fail-closed",
    shadow: true,
  });
  assert.deepEqual(shadow("share", 11), {
    allowed: true,
    remaining: 5,
    retryAfterMs: 0,
    source: "fallback",
    shadow: true,
  });
});

test("a soft limit denies nothing, unless onStoreFailure is deny", () => {
  const { answers } = createAnswers(2);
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
    const never = answers.decide("check", { policy, key: "k", cost: 21 }, PROBE_MS);
    assert.partialDeepStrictEqual(never, { limitName: "bucket", limit: 20, retryAfterMs: null });
  }
});

test("fail-open allows up to the limits and denies nothing, for any limits", async () => {
  const { answers } = createAnswers();
  await fc.assert(
    fc.property(
      fc.array(hardLimit, { minLength: 1, maxLength: 4 }).map(nameTwins),
      fc.boolean(),
      (many, isExcess) => {
        const min = Math.min(...many.map(numbersOf).map(({ limit }) => limit));
        for (const onStoreFailure of ["allow", "deny"] as const) {
          const policy = policyOf(onStoreFailure, { limits: many });
          const cost = isExcess ? min + 1 : min;
          const decision = answers.decide("check", { policy, key: "k", cost }, PROBE_MS);
          assert.equal(decision.allowed, onStoreFailure === "allow" && !isExcess);
          if (isExcess) assert.equal(decision.retryAfterMs, null);
        }
      },
    ),
  );
});

const part = (onStoreFailure: OnStoreFailure, cost: number, key = "k") => {
  return { policy: policyOf(onStoreFailure, {}, onStoreFailure), key, cost };
};

test("in a combined request, uncounted policies take no units, and the others take them in memory", () => {
  const { answers } = createAnswers(2);
  const parts = [part("allow", 1), part("share", 4), part("allow", 1, "l")];

  const outcome = answers.take({ kind: "take", parts }, PROBE_MS);
  assert.deepEqual(brief(outcome.decision), {
    allowed: true,
    remaining: 1,
    retryAfterMs: 0,
    source: "fallback",
    shadow: false,
  });
  assert.equal(outcome.done, true);
  const hasReceipt = outcome.receipts.map((receipt) => receipt !== undefined);
  assert.deepEqual(hasReceipt, [false, true, false]);

  const allowed = answers.take({ kind: "take", parts: [parts[0]!, parts[2]!] }, PROBE_MS);
  assert.equal(allowed.done, true);
  assert.equal(allowed.decision.source, "fail-open");
});

test("in a combined request, one denial takes nothing", () => {
  const { answers } = createAnswers(2);
  const share = part("share", 4);

  const denied = answers.take({ kind: "take", parts: [share, part("deny", 1)] }, PROBE_MS);
  assert.deepEqual(brief(denied.decision), {
    allowed: false,
    remaining: 0,
    retryAfterMs: PROBE_MS,
    source: "fail-closed",
    shadow: false,
  });
  assert.equal(denied.done, false);
  assert.deepEqual(denied.receipts, [undefined, undefined]);

  const beyond = answers.take({ kind: "take", parts: [share, part("share", 11, "l")] }, PROBE_MS);
  assert.equal(beyond.decision.allowed, false);
  assert.equal(beyond.done, false);

  const { remaining } = answers.decide("peek", { policy: share.policy, key: "k", cost: 0 }, 0);
  assert.equal(remaining, 5);
});

test("if several policies deny, the longest wait is returned, and never before all others", () => {
  const { answers } = createAnswers(2);
  const parts = [part("deny", 1), part("allow", 11), part("deny", 1, "l")];

  for (const order of [parts, parts.toReversed()]) {
    const { decision } = answers.take({ kind: "take", parts: order }, PROBE_MS);
    assert.deepEqual(brief(decision), {
      allowed: false,
      remaining: 10,
      retryAfterMs: null,
      source: "fail-open",
      shadow: false,
    });
  }
});

test("units taken in memory are refunded and settled there, and no others", () => {
  const { answers } = createAnswers(2);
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
  const { isFallback: _, ...ofStore } = taken.receipts[0]!;
  assert.equal(answers.tryChangeOwnUnits({ ...give, receipt: ofStore }), undefined);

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
  const { answers } = createAnswers(2);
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
    const one = part(onStoreFailure, 1);
    answers.take({ kind: "take", parts: [one], record: { id: "r", ttlUs: TTL_US } }, PROBE_MS);

    assert.equal(answers.tryChangeOwnUnits({ kind: "settle", parts: [one], id: "r" }), undefined);
    assert.equal(answers.tryChangeOwnUnits({ kind: "settle", parts: [one], id: "p" }), undefined);
    assert.equal(answers.tryChangeOwnUnits({ kind: "give", part: one, takenAt: 1 }), undefined);
  }
});

test("an id is answered once in memory, and rejected with other costs", () => {
  const { answers } = createAnswers(2);
  const take = (cost: number) => {
    const record = { id: "r", ttlUs: TTL_US };
    return answers.take({ kind: "take", parts: [part("share", cost)], record }, PROBE_MS);
  };

  assert.equal(take(4).decision.remaining, 1);
  assert.equal(take(4).decision.remaining, 1);
  assert.throws(() => take(3), { code: "INVALID_REQUEST", field: "id" });
});

test("the share follows the number of nodes during an outage, and taken units stay taken", () => {
  const { answers, live } = createAnswers(1);
  const share = policyOf("share");
  const ask = (cost: number) =>
    answers.decide("check", { policy: share, key: "k", cost }, PROBE_MS);
  assert.equal(ask(4).remaining, 6);

  live.nodes = 2;
  assert.equal(ask(0).limit, 5);
  assert.equal(ask(0).remaining, 1);
  assert.equal(ask(2).allowed, false);

  live.nodes = 5;
  assert.equal(ask(0).remaining, 0);
  assert.equal(ask(1).allowed, false);

  live.nodes = 1;
  assert.equal(ask(6).allowed, true);
});

test("reset clears a key in memory", () => {
  const { answers } = createAnswers(2);
  const share = policyOf("share");
  answers.decide("check", { policy: share, key: "k", cost: 5 }, PROBE_MS);

  answers.mirror({ kind: "reset", part: { policy: share, key: "k", cost: 0 } });

  assert.equal(
    answers.decide("check", { policy: share, key: "k", cost: 5 }, PROBE_MS).allowed,
    true,
  );
});
