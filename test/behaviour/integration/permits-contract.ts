// The contract of every store for permits, the units of a concurrency limit. reserve() takes one, settle() releases it,
// and it ends after its ttl unless extend() renews it. `limiterOf()` opens a limiter with a new policy; its `request`
// names one key, and `left()` reads a key's remaining units. The clock is real. test/README.md lists the traps.

import assert from "node:assert/strict";
import { concurrency, slidingLog } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { patiently } from "tidegate-test-support/patient-policies";
import { test } from "vitest";
import {
  AGES,
  AWKWARD as AWKWARD_IDS,
  limitsOf,
  type OpenLimiter,
  policiesOf,
} from "./contract-policies.ts";

const HOUR_MS = 3_600_000;
/** Far more than a test takes. */
const MAX_ELAPSED_MS = 600_000;

/**
 * Runs the contract of permits.
 * @param suite separates the policies of stores that share a server.
 */
export function permitsContract(open: OpenLimiter, suite: number): void {
  const limiterOf = policiesOf(open, `permits${suite}`);

  const permitsNamed = (name?: string) =>
    concurrency({ limit: 5, ttl: "1h", ...(name && { name }) });
  const log = slidingLog({ limit: 100, window: AGES });

  test("the permits of a removed limit return with its name", async () => {
    const { limiter, policy, request, left } = limiterOf([permitsNamed("jobs")]);
    const old = await limiter.reserve(request);

    for (const limits of [[log, permitsNamed()], [permitsNamed()], [permitsNamed("jobs")]]) {
      limiter.setPolicy(policy, { limits, timeout: "1s" });
      // A cost above the limit takes nothing, but shows the new limits to the store.
      await limiter.reserve({ ...request, cost: 6 });
    }

    assert.equal(await left(), 4);
    assert.equal((await limiter.settle(old)).settled, true);
  });

  test("permits stay held if another concurrency limit is put before theirs", async () => {
    const { limiter, policy, request } = limiterOf([log, permitsNamed()]);
    const permit = await limiter.reserve(request);

    limiter.setPolicy(policy, { limits: [permitsNamed("first"), permitsNamed()], timeout: "1s" });
    assert.equal((await limiter.settle(permit)).settled, true);
  });

  test("permits never exceed their limit, and are released once", async () => {
    const { limiter, policy, request, left } = limiterOf([permitsNamed(), log]);

    const permits = await Promise.all(Array.from({ length: 12 }, () => limiter.reserve(request)));
    const held = permits.filter(({ allowed }) => allowed);
    assert.equal(held.length, 5);
    assert.equal(permits.at(-1)!.limitName, `${policy}-concurrency`);

    const settledTwice = await Promise.all(
      held.flatMap((permit) => [limiter.settle(permit), limiter.settle(permit)]),
    );
    assert.deepEqual(
      settledTwice.map(({ remaining }) => remaining),
      [1, 1, 2, 2, 3, 3, 4, 4, 5, 5],
    );
    assert.equal(await left(), 5);
  });

  test("a permit of several units is taken once under its id", async () => {
    const { limiter, request } = limiterOf([permitsNamed(), log]);
    const reserveThree = () => limiter.reserve({ ...request, cost: 3 }, { id: "three" });

    const permit = await reserveThree();

    assert.partialDeepStrictEqual(permit, { allowed: true, remaining: 5 - 3 });
    assert.equal((await reserveThree()).remaining, 5 - 3);
    assert.equal(await limiter.extend(permit), true);
    assert.equal((await limiter.settle(permit)).settled, true);
  });

  test("a permit can be extended and released, whatever characters its id has", async () => {
    const { limiter, request } = limiterOf([permitsNamed(), log]);

    for (const id of AWKWARD_IDS) {
      const permit = { ...request, id };
      const name = JSON.stringify(id);
      assert.equal((await limiter.reserve(request, { id })).allowed, true, name);
      assert.equal(await limiter.extend(permit), true, name);
      assert.equal((await limiter.settle(permit)).settled, true, name);
      assert.equal(await limiter.extend(permit), false, name);
    }
  });

  const twoHoursAndOneHour = [
    concurrency({ limit: 5, ttl: "2h" }),
    concurrency({ limit: 5, ttl: "1h", name: "short" }),
  ];

  test("a repeated id gets the permit that it holds, whatever cost it asks for", async () => {
    const { limiter, request, left } = limiterOf(twoHoursAndOneHour);

    for (const [index, id] of AWKWARD_IDS.entries()) {
      const key = `k${index}`;
      const name = JSON.stringify(id);
      const reserve = (cost: number) => limiter.reserve({ ...request, key, cost }, { id });
      const heldCost = 1 + (index % 4);

      const first = await reserve(heldCost);
      assert.equal(first.remaining, 5 - heldCost, name);
      assert.equal(first.ttlMs, HOUR_MS, name);

      for (const cost of [heldCost, 1, 9]) {
        const again = await reserve(cost);
        assert.partialDeepStrictEqual(again, { allowed: true, remaining: 5 - heldCost }, name);
        assert.ok(
          again.ttlMs <= HOUR_MS && again.ttlMs > HOUR_MS - MAX_ELAPSED_MS,
          `${again.ttlMs}`,
        );
      }
      assert.equal(await left(key), 5 - heldCost);
    }
  });

  test("acquiring a held permit again under its id does not extend its ttl", async () => {
    const { limiter, policy, request } = limiterOf(twoHoursAndOneHour);
    const id = "a";
    const acquireTtlMs = async () => (await limiter.reserve(request, { id })).ttlMs;

    await acquireTtlMs();
    await eventually(async () => assert.ok((await acquireTtlMs()) < HOUR_MS, "the ttl runs on"));

    limiter.setPolicy(policy, patiently({ limits: [concurrency({ limit: 5, ttl: "3h" })] }));
    assert.ok((await acquireTtlMs()) <= 2 * HOUR_MS, "a held permit keeps its old ttl");

    assert.equal(await limiter.extend({ ...request, id }), true);
    assert.ok((await acquireTtlMs()) > 2 * HOUR_MS, "an extension gives it the new ttl");
  });

  test("trap 10: a permit whose holder crashed returns when its ttl ends, also after an extension", async () => {
    const { limiter, request, left } = limiterOf([concurrency({ limit: 2, ttl: "900ms" })]);
    const reserveTwo = async () => {
      const [abandoned, renewed] = await Promise.all([
        limiter.reserve(request),
        limiter.reserve(request),
      ]);
      return { abandoned, renewed };
    };
    let permits = await reserveTwo();
    assert.equal((await limiter.reserve(request)).allowed, false);

    // Keep renewing one permit until the other has ended. If a busy machine lets both end, start again.
    await eventually(async () => {
      const isRenewed = await limiter.extend(permits.renewed);
      if (!isRenewed) permits = await reserveTwo();
      assert.equal(await left(), 1);
    });

    const { abandoned, renewed } = permits;
    assert.equal(await limiter.extend(abandoned), false);
    assert.equal((await limiter.settle(abandoned)).settled, false);
    assert.equal((await limiter.settle(renewed)).settled, true);
    assert.equal(await left(), 2);
  });

  test("held permits survive changed limits, and do not count as consumption of other algorithms", async () => {
    const permitsUpTo = (limit: number) => concurrency({ limit, ttl: "1h" });
    const { limiter, policy, request, left } = limiterOf([permitsUpTo(5)]);
    const permit = await limiter.reserve({ ...request, cost: 3 });

    limiter.setPolicy(
      policy,
      patiently({ limits: [permitsUpTo(4), slidingLog({ limit: 9, window: AGES })] }),
    );
    assert.equal(await left(), 4 - 3);
    await limiter.reserve(request);

    limiter.setPolicy(policy, patiently({ limits: [permitsUpTo(2)] }));
    assert.equal((await limiter.reserve(request)).allowed, false);
    assert.equal((await limiter.settle(permit)).settled, true);
    assert.equal(await left(), 1);

    limiter.setPolicy(policy, patiently({ limits: limitsOf(10).slice(0, 1) }));
    assert.equal((await limiter.check(request)).remaining, 9);
    limiter.setPolicy(policy, patiently({ limits: [permitsUpTo(2)] }));
    assert.equal(await left(), 1, "the other permit is still held");
  });
}
