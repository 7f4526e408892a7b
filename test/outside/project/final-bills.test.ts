// What a bill shows after the faults of a deployment. The services are processes whose clocks begin in January 2040.
// @module-tag release

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, startRedisCluster } from "tidegate-test-support/redis-server";
import {
  startTidegate,
  TIDEGATE_COMMAND,
  type TidegateProcess,
} from "tidegate-test-support/tidegate-process";
import { type TestContext, test } from "vitest";
import type { UsageReport } from "../../../packages/server/src/node/reports/usage-resources.ts";
import { SECRET, startReceiver } from "../../../packages/server/test/node/webhook/support.ts";
import { createHttpClient } from "../../../packages/server/test/service-support.ts";
import { ShiftedDeployment } from "../clients/shifted-deployment.ts";
import { envoy, startProgram } from "../stores/redis-proxies.ts";

const month = (limit: number, more = {}) => {
  return { name: "month", algorithm: "calendar-window", limit, per: "month", ...more };
};
const API = { limits: [month(100)], plans: { pro: [month(1_000)] }, timeout: "1s" };
const ACCESS = { anonymous: { permissions: ["check", "choose"] } };

function runCommand({ adminPort }: TidegateProcess, args: readonly string[]) {
  const url = `http://127.0.0.1:${adminPort}`;
  return promisify(execFile)(process.execPath, [TIDEGATE_COMMAND, ...args, "--url", url]);
}

/** Starts one service on 10 January. */
async function deploy(t: TestContext, settings: object = {}) {
  const all = { policies: { api: API }, access: ACCESS, ...settings };
  const deployment = await ShiftedDeployment.create(all, 1);
  t.onTestFinished(() => deployment.close());
  await deployment.start("2040-01-10T12:00:00Z");

  const tidegate = (...args: string[]) => runCommand(deployment.services[0]!, args);
  async function call(name: string, body: object) {
    const { json } = await createHttpClient(deployment.httpPorts[0]!)("POST", `/v1/${name}`, body);
    return Object(json);
  }
  const check = (key: string, cost: unknown, more = {}) =>
    call("check", { policy: "api", key, cost, ...more });

  /** Returns the rows of last month as "key plan used/limit", and the losses that the export names. */
  async function bill() {
    const { stdout, stderr } = await tidegate("usage", "api", "--previous", "--json");
    const { rows, losses = [] }: UsageReport = JSON.parse(stdout);
    assert.equal(stderr, losses.map(({ detail }) => `possible loss: ${detail}\n`).join(""));
    return {
      rows: rows.map(({ key, plan, used, limit, closedBy }) =>
        [key, plan, `${used}/${limit}`, closedBy].filter(Boolean).join(" "),
      ),
      losses: losses.flatMap(({ kind, units }) => (kind === "before" ? [] : (units ?? kind))),
      keptSince: losses.find(({ kind }) => kind === "before")?.to?.slice(0, 10),
    };
  }

  return {
    deployment,
    tidegate,
    call,
    check,
    bill,
    async travelTo(day: string) {
      await deployment.stop();
      await deployment.start(`${day}T12:00:00Z`);
    },
    async cutOffRedis() {
      // The node must have sent its first heartbeat.
      await tidegate("nodes");
      await deployment.proxy.turn({ kind: "refuse" });
      await eventually(async () => assert.equal((await check("probe", 0)).source, "fallback"));
    },
    async restart(changed: object = {}) {
      await deployment.services[0]!.drain();
      deployment.settings = { ...deployment.settings, ...changed };
      await deployment.startService(0);
    },
    async awaitUsage(key: string, used: number) {
      await deployment.proxy.turn({ kind: "pass" });
      await eventually(async () => {
        const { rows }: UsageReport = JSON.parse((await tidegate("usage", "api", "--json")).stdout);
        assert.equal(rows.find((row) => row.key === key)?.used, used);
      });
    },
  };
}

test("a pod that is killed fails no export, and is named only in that of its month", async (t) => {
  const { deployment, tidegate, check, bill, travelTo } = await deploy(t);
  await check("ada", 20);
  await tidegate("nodes");
  await deployment.killPod(0);

  await travelTo("2040-02-10");
  assert.deepEqual(await bill(), {
    rows: ["ada 20/100"],
    losses: ["process"],
    keptSince: "2040-01-10",
  });
  await travelTo("2040-03-10");
  assert.deepEqual(await bill(), { rows: [], losses: [], keptSince: undefined });
});

