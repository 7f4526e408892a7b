// Three months of billing. The clients of all languages share 300 customers through two services, while the customers
// change their terms, and Redis and the services fail. The exports must equal the test's own ledger, row by row,
// except for the losses that they name.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { eventually } from "tidegate-test-support/eventually";
import { SEED } from "tidegate-test-support/seed";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { afterAll, type TestContext, test } from "vitest";
import type { PossibleLoss } from "../../../packages/server/src/node/reports/usage-resources.ts";
import { runHere } from "../../../packages/server/test/cli/support.ts";
import {
  createAdminClient,
  createHttpClient,
} from "../../../packages/server/test/service-support.ts";
import { type BilledPeriod, Customer, type Plan, QUOTAS } from "./billing-ledger.ts";
import { type Driver, startDrivers } from "./drivers.ts";
import { ShiftedDeployment } from "./shifted-deployment.ts";

const month = (limit: number) => [
  { name: "month", algorithm: "calendar-window", limit, per: "month" },
];
const POLICY = {
  limits: month(QUOTAS[""]),
  plans: { pro: month(QUOTAS.pro) },
  thresholds: { month: ["80%"] },
  // With long timeouts, a busy machine loses no answer, about which nobody could know the truth.
  timeout: "1s",
};
/** No unit is served this close to midnight, because its age at the service includes the delay of its report. */
const MIDNIGHT_GAP_MS = 3_000;

const drivers = startDrivers();
afterAll(() => {
  for (const driver of drivers) driver.stop();
});

const random = createSeededRandom(SEED);
const customers = Array.from({ length: 300 }, (_, index) => new Customer(`org:${index}`));
/** Returns every tenth customer. */
const group = (digit: number) => customers.filter((_, index) => index % 10 === digit);

