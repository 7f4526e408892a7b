// `hybrid` coordination on a real PostgreSQL. Under `central`, each check goes to the database. Under `hybrid`, a node
// allows some checks on credit and pays for them later, which saves transactions but may exceed the limit. Five nodes
// share one key here, and the tests measure both the saving and the excess.

import assert from "node:assert/strict";
import { type Decision, type Limiter, type PolicyOptions, tokenBucket } from "tidegate";
import { postgresSchema } from "tidegate/postgres";
import { eventually } from "tidegate-test-support/eventually";
import { startPostgres } from "tidegate-test-support/postgres-server";
import { afterAll, type TestContext, test, vi } from "vitest";
import { PostgresDatabase } from "../../../packages/tidegate/src/stores/sql/postgres-database.ts";
import { checkSource, limitersOn } from "./postgres-limiter.ts";

const NODES = 5;
const CHECKS = 2_000;
/** The bucket of the floods, a fifth of their checks. */
const CAPACITY = 400;

const server = await startPostgres(["fsync=off"]);
afterAll(() => server.stop());
await server.query(postgresSchema());
const openLimiter = limitersOn(server.url);

/** Opens the nodes, and waits until each decides as usual: on credit under `hybrid`, otherwise in the store. */
async function startNodes(context: TestContext, policy: PolicyOptions): Promise<Limiter[]> {
  const api = { ...policy, timeout: "1s", onStoreFailure: "deny" } as const;
  // Limiters with the same URL would be one node.
  const urls = Array.from(
    { length: NODES },
    (_, index) => `${server.url}?application_name=${index}`,
  );
  const nodes = urls.map((url) => openLimiter(context, { url, api }).limiter);

  const source = policy.coordination === "hybrid" ? "credit" : "store";
  const warmUp = async (node: Limiter, index: number) => {
    await node.reset({ policy: "api", key: `warm-${index}` });
    await checkSource(node, `warm-${index}`, 20);
    assert.equal(await checkSource(node, `warm-${index}`), source);
  };
  await eventually(() => Promise.all(nodes.map(warmUp)));
  return nodes;
}

/** Each node sends its share of the checks, one after the other. */
async function sendChecks(nodes: readonly Limiter[], key: string): Promise<Decision[]> {
  const decisions: Decision[] = [];
  const send = async (node: Limiter) => {
    for (let count = 0; count < CHECKS / NODES; count += 1) {
      decisions.push(await node.check({ policy: "api", key }));
      // A check on credit does not yield to the event loop, which the payments need.
      await new Promise(setImmediate);
    }
  };
  await Promise.all(nodes.map(send));
  return decisions;
}

const countOnCredit = (decisions: readonly Decision[]) =>
  decisions.filter(({ allowed, source }) => allowed && source === "credit").length;

test("on a shared key, hybrid needs less than a fifth of the transactions of central", async (context) => {
  const transact = vi.spyOn(PostgresDatabase.prototype, "transact");
  const limits = [tokenBucket({ capacity: 5_000, refill: "5000/m" })];

  const transactions = { central: 0, hybrid: 0 };
  for (const coordination of ["central", "hybrid"] as const) {
    const nodes = await startNodes(context, { limits, coordination });
    transact.mockClear();
    const decisions = await sendChecks(nodes, coordination);
    // The last payments count too.
    await Promise.all(nodes.map((node) => node.close()));
    transactions[coordination] = transact.mock.calls.length;
    context.annotate(
      `${coordination}: ${CHECKS} checks, ${transactions[coordination]} transactions, ` +
        `${countOnCredit(decisions)} on credit`,
    );
  }

  assert.ok(transactions.hybrid < transactions.central / 5, JSON.stringify(transactions));
});

for (const { refill, periodMs } of [
  { refill: "400/m", periodMs: 60_000 },
  { refill: "400/d", periodMs: 86_400_000 },
] as const) {
  test(`a flood gets at most a quarter more than a limit of ${refill}`, async (context) => {
    const limits = [tokenBucket({ capacity: CAPACITY, refill })];
    const nodes = await startNodes(context, { limits, coordination: "hybrid" });

    const startedMs = performance.now();
    const decisions = await sendChecks(nodes, refill);

    const periods = (performance.now() - startedMs) / periodMs;
    // The full bucket and what has been refilled, and a quarter on top.
    const bound = 1.25 * CAPACITY * (1 + periods);
    const allowed = decisions.filter((decision) => decision.allowed).length;
    context.annotate(`${allowed} allowed, ${countOnCredit(decisions)} on credit`);
    assert.ok(countOnCredit(decisions) > 0);
    assert.ok(allowed >= 0.75 * CAPACITY && allowed <= bound, `${allowed} allowed, bound ${bound}`);
  });
}