test("units that a client reports after January's export are in February's", async (t) => {
  const { call, check, bill, travelTo } = await deploy(t);
  await check("ada", 50);
  await travelTo("2040-02-01");
  const january = await bill();

  const sums = [{ policy: "api", key: "ada", cost: 40, ageMs: 86_400_000 }];
  assert.deepEqual(await call("report", { id: "late", sums }), { rejected: [] });
  assert.deepEqual(await bill(), january);
  await travelTo("2040-03-01");
  assert.deepEqual([january.rows, (await bill()).rows], [["ada 50/100"], ["ada 40/100"]]);
});

test("an export names a pod that has died in an outage with its disk", async (t) => {
  const { deployment, check, bill, travelTo, cutOffRedis } = await deploy(t);
  await check("ada", 20);
  await cutOffRedis();
  await check("ada", 50);
  await deployment.killPod(0);
  await deployment.proxy.turn({ kind: "pass" });

  await travelTo("2040-02-10");
  assert.partialDeepStrictEqual(await bill(), { rows: ["ada 20/100"], losses: ["process"] });
});

test("an export names the units that a full backlog has dropped", async (t) => {
  const { check, bill, travelTo, cutOffRedis, awaitUsage } = await deploy(t, {
    maxMemory: "1MiB",
  });
  await cutOffRedis();
  for (let index = 0; index < 2_000; index += 1) await check(`org:${index}`, 1);
  await awaitUsage("org:0", 1);

  await travelTo("2040-02-10");
  const { rows, losses } = await bill();
  assert.ok(rows.length < 2_000);
  assert.deepEqual(losses, [2_000 - rows.length]);
});

test("a restart in an outage keeps a request's billing day, and is no loss", async (t) => {
  const { check, bill, travelTo, cutOffRedis, restart, awaitUsage } = await deploy(t);
  await check("ada", 20, { billingDay: 15 });
  await cutOffRedis();
  await check("ada", 50, { billingDay: 15 });
  await restart();
  await restart();
  await awaitUsage("ada", 70);

  await travelTo("2040-02-10");
  const { rows, losses } = await bill();
  assert.deepEqual({ rows, losses }, { rows: ["ada 70/100"], losses: [] });
});

test("such a restart may rename a limit, and warns if it removes a unit", async (t) => {
  const limits = [month(1_000), month(9_000, { name: "tokens", unit: "tokens" })];
  const { deployment, check, bill, travelTo, cutOffRedis, restart, awaitUsage } = await deploy(t, {
    policies: { api: { ...API, limits } },
  });
  await check("ada", 100);
  await cutOffRedis();
  await check("ada", 500);
  await restart({ policies: { api: { ...API, limits: [month(1_000, { name: "quota" })] } } });
  await awaitUsage("ada", 600);
  await eventually(() => assert.match(deployment.services[0]!.log(), /has not received 500 units/));

  await travelTo("2040-02-10");
  const { rows, losses } = await bill();
  assert.deepEqual({ rows, losses }, { rows: ["ada 600/1000"], losses: [500] });
});

test("a service that moves into Redis keeps its usage and its closed periods", async (t) => {
  const { deployment, tidegate, check, bill, travelTo, restart, awaitUsage } = await deploy(t, {
    store: "memory",
  });
  await check("ada", 700, { plan: "pro" });
  await check("bob", 30);
  await travelTo("2040-02-10");
  await check("ada", 300, { plan: "pro" });
  await check("ada", 1);
  await check("cy", 40);
  await check("cy", 5, { billingDay: 20 });
  await check("dee", 10);
  await tidegate("grant", "api", "dee", "50", "--reason", "a top-up");
  const january = await bill();
  assert.deepEqual(january, {
    rows: ["ada pro 700/1000", "bob 30/100"],
    losses: [],
    keptSince: "2040-01-10",
  });

  await restart({ store: `redis://127.0.0.1:${deployment.proxy.port}` });
  await restart();
  await awaitUsage("ada", 300);
  await awaitUsage("cy", 45);
  assert.deepEqual(await bill(), january);
  await travelTo("2040-03-10");
  assert.deepEqual(await bill(), {
    rows: ["ada pro 300/1000", "cy 40/100 move", "cy 5/100", "dee 10/150"],
    losses: [],
    keptSince: undefined,
  });
});

