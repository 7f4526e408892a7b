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
  for (const consume of [true, false]) {
    for (const cost of [0, 1, 10]) {
      const decision = answers.decide(
        consume ? "check" : "peek",
        { policy: allow, key: "k", cost },
        300,
      );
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
    const never = answers.decide(
      consume ? "check" : "peek",
      { policy: allow, key: "k", cost: 11 },
      300,
    );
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
  assert.deepEqual(ask(1, 300), {
    allowed: false,
    remaining: 0,
    retryAfterMs: 300,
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
  assert.deepEqual(ask(11, 300), {
    allowed: false,
    remaining: 0,
    retryAfterMs: null,
    source: "fail-closed",
    shadow: false,
  });
  assert.deepEqual(ask(0, 300), {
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
  const ask = (cost: number, consume = true) => {
    return brief(
      answers.decide(consume ? "check" : "peek", { policy: share, key: "k", cost }, 300),
    );
  };
  assert.deepEqual(ask(4, false), {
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
    const decision = answers.decide(
      "check",
      { policy: policyOf(onStoreFailure), key: "k", cost: 11 },
      300,
    );
    assert.deepEqual([decision.allowed, decision.retryAfterMs], [false, null], onStoreFailure);
  }
});

test("a shadow policy allows and reports its decision; a soft limit denies nothing", () => {
  const { answers } = createAnswers(2);
  const shadow = (onStoreFailure: OnStoreFailure, cost: number) => {
    return brief(
      answers.decide(
        "check",
        { policy: policyOf(onStoreFailure, { shadow: true }), key: "k", cost },
        300,
      ),
    );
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
  const soft = [fixedWindow({ limit: 10, window: "1h", soft: true })];
  const softly = (onStoreFailure: OnStoreFailure) => {
    const policy = policyOf(onStoreFailure, { limits: soft });
    return brief(answers.decide("check", { policy, key: "soft", cost: 11 }, 300)).allowed;
  };
  assert.deepEqual([softly("allow"), softly("share"), softly("deny")], [true, true, false]);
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
    const never = answers.decide("check", { policy, key: "k", cost: 21 }, 300);
    assert.deepEqual([never.limitName, never.limit, never.retryAfterMs], ["bucket", 20, null]);
  }
});

test("fail-open allows up to the limits and denies nothing, for any limits", async () => {
  const { answers } = createAnswers();
  await fc.assert(
    fc.property(
      fc.array(hardLimit, { minLength: 1, maxLength: 4 }).map(nameTwins),
      fc.boolean(),
      (many, more) => {
        const min = Math.min(...many.map(numbersOf).map(({ limit }) => limit));
        for (const onStoreFailure of ["allow", "deny"] as const) {
          const policy = policyOf(onStoreFailure, { limits: many });
          const decision = answers.decide(
            "check",
            { policy, key: "k", cost: min + (more ? 1 : 0) },
            300,
          );
          assert.equal(decision.allowed, onStoreFailure === "allow" && !more);
          if (more) assert.equal(decision.retryAfterMs, null);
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
  const outcome = answers.take({ kind: "take", parts }, 300);
  assert.deepEqual(brief(outcome.decision), {
    allowed: true,
    remaining: 1,
    retryAfterMs: 0,
    source: "fallback",
    shadow: false,
  });
  assert.deepEqual(
    [outcome.done, outcome.receipts.map((receipt) => receipt !== undefined)],
    [true, [false, true, false]],
  );
  const allowed = answers.take({ kind: "take", parts: [parts[0]!, parts[2]!] }, 300);
  assert.deepEqual([allowed.done, allowed.decision.source], [true, "fail-open"]);
});

test("in a combined request, one denial takes nothing", () => {
  const { answers } = createAnswers(2);
  const share = part("share", 4);
  const denied = answers.take({ kind: "take", parts: [share, part("deny", 1)] }, 300);
  assert.deepEqual(brief(denied.decision), {
    allowed: false,
    remaining: 0,
    retryAfterMs: 300,
    source: "fail-closed",
    shadow: false,
  });
  assert.deepEqual([denied.done, denied.receipts], [false, [undefined, undefined]]);
  const beyond = answers.take({ kind: "take", parts: [share, part("share", 11, "l")] }, 300);
  assert.deepEqual([beyond.decision.allowed, beyond.done], [false, false]);
  const { remaining } = answers.decide("peek", { policy: share.policy, key: "k", cost: 0 }, 0);
  assert.equal(remaining, 5);
});

test("if several policies deny, the longest wait is returned, and never before all others", () => {
  const { answers } = createAnswers(2);
  const parts = [part("deny", 1), part("allow", 11), part("deny", 1, "l")];
  for (const order of [parts, parts.toReversed()]) {
    const { decision } = answers.take({ kind: "take", parts: order }, 300);
    assert.deepEqual(brief(decision), {
      allowed: false,
      remaining: 10,
      retryAfterMs: null,
      source: "fail-open",
      shadow: false,
    });
  }
});

test("units taken in memory are refunded, settled, released and extended there, and no others", () => {
  const { answers } = createAnswers(2);
  const share = part("share", 4);
  const take = { kind: "take", parts: [share] } as const;
  const taken = answers.take({ ...take, receiptUs: 1e9 }, 300);
  const give = { kind: "give", part: share, takenAt: taken.at } as const;
  const given = answers.tryChangeOwnUnits({
    ...give,
    receipt: structuredClone(taken.receipts[0]!),
  });
  assert.deepEqual([given?.done, given?.decision.source], [true, "fallback"]);
  assert.equal(answers.tryChangeOwnUnits(give), undefined, "a refund is of what the store took");
  const { isFallback: _, ...ofStore } = taken.receipts[0]!;
  assert.equal(answers.tryChangeOwnUnits({ ...give, receipt: ofStore }), undefined);
  answers.take({ ...take, record: { id: "r", ttlUs: 1e9 }, receiptUs: 1e9 }, 300);
  const settled = answers.tryChangeOwnUnits({
    kind: "settle",
    parts: [{ ...share, used: 1 }],
    id: "r",
  });
  assert.deepEqual([settled?.done, settled?.decision.remaining], [true, 4]);
  assert.equal(
    answers.tryChangeOwnUnits({ kind: "settle", parts: [share], id: "unknown" }),
    undefined,
  );
  const job = policyOf("share", { limits: [concurrency({ limit: 2, ttl: "1m" })] }, "job");
  const held = { policy: job, key: "k", cost: 1 };
  answers.take({ kind: "take", parts: [held], permit: "p" }, 300);
  assert.equal(answers.tryChangeOwnUnits({ kind: "extend", parts: [held], id: "p" })?.done, true);
  assert.equal(answers.tryChangeOwnUnits({ kind: "settle", parts: [held], id: "q" }), undefined);
  assert.equal(answers.tryChangeOwnUnits({ kind: "settle", parts: [held], id: "p" })?.done, true);
  assert.equal(answers.tryChangeOwnUnits({ kind: "settle", parts: [held], id: "p" }), undefined);
});

test("policies that do not count in memory leave later calls to the store", () => {
  const { answers } = createAnswers();
  for (const onStoreFailure of ["allow", "deny"] as const) {
    const one = part(onStoreFailure, 1);
    answers.take({ kind: "take", parts: [one], record: { id: "r", ttlUs: 1e9 } }, 300);
    assert.equal(answers.tryChangeOwnUnits({ kind: "settle", parts: [one], id: "r" }), undefined);
    assert.equal(answers.tryChangeOwnUnits({ kind: "settle", parts: [one], id: "p" }), undefined);
    assert.equal(answers.tryChangeOwnUnits({ kind: "give", part: one, takenAt: 1 }), undefined);
  }
});

test("an id is answered once in memory, and rejected with other costs", () => {
  const { answers } = createAnswers(2);
  const take = (cost: number) => {
    const record = { id: "r", ttlUs: 1e9 };
    return answers.take({ kind: "take", parts: [part("share", cost)], record }, 300);
  };
  assert.equal(take(4).decision.remaining, 1);
  assert.equal(take(4).decision.remaining, 1);
  assert.throws(() => take(3), { code: "INVALID_REQUEST", field: "id" });
});

test("the share follows the number of nodes during an outage, and taken units stay taken", () => {
  const { answers, live } = createAnswers(1);
  const share = policyOf("share");
  const ask = (cost: number) => answers.decide("check", { policy: share, key: "k", cost }, 300);
  assert.equal(ask(4).remaining, 6);
  live.nodes = 2;
  assert.deepEqual([ask(0).limit, ask(0).remaining, ask(2).allowed], [5, 1, false]);
  live.nodes = 5;
  assert.deepEqual([ask(0).remaining, ask(1).allowed], [0, false]);
  live.nodes = 1;
  assert.equal(ask(6).allowed, true);
});

test("reset clears a key in memory", () => {
  const { answers } = createAnswers(2);
  const share = policyOf("share");
  answers.decide("check", { policy: share, key: "k", cost: 5 }, 300);
  answers.mirror({ kind: "reset", part: { policy: share, key: "k", cost: 0 } });
  assert.equal(answers.decide("check", { policy: share, key: "k", cost: 5 }, 300).allowed, true);
});
