// Each packed release writes each kind of data, and stops. The packed checkout must read the same numbers, and go on
// counting. The calls and the expected numbers are those of the samples, but the servers and the clock are real.

import assert from "node:assert/strict";
import { join } from "node:path";
import type { Grant } from "tidegate";
import { freePort } from "tidegate-test-support/free-port";
import { startPostgres } from "tidegate-test-support/postgres-server";
import { startRedis } from "tidegate-test-support/redis-server";
import { RELEASES } from "tidegate-test-support/release";
import type { Scope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { restartTidegate } from "tidegate-test-support/tidegate-process";
import { beforeAll, beforeEach, describe, test } from "vitest";
import { adminOf } from "../../../packages/server/test/frontends/admin/support.ts";
import { TOKEN } from "../../behaviour/combinations/service-world.ts";
import { SAMPLE_ACCESS } from "../../behaviour/compatibility/sample-service.ts";
import {
  aloneWithGossip,
  expectChanges,
  expectGrant,
  writeChanges,
  writeGrant,
} from "../../behaviour/compatibility/service-formats.ts";
import {
  BLOCKED,
  COUNTING,
  DIVISIBLE,
  expectCounts,
  expectStoryNumbers,
  HOUR_MS,
  ON_MOVED_PERIOD,
  POLICIES,
  type StoryLimiter,
  writeCounts,
  writeStory,
} from "../../behaviour/compatibility/story.ts";
import { serveIsolates } from "../runtimes/isolates.ts";
import { install, WORKERD } from "../runtimes/project.ts";
import {
  type Builds,
  commandOf,
  FORMER_COMMIT,
  installBuilds,
  PATIENT_POLICIES,
} from "./builds.ts";
import { connectLimiter, type RemoteLimiter, startApplication } from "./remote-limiter.ts";
import { awaitStableWindows } from "./stable-windows.ts";

const BUYER = { policy: "month", key: "buyer" };

let builds: Builds;

/** Prepares an empty store. Returns a function that starts a limiter on it, in the project of a build. */
type PrepareStore = (scope: Scope) => Promise<(project: string) => Promise<RemoteLimiter>>;

function onServer(
  store: string,
  start: () => Promise<{ url: string; stop(): Promise<void> }>,
): PrepareStore {
  return async (scope) => {
    const server = await start();
    scope.onTestFinished(() => server.stop());
    return (project) => startApplication(scope, project, { store, location: server.url });
  };
}

function inFolder(store: string): PrepareStore {
  return async (scope) => {
    const location = temporaryFolder(store);
    return (project) => startApplication(scope, project, { store, location });
  };
}

/** The tests of all releases share one project. */
let installed: Promise<void> | undefined;

const inWorkerd: PrepareStore = async (scope) => {
  installed ??= install(WORKERD, []);
  await installed;
  const workerd = await serveIsolates(join(builds.former, "worker.mjs"), 1);
  scope.onTestFinished(workerd.kill);

  return async (project) => {
    await workerd.kill();
    await workerd.bundle(join(project, "worker.mjs"));
    await workerd.start();
    return connectLimiter(workerd.urls[0]!, workerd.kill);
  };
};

const onRedis = onServer("redis", startRedis);
const STORES: Record<string, PrepareStore> = {
  Redis: onRedis,
  PostgreSQL: onServer("postgres", startPostgres),
  SQLite: inFolder("sqlite"),
  keyValueStore: inFolder("key-value"),
  "a Durable Object": inWorkerd,
};

/** Returns a function that starts a build's service, always with the same port and folder. */
async function prepareService(scope: Scope, settings: object) {
  const port = await freePort();
  const data = { directory: temporaryFolder("service") };
  const yaml = JSON.stringify({ access: SAMPLE_ACCESS, policies: POLICIES, data, ...settings });
  const location = `http://127.0.0.1:${port}`;

  return async (project: string) => {
    const service = await restartTidegate(yaml, port, [commandOf(project)]);
    scope.onTestFinished(service.stop);
    // Users upgrade their services first, so a client of the version before must go on working.
    const clientProject = builds.commit === FORMER_COMMIT ? builds.former : project;
    const client = await startApplication(scope, clientProject, { store: "service", location });
    return { ...adminOf(service.adminPort, TOKEN), client, drain: service.drain };
  };
}

/** Writes the story. Returns a function that asserts that another limiter has all of it, and goes on counting. */
async function writeAndRemember(former: StoryLimiter) {
  await awaitStableWindows();
  const startMs = Date.now();
  await writeStory(former);
  // The dates depend on the day of the test, so the former build's own reading is the expectation.
  const { used, previous, periodEnd, resetAt } = (await former.usage(ON_MOVED_PERIOD)).limits[0]!;
  assert.equal(used, 5);

  return async (next: StoryLimiter) => {
    await expectStoryNumbers(next);
    const { limits } = await next.usage(ON_MOVED_PERIOD);
    assert.partialDeepStrictEqual(limits, [{ used, previous, periodEnd, resetAt }]);

    // The block lasts for an hour from its call. A second allows for the rounding and the clocks of two processes.
    const { allowed, retryAfterMs } = await next.check(BLOCKED);
    const passedMs = HOUR_MS - retryAfterMs!;
    assert.ok(
      !allowed && passedMs >= 0 && passedMs <= Date.now() - startMs + 1_000,
      `blocked for ${retryAfterMs} ms`,
    );

    await useUpCounts(next, COUNTING);
  };
}

/** Under each policy, the key "ann" has used 3 units. It must get exactly the rest. */
async function useUpCounts(limiter: StoryLimiter, policies: object): Promise<void> {
  for (const policy of Object.keys(policies)) {
    const request = { policy, key: "ann" };
    const { limit } = (await limiter.usage(request)).limits[0]!;

    assert.equal(
      (await limiter.check({ ...request, cost: limit - 3 })).allowed,
      true,
      `${policy}: the rest`,
    );
    assert.equal((await limiter.check(request)).allowed, false, `${policy}: one more`);
  }
}

/** Adds 5 units to the buyer's limit of 10, and uses 12. Returns the grants as an application saves them. */
async function buyAndUse(limiter: RemoteLimiter): Promise<Grant[]> {
  const grants = [await limiter.prepareGrant(BUYER, { id: "order-3", units: 5 })];
  assert.ok((await limiter.check({ ...BUYER, grants, cost: 12 })).allowed);
  return grants;
}

async function useUpGrant(limiter: StoryLimiter, grants: Grant[]): Promise<void> {
  const decision = await limiter.check({ ...BUYER, grants, cost: 3 });
  assert.partialDeepStrictEqual(decision, { allowed: true, limit: 15, remaining: 0 });
}

describe.for(Object.entries(RELEASES))("the data of %s", { tags: "release" }, ([, commit]) => {
  beforeAll(async () => {
    builds = await installBuilds(commit);
  });

  for (const [name, prepareStore] of Object.entries(STORES)) {
    test(`in ${name}: counts, reservations, permits, blocks and grants`, async (context) => {
      const startLimiter = await prepareStore(context);
      const former = await startLimiter(builds.former);
      const expectAll = await writeAndRemember(former);
      const grants = await buyAndUse(former);
      await former.stop();

      const next = await startLimiter(builds.next);

      await expectAll(next);
      await useUpGrant(next, grants);
    });
  }

  for (const place of ["its folder", "Redis"]) {
    test(`of a service, in ${place}: the same, with overrides, changes and history`, async (context) => {
      const redis = place === "Redis" ? await startRedis() : undefined;
      context.onTestFinished(() => redis?.stop());
      // With Redis, each service gets an empty folder, so that its saved copy cannot stand in for the data in Redis.
      const settings = redis ? { store: redis.url, policies: PATIENT_POLICIES } : {};
      const startFormer = await prepareService(context, settings);
      const startNext = redis ? await prepareService(context, settings) : startFormer;

      const former = await startFormer(builds.former);
      const expectAll = await writeAndRemember(former.client);
      await writeChanges(former);
      await writeGrant(former);
      // A summary is text for people, which may change.
      const changes = (await former.changes()).map(
        ({ summary, afterSummary, undoSummary, ...fields }) => fields,
      );
      await former.drain();

      const next = await startNext(builds.next);

      assert.partialDeepStrictEqual(await next.changes(), changes);
      await expectChanges(next);
      await expectGrant(next);
      await expectAll(next.client);

      // The log goes on too: the new build lifts a block that the former one has recorded.
      await next.undo(changes.find(({ key }) => key === "eve")!);
      assert.equal((await next.client.check({ policy: "fixed", key: "eve" })).allowed, true);
    });
  }

  test("of gossip, in the service's folder: the saved counts", async (context) => {
    const startService = await prepareService(context, await aloneWithGossip());
    const former = await startService(builds.former);
    await awaitStableWindows();
    await writeCounts(former.client);
    await former.drain();

    const next = await startService(builds.next);

    await expectCounts(next.client);
    await useUpCounts(next.client, DIVISIBLE);
  });
});

describe(`beside ${FORMER_COMMIT}`, { tags: "release" }, () => {
  beforeAll(async () => {
    builds = await installBuilds();
  });

  for (const name of ["Redis", "PostgreSQL", "SQLite", "keyValueStore"]) {
    test(`in ${name}: both builds share a sliding window`, async (context) => {
      const startLimiter = await STORES[name]!(context);
      const limiters = [await startLimiter(builds.former), await startLimiter(builds.next)];
      await awaitStableWindows();

      for (const limit of [30, 10]) {
        const limits = [{ algorithm: "sliding-window", limit, window: "1d" } as const];
        const request = { policy: "sliding", key: `shared-${limit}`, limits };
        const held = await limiters[1]!.reserve({ ...request, cost: 2 });

        const remaining: number[] = [];
        for (let turn = 0; turn < limit; turn += 1) {
          const decision = await limiters[turn % 2]!.check(request);
          if (decision.allowed) remaining.push(decision.remaining);
        }

        const countdown = Array.from({ length: limit - 2 }, (_, index) => limit - 3 - index);
        assert.deepEqual(remaining, countdown);
        for (const limiter of limiters) {
          assert.partialDeepStrictEqual((await limiter.usage(request)).limits, [{ held: 2 }]);
        }
        if (limit === 30) {
          await limiters[0]!.settle(held, 0);
          assert.equal((await limiters[1]!.peek(request)).remaining, 2);
        }
      }
    });
  }

  describe("in a Redis that both builds use at once", () => {
    let former: RemoteLimiter;
    let next: RemoteLimiter;
    beforeEach(async (context) => {
      const startLimiter = await onRedis(context);
      [former, next] = await Promise.all([startLimiter(builds.former), startLimiter(builds.next)]);
      await awaitStableWindows();
    });

    test("they race for each algorithm's units, and together allow exactly its limit", async () => {
      for (const policy of Object.keys(COUNTING)) {
        const request = { policy, key: "both" };
        const { limit } = (await former.usage(request)).limits[0]!;

        const checks = Array.from({ length: limit }, () => [
          former.check(request),
          next.check(request),
        ]);
        const decisions = await Promise.all(checks.flat());

        assert.equal(decisions.filter(({ allowed }) => allowed).length, limit, policy);
      }
    });

    test("the former build reads all that the new one writes", async () => {
      const expectAll = await writeAndRemember(next);
      const grants = await buyAndUse(next);

      await expectAll(former);
      await useUpGrant(former, grants);
    });

    test("each ends the other's reservations, permits and blocks", async () => {
      for (const [key, first, second] of [
        ["a", former, next],
        ["b", next, former],
      ] as const) {
        const units = { policy: "fixed", key };
        const permits = { policy: "permits", key, cost: 2 };
        const reservation = await first.reserve([{ ...units, cost: 6 }, permits], { ttl: "1h" });
        assert.equal((await second.peek(permits)).allowed, false);

        await second.extend(reservation);
        await second.settle(reservation, [4, 2]);
        assert.partialDeepStrictEqual((await first.usage(units)).limits, [{ used: 4, held: 0 }]);
        assert.equal((await first.peek(permits)).allowed, true);

        await first.block(units, "1h");
        assert.equal((await second.check(units)).allowed, false);
        await second.unblock(units);
        assert.equal((await first.check(units)).allowed, true);
      }
    });
  });
});