test("without Redis, an export names a crash of the service", async (t) => {
  const { deployment, check, bill, travelTo, restart } = await deploy(t, { store: "memory" });
  await check("ada", 20);
  await restart();
  await eventually(async () => assert.equal((await check("ada", 0)).remaining, 80));
  await deployment.services[0]!.stop();
  await deployment.startService(0);

  await travelTo("2040-02-10");
  assert.partialDeepStrictEqual(await bill(), { rows: ["ada 20/100"], losses: ["process"] });
});

/** Starts a service with 90 customers. Returns a function that counts the rows of an export. */
async function serveCustomers(t: TestContext, store: string) {
  const service = await startTidegate(JSON.stringify({ store, policies: { api: API } }));
  t.onTestFinished(() => service.stop());
  const http = createHttpClient(service.httpPort);
  for (let index = 0; index < 90; index += 1) {
    await http("POST", "/v1/check", { policy: "api", key: `org:${index}` });
  }
  return async () =>
    JSON.parse((await runCommand(service, ["usage", "api", "--json"])).stdout).rows.length;
}

test("behind Envoy's proxy over several servers, an export fails with the cause", async (t) => {
  const shards = await Promise.all([1, 2, 3].map(() => startRedis()));
  t.onTestFinished(async () => void (await Promise.all(shards.map((shard) => shard.stop()))));
  const ports = shards.map(({ port }) => port);
  const countRows = await serveCustomers(
    t,
    await startProgram(t, envoy(ports, { keepsTags: true })),
  );

  await assert.rejects(countRows(), { code: 2, stdout: "", stderr: /Envoy.*--keys/s });
});

test("while a Cluster moves a slot, an export fails with the cause", async (t) => {
  const cluster = await startRedisCluster();
  t.onTestFinished(() => cluster.stop());
  const countRows = await serveCustomers(t, cluster.url);
  assert.equal(await countRows(), 90);

  const [from, to] = cluster.nodes.map(({ client }) => client);
  await from!.call("CLUSTER", "SETSLOT", 0, "MIGRATING", String(await to!.call("CLUSTER", "MYID")));
  await assert.rejects(countRows(), { code: 2, stdout: "", stderr: /moving slots/ });
  await from!.call("CLUSTER", "SETSLOT", 0, "STABLE");
  assert.equal(await countRows(), 90);
});

test("an export succeeds if Redis is 80 ms away", async (t) => {
  const { deployment, check, bill, travelTo, restart } = await deploy(t);
  await check("ada", 20);
  await travelTo("2040-02-10");
  await deployment.proxy.turn({ kind: "delay", ms: 80 });
  await restart({ policies: { api: { ...API, timeout: undefined } } });
  await restart();

  const { rows, losses } = await bill();
  assert.deepEqual({ rows, losses }, { rows: ["ada 20/100"], losses: [] });
  await deployment.proxy.turn({ kind: "pass" });
  await travelTo("2040-03-10");
  assert.deepEqual((await bill()).losses, []);
});

test("a bill has a purchase after the last request, and the plan before a cancellation", async (t) => {
  const { tidegate, check, bill, travelTo } = await deploy(t);
  const reason = ["--reason", "a test"];
  for (const key of ["ada", "bob"]) await check(key, 20);
  await tidegate("grant", "api", "ada", "500", ...reason);
  await tidegate("override", "set", "api", "bob", "--plan", "pro", ...reason);
  await check("cy", 120, { plan: "pro" });
  assert.equal((await check("cy", 1)).allowed, false);

  await travelTo("2040-02-10");
  assert.deepEqual((await bill()).rows, ["ada 20/600", "bob pro 20/1000", "cy pro 120/1000"]);
});

test.for(["a rollout", "a crash"])("a waiting webhook arrives after %s", async (event, t) => {
  const receiver = await startReceiver(t);
  receiver.answer = { status: 500 };
  const { deployment, check } = await deploy(t, {
    policies: { api: { ...API, thresholds: { month: ["80%"] } } },
    webhook: { url: receiver.url, secret: SECRET },
  });
  await check("ada", 90);
  await eventually(() => assert.equal(receiver.received.length, 1));
  await check("ada", 0);

  if (event === "a rollout") await deployment.services[0]!.drain();
  await deployment.killPod(0);
  await deployment.killRedis();
  receiver.received.length = 0;
  receiver.answer = { status: 204 };
  // The lease of a crashed node has ended after a minute.
  await deployment.start("2040-01-10T12:05:00Z");
  await eventually(() => assert.match(receiver.received[0]!.body, /"ada"/));
});
