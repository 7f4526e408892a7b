// An application is a program with its own limiter that has joined the dashboard. It publishes the policies of its code
// to Redis, and sends heartbeats while it runs. These tests cover what the dashboard makes of that, each on its own
// real Redis. join() starts a real limiter. publish() writes a publication by hand, so that a test can choose the age
// of its heartbeat.

import assert from "node:assert/strict";
import { calendarWindow, createLimiter, type LimiterOptions, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { joinDashboard } from "tidegate-dashboard-agent";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { runAtMost } from "tidegate-test-support/run-at-most";
import { describe, type TestContext, test } from "vitest";
import { type Configuration, createConfiguration } from "../../src/configuration.ts";
import { startNode } from "../frontends/admin/support.ts";

const ADMIN = "tidegate:{admin}";
const upTo = (capacity: number) => ({ limits: [tokenBucket({ capacity, refill: "1/1d" })] });
const api = { ...upTo(5), timeout: "1s" };
const NO_WARNINGS = /^$/;
const DAY_SECONDS = 86_400;
const EVE = { policy: "api", key: "eve" };

/** Starts a Redis, and a dashboard that has no policies of its own. */
async function setUp(t: TestContext, settings: Partial<Configuration> = {}) {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const { url, client } = redis;
  const node = await startNode(t, { store: url, applications: true, policies: {}, ...settings });
  const closers: (() => unknown)[] = [];
  t.onTestFinished(async () => {
    await Promise.all(closers.map((close) => close()));
  });
  await eventually(async () => assert.ok(await node.service.storeAnswers()));

  const warnings = async () => {
    const { nodes, degraded } = await node.status();
    return [...degraded, ...nodes.flatMap(({ problems }) => problems)].join("\n");
  };

  return {
    ...node,
    redis,
    warns: (pattern: RegExp) => eventually(async () => assert.match(await warnings(), pattern)),
    /** Waits for exactly these policies, each with its capacity. */
    shows: (expected: Record<string, number>) =>
      eventually(async () => {
        const all = (await node.policies()).map(({ name, summary }) => [
          name,
          Number(/\d+/.exec(summary)?.[0]),
        ]);
        assert.deepEqual(Object.fromEntries(all), expected);
      }),
    async join(options: Partial<LimiterOptions> = {}) {
      const limiter = createLimiter<string>({
        policies: { api },
        store: redisStore({ url }),
        ...options,
      });
      closers.push(() => limiter.close());
      await joinDashboard(limiter, { name: `shop-${redis.port}` });
      await eventually(() => node.explain(EVE));
      return limiter;
    },
    /**
     * Publishes a version of "shop". A higher version has started later. After 30 silent seconds it counts as
     * stopped. By default, its heartbeat is in the future, so that it runs throughout the test.
     */
    async publish(version: number, fields: object, { silentSeconds = -600 } = {}) {
      const defaults = { format: 1, application: "shop", setsOverrides: [], hasHashTag: false };
      await client.hset(
        `${ADMIN}:publications`,
        version,
        JSON.stringify({ ...defaults, ...fields }),
      );
      await client.hset(`${ADMIN}:starts`, version, version);
      await client.zadd(
        `${ADMIN}:heartbeats`,
        Number((await client.time())[0]) - silentSeconds,
        version,
      );
    },
  };
}

const SUITE_OPTIONS = { skip: withoutRedis, concurrent: true };
runAtMost(3);

describe("published policies", SUITE_OPTIONS, () => {
  test("the newest version that runs is shown, also after a rollback", async (t) => {
    const { publish, shows, warns, explain, override } = await setUp(t);
    await assert.rejects(explain(EVE), /No application has joined/);

    const version2 = { policies: { api: upTo(7), added: api } };
    await publish(2, version2);
    await publish(1, { policies: { api } });
    await warns(/processes of shop have different versions of `api`/);
    await shows({ api: 7, added: 5 });
    assert.match((await explain(EVE)).summary, /^Unknown: .*different versions/);
    await override({ key: "eve", blocked: true }, "added");

    await publish(2, version2, { silentSeconds: 30 });
    // Version 2 has stopped. Its policy "added" may belong to a job that runs again, so its block is no problem.
    await shows({ api: 5, added: 5 });
    await warns(NO_WARNINGS);
    assert.equal((await explain({ ...EVE, policy: "added" })).code!.isRunning, false);
  });

  test("two applications may share a policy, but a difference is reported", async (t) => {
    const { publish, warns } = await setUp(t);
    await publish(1, { policies: { api, login: api } });
    await publish(2, { application: "blog", policies: { api, login: upTo(1) } });
    await warns(/^blog.*shop define `login` differently.*$/);
  });

  test("a wrong policy and a newer format block no other policy", async (t) => {
    const { publish, shows, warns } = await setUp(t);

    await publish(1, { policies: { wrong: { ...api, discount: 1 }, empty: null, api } });
    await publish(2, { format: 2, policies: { newer: api } });

    await warns(/upgrade the dashboard\ncannot show `wrong` of shop: .*discount/);
    await shows({ api: 5 });
  });

  test("the policies of a stopped application are marked, and expire after a week", async (t) => {
    const { publish, shows, override, explain } = await setUp(t);
    await publish(1, { policies: { api } }, { silentSeconds: 30 });
    await shows({ api: 5 });

    assert.match((await override({ key: "eve", blocked: true })).summary, /only once a process/);
    assert.match((await explain(EVE)).freshness, /No process of shop/);

    await publish(1, { policies: { api } }, { silentSeconds: 8 * DAY_SECONDS });
    await shows({});
  });

  test("a new policy has a caveat, because no application follows it", async (t) => {
    const { join, call } = await setUp(t);
    await join();

    const { summary } = await call("PUT", "/policies/apo", { definition: api });

    assert.match(summary, /but no connected application/);
  });

  test("after a flush, the policies stay, and the settings of the history return", async (t) => {
    const { publish, shows, redis } = await setUp(t, { history: { keys: "plain" } });
    await publish(1, { policies: { api } });
    await shows({ api: 5 });

    await redis.client.flushall();
    await publish(2, { application: "blog", policies: { posts: api } });
    await shows({ api: 5, posts: 5 });
    assert.match((await redis.client.get(`${ADMIN}:history-settings`))!, /"keys":"plain"/);
  });

  test("a second dashboard changes only the settings that it was given", async (t) => {
    const { redis, service } = await setUp(t, {
      history: { keys: "hashed", secret: "sixteen characters" },
    });
    const settingsMatch = (pattern: RegExp) =>
      eventually(async () =>
        assert.match((await redis.client.get(`${ADMIN}:history-settings`))!, pattern),
      );
    await settingsMatch(/hashed/);
    await service.drain();

    const startDashboard = async (given: object) => {
      const { history } = await createConfiguration({ policies: { api }, history: given });
      return startNode(t, { store: redis.url, applications: true, policies: {}, history });
    };

    const plain = await startDashboard({});
    await eventually(() =>
      assert.match(JSON.stringify(plain.log.lines), /the applications hash their keys/),
    );

    await startDashboard({ keep: "1h" });
    await settingsMatch(/"hashed".*"keep":3600000/);

    await startDashboard({ keys: "plain" });
    await settingsMatch(/"plain".*"keep":3600000/);
  });

  test("the metrics have no series for a policy that only applications check", async (t) => {
    const { join, service, check } = await setUp(t);
    await join();
    const scrape = async () =>
      (await fetch(`http://127.0.0.1:${service.addresses.admin.port}/metrics`)).text();

    assert.doesNotMatch(await scrape(), /policy="api"/);

    await check("eve");
    assert.match(await scrape(), /request_total\{policy="api".* 1\n/);
  });

  test("a reload keeps them, and the file wins while it has the same name", async (t) => {
    const { publish, shows, service, redis } = await setUp(t);
    const reload = async (policies: object) =>
      service.reload({
        configuration: await createConfiguration({
          store: redis.url,
          applications: true,
          policies,
        }),
      });

    await publish(1, { policies: { api, login: api } });
    await shows({ api: 5, login: 5 });

    await reload({ api: upTo(9) });
    await shows({ api: 9, login: 5 });

    await reload({});
    await shows({ api: 5, login: 5 });
  });

  test("a service, a dashboard and an application do not warn about each other", async (t) => {
    const { join, redis, override, call, status, warns, log } = await setUp(t);
    await join({ policies: { api, login: api } });
    await override({ key: "eve", blocked: true });
    await call("PUT", "/policies/login", { definition: upTo(9) });

    const service = await startNode(t, { store: redis.url, policies: { own: api } });
    await eventually(() => service.override({ key: "eve", blocked: true }, "own"));
    await eventually(() => assert.rejects(service.explain(EVE), /Set applications: true/));

    // All three have applied the three changes: two blocks and a policy.
    await eventually(async () =>
      assert.deepEqual(
        (await status()).nodes.map(({ revision }) => revision),
        [3, 3, 3],
      ),
    );
    await warns(NO_WARNINGS);
    assert.doesNotMatch(
      JSON.stringify([log.lines, service.log.lines]),
      /no longer exists|was edited/,
    );

    assert.match(
      (await call("DELETE", "/policies/login", {})).summary,
      /^as in the code: burst of 5/,
    );
  });
});

describe("explain", SUITE_OPTIONS, () => {
  const regions = { eu: 1, us: 1 };
  // For each of these causes, the dashboard cannot know the count of a key, or its limit.
  const UNKNOWN = {
    local: { policies: { api: { ...upTo(5), coordination: "local" } } },
    gossip: { policies: { api: { ...upTo(5), coordination: "gossip" } } },
    region: { region: "eu", policies: { api: { ...api, regions } } },
    hashTag: { hasHashTag: true },
    setOverride: { setsOverrides: ["api"] },
  };
  for (const [cause, fields] of Object.entries(UNKNOWN)) {
    test(`has no numbers with ${cause}, but shows a block`, async (t) => {
      const { publish, explain, call, override } = await setUp(t);
      await publish(1, { policies: { api }, ...fields });
      const { summary, allowed, retryAfterMs, limits } = await eventually(() => explain(EVE));
      assert.match(summary, new RegExp(`^Unknown: .*${cause}`));
      assert.deepEqual(
        { allowed, retryAfterMs, limits },
        { allowed: undefined, retryAfterMs: undefined, limits: [] },
      );

      assert.deepEqual((await call("POST", "/policies/api/reset", { key: "eve" })).before, []);
      await override({ key: "eve", blocked: true });
      assert.equal((await explain(EVE)).allowed, false);
    });
  }

  test("has only an upper bound under hybrid, also for a policy of the file", async (t) => {
    const hybrid = { ...api, coordination: "hybrid" } as const;
    const { join, explain } = await setUp(t, { policies: { own: hybrid } });
    await join({ policies: { api: hybrid } });
    for (const policy of ["api", "own"]) {
      const { summary, freshness } = await explain({ ...EVE, policy });
      assert.match(summary, /has at most 5 of 5 left/);
      assert.match(freshness, /The numbers are estimates/);
    }
  });

  for (const coordination of ["central", "hybrid"] as const) {
    test(`has the numbers of a ${coordination} policy in its region, until Redis is down`, async (t) => {
      const { join, explain, redis } = await setUp(t, { region: "eu" });
      const policy = {
        ...api,
        ...upTo(10),
        regions,
        coordination,
        onStoreFailure: "share",
      } as const;
      const limiter = await join({ region: "eu", policies: { api: policy } });

      await limiter.check({ ...EVE, cost: 5 });
      await limiter.close();

      // The region has half of the 10 units.
      assert.match((await explain(EVE)).summary, /^Denied: .* 0 of 5 left/);

      await redis.stop();
      assert.match((await explain(EVE)).summary, /^Unknown: .*Redis/);
    });
  }
});

describe("support grants, resets one limit and unblocks", SUITE_OPTIONS, () => {
  const limits = [
    tokenBucket({ name: "burst", capacity: 5, refill: "1/1d" }),
    calendarWindow({ name: "month", limit: 1_000, per: "month" }),
  ];
  for (const coordination of ["central", "hybrid", "local"] as const) {
    test(`in an application with a ${coordination} policy`, async (t) => {
      const { join, call, override } = await setUp(t);
      const paid = coordination === "local" ? { limits } : { ...api, limits };
      const limiter = await join({
        policies: { api: { ...paid, coordination }, other: api },
        telemetry: { onWarning() {} },
      });
      const post = async (action: string, fields = {}) =>
        (await call("POST", `/policies/api/${action}`, { key: "eve", ...fields })).summary;

      // Eve uses up her burst, and is blocked.
      await limiter.check({ ...EVE, cost: 5 });
      if (coordination !== "local") assert.match(await post("unblock"), /"burst" is still used up/);
      // Under hybrid, only an override can block a key.
      if (coordination !== "hybrid") await limiter.block(EVE, "1h");
      assert.equal((await limiter.check(EVE)).allowed, false);

      // Support raises her month from 1,000 to 1,500, and resets only her burst.
      await post("grants", { units: 500 });
      const cleared = await post("reset", { limit: "burst" });
      if (coordination === "central") assert.match(cleared, /stays blocked/);
      // One unblock ends both blocks.
      await override({ key: "eve", blocked: true });
      await post("unblock");

      // The burst has counted only this second check, and the month both.
      await eventually(async () => assert.ok((await limiter.check({ ...EVE, cost: 5 })).allowed));
      await eventually(async () =>
        assert.partialDeepStrictEqual((await limiter.usage(EVE)).limits, [
          { used: 5 },
          { limit: 1_500, used: 10 },
        ]),
      );
    });
  }
});

test("a process with another secret for the history reports that", {
  skip: withoutRedis,
}, async (t) => {
  const secret = "the secret of the dashboard";
  const { join, redis, status } = await setUp(t, {
    history: { enabled: true, keep: 3_600_000, keys: "hashed", secret },
  });
  await eventually(async () =>
    assert.doesNotMatch((await redis.client.get(`${ADMIN}:history-settings`))!, /secret/),
  );

  t.onTestFinished(() => {
    delete process.env.TIDEGATE_HISTORY_SECRET;
  });
  for (const given of [secret, "the secret of somebody else"]) {
    process.env.TIDEGATE_HISTORY_SECRET = given;
    await join({ telemetry: { onWarning() {} } });
  }

  await eventually(async () => {
    const processes = (await status()).nodes.filter(({ application }) => application);
    assert.deepEqual(
      processes.map(({ problems }) => /HISTORY_SECRET/.test(problems.join())),
      [false, true],
    );
  });
});