/** Returns the URL of a receiver, and its webhooks as "key periodEnd". */
async function startReceiver(t: TestContext) {
  const webhooks = new Set<string>();
  const server = createServer(async (request, response) => {
    const { key, periodEnd } = Object(await json(request)).data;
    webhooks.add(`${key} ${periodEnd.slice(0, 10)}`);
    response.end();
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.onTestFinished(() => void server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, webhooks };
}

/** Makes a check or a reservation, and charges the ledger if it is allowed. */
async function serve(driver: Driver, customer: Customer, day: string): Promise<void> {
  const cost = random.between(1, QUOTAS[customer.plan] / 4);
  const call = random.pick(["check", "check", "reserve"]);
  const decision = await driver.ask(call, { policy: "api", key: customer.key, cost });
  assert.equal(decision.error, undefined);
  if (!decision.allowed) return customer.charge(day, 0);

  const used = call === "reserve" ? random.between(1, 2 * cost) : cost;
  if (call === "reserve") await driver.ask("settle", { used });
  customer.charge(day, used);
}

/** Each customer makes one request, through a random client. */
async function serveAll(day: string): Promise<void> {
  const byDriver = Map.groupBy(customers, () => random.pick(drivers));
  const working = [...byDriver].map(async ([driver, served]) => {
    for (const customer of served) await serve(driver, customer, day);
  });
  await Promise.all(working);
}

/** Waits until every client gets its decisions from this source. */
async function awaitSource(source: string): Promise<void> {
  for (const driver of drivers) {
    await eventually(async () => {
      const decision = await driver.ask("peek", { policy: "api", key: "nobody" });
      assert.equal(decision.source, source, driver.name);
    });
  }
}

/** Waits until every client reads the ledger's total of each customer. */
async function awaitRecovery(day: string): Promise<void> {
  await awaitSource("store");
  for (const driver of drivers) {
    await eventually(async () => {
      const wrong = [];
      for (const chunk of [customers.slice(0, 150), customers.slice(150)]) {
        const requests = chunk.map(({ key }) => ({ policy: "api", key }));
        const usages = Object(await driver.ask("usage", { requests }));
        assert.equal(usages.error, undefined);

        for (const [index, customer] of chunk.entries()) {
          const [actual, expected] = [usages[index].limits[0].used, customer.usedOn(day)];
          if (actual !== expected) wrong.push(`${customer.key} has ${actual} of ${expected} units`);
        }
      }
      assert.deepEqual(wrong, []);
    });
  }
}

/** Changes the terms of some customers, and waits until both services have them. */
async function changeTerms(
  { services }: ShiftedDeployment,
  day: string,
  changes: { plans: [Plan, Customer[]][]; topUps?: Customer[]; moves?: Customer[] },
): Promise<void> {
  const { plans, topUps = [], moves = [] } = changes;
  const admin = createAdminClient(services[0]!.adminPort);
  async function edit(method: string, path: string, fields: object) {
    const { status, text } = await admin(method, `/admin/v1/policies/api/${path}`, {
      ...fields,
      reason: "a test",
    });
    assert.equal(status, 200, text);
  }

  for (const customer of moves) {
    await edit("PUT", "overrides", { key: customer.key, billingDay: 15 });
    customer.moveBillingDay(day, 15);
  }
  for (const [plan, changed] of plans) {
    const keys = changed.map(({ key }) => key);
    await edit(
      "PATCH",
      "overrides",
      plan ? { set: keys.map((key) => ({ key, plan })) } : { remove: keys },
    );
    for (const customer of changed) customer.plan = plan;
  }
  for (const customer of topUps) {
    await edit("POST", "grants", { key: customer.key, units: 50 });
    customer.grant(day, 50);
  }
  for (const customer of customers) customer.updateTerms(day);

  const newest = async ({ adminPort }: { adminPort: number }) =>
    Object((await createAdminClient(adminPort)("GET", "/admin/v1/changes")).json).changes[0].id;
  await eventually(async () =>
    assert.equal(await newest(services[1]!), await newest(services[0]!)),
  );
}

async function exportRange({ services }: ShiftedDeployment, from: string, to: string) {
  const url = `http://127.0.0.1:${services[1]!.adminPort}`;
  const { stdout } = await eventually(async () => {
    const result = await runHere([
      "usage",
      "api",
      "--from",
      from,
      "--to",
      to,
      "--json",
      "--url",
      url,
    ]);
    assert.equal(result.code, 0, result.stderr);
    return result;
  });
  const { rows, losses }: { rows: BilledPeriod[]; losses: PossibleLoss[] } = JSON.parse(stdout);
  const named = losses.map(({ kind, from, to }) => `${kind} ${(from ?? to)!.slice(0, 10)}`);
  return { rows: rows.map(describePeriod).sort(), named };
}

function describePeriod(period: BilledPeriod): string {
  const { key, plan, used, limit, granted, periodStart, periodEnd, closedBy } = period;
  return [
    key,
    plan,
    used,
    limit,
    granted,
    periodStart.slice(0, 10),
    periodEnd.slice(0, 10),
    closedBy,
  ].join();
}

/** Both services are down from before the end of January until after it, so only the clients count. */
async function crossMidnight(deployment: ShiftedDeployment): Promise<void> {
  await deployment.stop();
  await serveAll("2040-01-31");
  await once(AbortSignal.timeout(2 * MIDNIGHT_GAP_MS), "abort");
  const midnightMs = Date.now() - MIDNIGHT_GAP_MS;
  await serveAll("2040-02-01");
  await deployment.start("2040-02-01", midnightMs);
  await awaitRecovery("2040-02-01");
}

/** A pod dies in an outage with its disk, and with 7 units that no ledger has. */
async function losePod(deployment: ShiftedDeployment): Promise<void> {
  const check = (cost: number) =>
    createHttpClient(deployment.httpPorts[0]!)("POST", "/v1/check", {
      policy: "api",
      key: "lost",
      cost,
    });
  await deployment.proxy.turn({ kind: "refuse" });
  await awaitSource("fallback");
  assert.partialDeepStrictEqual((await check(7)).json, { allowed: true, source: "fallback" });
  await deployment.killPod(0);
  await deployment.proxy.turn({ kind: "pass" });
  await deployment.startService(0);
}

/** A client was cut off since the last day of February, and reports its units after that month has been billed. */
async function reportLate({ httpPorts }: ShiftedDeployment, day: string): Promise<void> {
  const ageMs = Date.parse(day) - Date.parse("2040-02-29");
  const sums = group(7).map(({ key }) => ({ policy: "api", key, cost: 9, ageMs }));
  const { json } = await createHttpClient(httpPorts[0]!)("POST", "/v1/report", {
    id: "late",
    sums,
  });
  assert.deepEqual(json, { rejected: [] });
  for (const customer of group(7)) customer.charge(day, 9);
}

async function travelTo(deployment: ShiftedDeployment, day: string): Promise<void> {
  await deployment.stop();
  await deployment.start(`${day}T12:00:00Z`);
  await awaitSource("store");
}

/** Returns the periods that are above 80 % of their limit, as "key periodEnd". */
function listAboveThreshold(some: readonly Customer[]): string[] {
  return some.flatMap(({ key, plannedEnds }) =>
    [...plannedEnds]
      .filter(([{ used, limit }]) => used > 0.8 * limit)
      .map(([, end]) => `${key} ${end}`),
  );
}

test("the exports of three months equal the ledger, except for what they name", async (t) => {
  const { url: receiver, webhooks } = await startReceiver(t);
  const webhook = { url: receiver, secret: `whsec_${btoa("a secret of 32 bytes for a test.")}` };
  const deployment = await ShiftedDeployment.create({ policies: { api: POLICY }, webhook });
  t.onTestFinished(() => deployment.close());
  const url = deployment.httpPorts.map((port) => `http://127.0.0.1:${port}`);
  for (const [index, driver] of drivers.entries()) {
    await driver.ask("open", { url: index % 2 ? url.toReversed() : url, timeoutMs: 20_000 });
  }

  // Redis is cut off, and a service restarts meanwhile.
  await travelTo(deployment, "2040-01-10");
  await changeTerms(deployment, "2040-01-10", { plans: [["pro", [...group(0), ...group(1)]]] });
  await serveAll("2040-01-10");
  await deployment.proxy.turn({ kind: "refuse" });
  await awaitSource("fallback");
  await serveAll("2040-01-10");
  await deployment.services[0]!.drain();
  await deployment.startService(0);
  await serveAll("2040-01-10");
  await deployment.proxy.turn({ kind: "pass" });
  await awaitRecovery("2040-01-10");

  // Redis is killed.
  await travelTo(deployment, "2040-01-25");
  await changeTerms(deployment, "2040-01-25", {
    plans: [
      ["", group(1)],
      ["pro", group(2)],
    ],
    topUps: group(3),
    moves: [...group(2), ...group(4)],
  });
  await serveAll("2040-01-25");
  await deployment.killRedis();
  await awaitSource("fallback");
  await serveAll("2040-01-25");
  await deployment.startRedis();
  await awaitRecovery("2040-01-25");

  // A threshold is reported by the units that reach it while their period lasts. So none is due for a customer whom a
  // downgrade has put above it, or whose last units of January arrive in February.
  const dueInJanuary = listAboveThreshold(
    customers.filter((customer) => !group(1).includes(customer)),
  );
  await crossMidnight(deployment);

  await travelTo(deployment, "2040-02-20");
  await serveAll("2040-02-20");
  await changeTerms(deployment, "2040-02-20", {
    plans: [["pro", group(5)]],
    topUps: group(0),
    moves: group(6),
  });
  for (let round = 0; round < 4; round += 1) await serveAll("2040-02-20");

  await losePod(deployment);

  await travelTo(deployment, "2040-03-10");
  const february = await exportRange(deployment, "2040-02-01", "2040-03-01");
  await reportLate(deployment, "2040-03-10");
  await awaitRecovery("2040-03-10");

  await travelTo(deployment, "2040-04-02");
  assert.deepEqual(await exportRange(deployment, "2040-02-01", "2040-03-01"), february);
  const billed = customers.flatMap(({ periods }) => periods).filter(({ used }) => used > 0);
  for (const [from, to, named] of [
    ["2040-01-01", "2040-02-01", ["before 2040-01-10"]],
    ["2040-02-01", "2040-03-01", ["process 2040-02-20"]],
    // The periods of those who are billed on the 15th have begun before the loss.
    ["2040-03-01", "2040-04-01", ["process 2040-02-20"]],
  ] as const) {
    const ended = billed.filter(({ periodEnd }) => periodEnd > from && periodEnd <= to);
    assert.ok(ended.length > 0);
    const rows = ended.map(describePeriod).sort();
    assert.deepEqual(await exportRange(deployment, from, to), { rows, named });
  }

  const dueLater = listAboveThreshold(customers).filter((name) => !name.endsWith("2040-02-01"));
  const warned = [...dueInJanuary, ...dueLater];
  assert.ok(warned.length > 30);
  await eventually(() =>
    assert.deepEqual(
      warned.filter((name) => !webhooks.has(name)),
      [],
    ),
  );
});
