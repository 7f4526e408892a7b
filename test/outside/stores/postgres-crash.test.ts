// What survives a kill -9 of PostgreSQL. For speed, the store commits plain checks of short limits without waiting for
// the disk; every other change must be durable. Each case has its own crash, because a durable commit also saves all
// earlier ones. So does the commit of a mark, the counter by which the store notices lost data, and the tests therefore
// suppress marks.

import assert from "node:assert/strict";
import { calendarWindow, fixedWindow, type Limiter, type PolicyOptions } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { patiently } from "tidegate-test-support/patient-policies";
import { startPostgres } from "tidegate-test-support/postgres-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, test, vi } from "vitest";
import { DataMark } from "../../../packages/tidegate/src/stores/sql/data-mark.ts";
import { api, checkSource, LIMIT, limitersOn, usedUnits } from "./postgres-limiter.ts";

// A commit that does not wait stays in the server's memory for ten seconds. The kernel survives, so fsync is needless.
const server = await startPostgres([
  "fsync=off",
  "wal_writer_delay=10s",
  "bgwriter_lru_maxpages=0",
  "autovacuum=off",
]);
afterAll(() => server.stop());
afterAll(extendTimeouts());
const openLimiter = limitersOn(server.url);
const hourly = [fixedWindow({ name: "hour", limit: LIMIT, window: "1h", start: "first-request" })];
const monthly = [calendarWindow({ name: "month", limit: LIMIT, per: "month" })];
const crashAndRestart = () => server.kill().then(server.start);
/** A mark makes its commit durable, and so would hide a call that does not. */
const omitMarks = () => vi.spyOn(DataMark.prototype, "isDue").mockImplementation(() => false);

interface Case {
  readonly policy?: Partial<PolicyOptions>;
  /** The plan whose count must stay. */
  readonly plan?: string;
  /** Makes the change that must survive. */
  act(limiter: Limiter, request: { policy: string; key: string }): Promise<unknown>;
}

const check: Case["act"] = (limiter, request) => limiter.check(request);
const CASES: Record<string, Case> = {
  // Checks that touch a long limit.
  "a monthly quota": { policy: { limits: [...hourly, ...monthly] }, act: check },
  "the quota of an override": {
    policy: { overrides: [{ key: "*", limits: monthly }] },
    act: check,
  },
  "the quota of a plan, after a check without that plan": {
    plan: "paid",
    async act(limiter, request) {
      await limiter.check({ ...request, plan: "paid", cost: 7 });
      await limiter.check(request);
    },
  },
  "a quota in a list": {
    plan: "paid",
    act: (limiter, request) =>
      limiter.check([
        { ...request, key: "other" },
        { ...request, plan: "paid" },
      ]),
  },
  "a quota in a batch of short limits": {
    plan: "paid",
    act: (limiter, request) =>
      Promise.all([checkSource(limiter, "other"), limiter.check({ ...request, plan: "paid" })]),
  },

  // Other changes, even under a short limit.
  "a block": { act: (limiter, request) => limiter.block(request, "1h") },
  "a block by blockFor": {
    policy: { blockFor: "1h" },
    act: (limiter, request) => limiter.check({ ...request, cost: LIMIT }),
  },
  "a reservation": { act: (limiter, request) => limiter.reserve(request) },
  "a check with an id": { act: (limiter, request) => limiter.check(request, { id: "once" }) },
  "a reset": { act: (limiter, request) => limiter.reset(request) },
};

for (const [key, { policy, plan, act }] of Object.entries(CASES)) {
  test(`kill -9 does not lose ${key}`, async (context) => {
    omitMarks();
    const { limiter } = openLimiter(context, {
      api: patiently({ limits: hourly, plans: { paid: monthly }, ...policy }),
    });
    const request = { policy: "api", key };
    const read = async () => {
      const { source, allowed, limits } = await limiter.peek({ ...request, plan });
      assert.equal(source, "store");
      return { allowed, remaining: limits.map(({ remaining }) => remaining) };
    };
    // The id makes this first count durable, so only the change of the case is at risk.
    await limiter.check(request, { id: "durable" });

    const before = await read();
    await act(limiter, request);
    const acknowledged = await read();
    assert.notDeepEqual(acknowledged, before);

    await crashAndRestart();
    assert.deepEqual(await eventually(read), acknowledged);
  });
}

test("kill -9 does not lose hybrid's payments for a long limit", async (context) => {
  omitMarks();
  const { limiter } = openLimiter(context, { api: patiently({ ...api, coordination: "hybrid" }) });

  // Checks until one is allowed on credit. The close then pays for it.
  let allowed = 0;
  await eventually(async () => {
    const decision = await limiter.check({ policy: "api", key: "hybrid" });
    if (decision.allowed) allowed += 1;
    assert.equal(decision.source, "credit");
  });
  await limiter.close();

  await crashAndRestart();
  assert.equal(await usedUnits(openLimiter(context).limiter, "hybrid"), allowed);
});

test("kill -9 can lose the last checks of a short limit, but no mark", async (context) => {
  const isDue = omitMarks();
  const { limiter, warnings } = openLimiter(context, { api: patiently({ limits: hourly }) });

  // The server may happen to write its log just before a crash, and so keep both checks. Then try again.
  let kept = 2;
  for (let round = 0; kept === 2; round += 1) {
    assert.ok(round < 5, "all checks have waited for the disk");
    await limiter.ping();

    // Only the first of these two checks writes a mark.
    isDue.mockImplementationOnce(() => true);
    assert.equal(await checkSource(limiter, `${round}`), "store");
    assert.equal(await checkSource(limiter, `${round}`), "store");
    await crashAndRestart();

    kept = await usedUnits(limiter, `${round}`);
    assert.notEqual(kept, 0);
  }

  isDue.mockRestore();
  await limiter.ping();
  assert.ok(!warnings.some(({ code }) => code === "TIDEGATE_STORE_LOST_DATA"));
});

test("a quota gets a warning if no commit of its role waits for the disk", async (context) => {
  const lax = await startPostgres(["synchronous_commit=off"]);
  context.onTestFinished(() => lax.stop());
  const { limiter, warnings } = openLimiter(context, { url: lax.url });

  await checkSource(limiter, "k");

  const warning = warnings.find(({ code }) => code === "TIDEGATE_STORE_NOT_PERSISTENT");
  assert.match(`${warning?.message}`, /ALTER ROLE postgres SET synchronous_commit = on/);
});

test.for([
  { settings: ["fsync=off"], warns: true },
  { settings: ["fsync=off", "neon.tenant_id=0a1b"], warns: false },
])("a quota on a server with $settings gets a warning: $warns", async (row, context) => {
  const lax = await startPostgres(row.settings);
  context.onTestFinished(() => lax.stop());
  const { limiter, warnings } = openLimiter(context, { url: lax.url });

  await checkSource(limiter, "k");

  assert.equal(
    warnings.some(({ message }) => message.includes("Set fsync = on")),
    row.warns,
  );
});
