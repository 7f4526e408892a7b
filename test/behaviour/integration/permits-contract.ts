// The contract of every store for permits, the units of a concurrency limit. reserve() takes one, settle() releases it,
// and it ends after its ttl unless extend() renews it. `limiterOf()` opens a limiter with a new policy; its `request`
// names one key, and `left()` reads a key's remaining units. The clock is real.

import assert from "node:assert/strict";
import { concurrency, slidingLog } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { patiently } from "tidegate-test-support/patient";
import { test } from "vitest";
import { splitId } from "../../../packages/tidegate/test/support/split-id.ts";
import { AGES, AWKWARD, limitsOf, type OpenLimiter, policiesOf } from "./contract-policies.ts";

const HOUR_MS = 3_600_000;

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

  test("permits never exceed their limit and are released once, whatever their ids", async () => {
    const limits = [concurrency({ limit: 5, ttl: "1h" }), slidingLog({ limit: 100, window: AGES })];
    const { limiter, policy, request, left } = limiterOf(limits);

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

    const three = await limiter.reserve({ ...request, cost: 3 }, { id: "three" });
    assert.partialDeepStrictEqual(three, { allowed: true, remaining: 2 });
    assert.equal((await limiter.reserve({ ...request, cost: 3 }, { id: "three" })).remaining, 2);
    assert.equal(await limiter.extend(three), true);
    assert.equal((await limiter.settle(three)).settled, true);

    for (const id of AWKWARD) {
      const permit = { ...request, id };
      const name = JSON.stringify(id);
      assert.equal((await limiter.reserve(...splitId(permit))).allowed, true, name);
      assert.equal(await limiter.extend(permit), true, name);
      assert.equal((await limiter.settle(permit)).settled, true, name);
      assert.equal(await limiter.extend(permit), false, name);
    }
  });

  test("acquiring a held permit again under its id does not extend its ttl", async () => {
    const limits = [
      concurrency({ limit: 5, ttl: "2h" }),
      concurrency({ limit: 5, ttl: "1h", name: "short" }),
    ];
    const { limiter, policy, request, left } = limiterOf(limits);
    for (const [index, id] of AWKWARD.entries()) {
      const permit = { ...request, key: `k${index}`, id };
      const cost = 1 + (index % 4);
      const first = await limiter.reserve(...splitId({ ...permit, cost }));
      assert.equal(first.remaining, 5 - cost, JSON.stringify(id));
      assert.equal(first.ttlMs, HOUR_MS, JSON.stringify(id));

      // A repeated id gets the permit that it has, whatever cost it asks for. The shorter ttl counts.
      for (const asked of [cost, 1, 9]) {
        const again = await limiter.reserve(...splitId({ ...permit, cost: asked }));
        assert.partialDeepStrictEqual(
          again,
          { allowed: true, remaining: 5 - cost },
          JSON.stringify(id),
        );
        assert.ok(again.ttlMs <= HOUR_MS && again.ttlMs > 3_000_000, `${again.ttlMs}`);
      }
      assert.equal(await left(permit.key), 5 - cost);
    }

    const held = { ...request, id: "a" };
    const acquireTtlMs = async () => (await limiter.reserve(...splitId(held))).ttlMs;
    await acquireTtlMs();
    await eventually(async () => assert.ok((await acquireTtlMs()) < HOUR_MS, "the ttl runs on"));

    limiter.setPolicy(policy, patiently({ limits: [concurrency({ limit: 5, ttl: "3h" })] }));
    assert.ok((await acquireTtlMs()) <= 2 * HOUR_MS, "the ttl of the time of its grant");

    assert.equal(await limiter.extend(held), true);
    assert.ok((await acquireTtlMs()) > 2 * HOUR_MS, "a new permit has the new ttl");
  });

  test("trap 10: a permit whose holder crashed returns when its ttl ends, also after an extension", async () => {
    const { limiter, request, left } = limiterOf([concurrency({ limit: 2, ttl: "900ms" })]);
    const reserveTwo = () => Promise.all([limiter.reserve(request), limiter.reserve(request)]);
    let [abandoned, renewed] = await reserveTwo();
    assert.equal((await limiter.reserve(request)).allowed, false);

    await eventually(async () => {
      // A busy machine may extend it too late. Then both ttls have ended.
      if (!(await limiter.extend(renewed))) [abandoned, renewed] = await reserveTwo();
      assert.equal(await left(), 1);
    });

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
