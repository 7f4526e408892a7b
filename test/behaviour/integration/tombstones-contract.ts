// A settlement may overtake its reservation, as when a client gives up on a frozen service and turns to another. The
// two limiters here stand for those services, and the hint `newId` is the id that the client has generated.

import assert from "node:assert/strict";
import { concurrency, createLimiter, fixedWindow, type Requests } from "tidegate";
import { type Reservations, wrapStore } from "tidegate/internal";
import { patient } from "tidegate-test-support/patient-policies";
import type { TestStore } from "tidegate-test-support/stores";
import { describe, onTestFinished, test } from "vitest";
import { AGES } from "./contract-policies.ts";

const units = fixedWindow({ limit: 100, window: AGES });
const permits = concurrency({ limit: 100, ttl: "10m" });
const policies = patient({
  units: { limits: [units] },
  permits: { limits: [permits] },
  both: { limits: [units, permits], blockFor: "1h" },
});

function openService(store: TestStore) {
  const internal = { hasRemoteCallers: true };
  const limiter = createLimiter({ store: wrapStore(store), policies, internal });
  onTestFinished(() => limiter.close());

  const reserveAs = (newId: string, requests: Requests) =>
    (limiter as Reservations).reserve(requests, undefined, { newId });
  return { ...limiter, reserveAs };
}

export function tombstonesContract(createStore: () => TestStore, suite: number): void {
  function open(policy: keyof typeof policies, key: string) {
    const store = createStore();
    const frozen = openService(store);
    const other = openService(store.isShared ? createStore() : store);
    const request = { policy, key: `${suite}-${key}`, cost: 10 };

    /** Returns the spent and the held units of each limit. */
    const taken = async (of = request) => {
      const { limits } = await other.usage({ policy: of.policy, key: of.key });
      return limits.map(({ used, held }) => ({ used, held }));
    };
    return { frozen, other, request, taken };
  }
  const NOTHING = { used: 0, held: 0 };

  describe("a settlement that overtakes its reservation", () => {
    for (const policy of ["units", "permits", "both"] as const) {
      test(`cancels it, and denies no other request: ${policy}`, async () => {
        const { frozen, other, request, taken } = open(policy, "cancelled");

        // The second settlement is a retry.
        for (const _ of [1, 2]) {
          assert.equal((await other.settle({ ...request, id: "a" }, 0)).settled, false);
        }
        const late = await frozen.reserveAs("a", request);

        assert.deepEqual([late.allowed, late.ttlMs], [false, 0]);
        for (const limit of await taken()) assert.deepEqual(limit, NOTHING);
        assert.equal((await frozen.reserveAs("b", request)).remaining, 90);
      });

      test(`does not affect a retry under the caller's own id: ${policy}`, async () => {
        const { frozen, other, request, taken } = open(policy, "retried");
        await other.settle({ ...request, id: "a" }, 0);

        const retry = await frozen.reserve(request, { id: "a" });

        for (const limit of await taken()) assert.deepEqual(limit, { used: 0, held: 10 });
        assert.equal((await other.settle(retry, 0)).settled, true);
      });
    }

    test("leaves it its estimate, but no permit, if the work has run", async () => {
      const { frozen, other, request, taken } = open("both", "released");
      await other.settle({ ...request, id: "a" });

      await frozen.reserveAs("a", request);

      assert.deepEqual(await taken(), [{ used: 10, held: 0 }, NOTHING]);
    });

    test("lets nothing pass beyond the limit", async () => {
      const { frozen, other, request } = open("units", "full");
      await other.check({ ...request, cost: 100 });
      await other.settle({ ...request, id: "a" });

      assert.equal((await frozen.reserveAs("a", request)).allowed, false);
    });

    test("cancels a list, in whichever order it names the requests", async () => {
      const { frozen, other, request, taken } = open("units", "list");
      const second = { ...request, policy: "permits" as const };
      await other.settle({ requests: [second, request], id: "a" }, 0);

      assert.equal((await frozen.reserveAs("a", [request, second])).allowed, false);
      assert.deepEqual([await taken(), await taken(second)], [[NOTHING], [NOTHING]]);
    });

    test("is found behind many later records", async () => {
      const { frozen, other, request } = open("units", "busy");
      await other.settle({ ...request, id: "a" }, 0);
      for (let id = 0; id < 12; id += 1)
        await other.check({ ...request, cost: 1 }, { id: `${id}` });

      assert.equal((await frozen.reserveAs("a", request)).allowed, false);
    });
  });
}
