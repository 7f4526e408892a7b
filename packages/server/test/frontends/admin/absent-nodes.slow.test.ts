// An export waits for a node that may hold units of its range, also after that node has left the list of nodes.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, describe, type TestContext, test } from "vitest";
import { runHere } from "../../cli/support.ts";
import { TEST_CONFIGURATION } from "../../service-support.ts";
import { startNode } from "./support.ts";

beforeAll(extendTimeouts);

const limits = [{ name: "month", algorithm: "calendar-window", limit: 100, per: "month" }] as const;
const policies = { api: { limits, timeout: "1s" } } as const;

/** The first node exports. The second reaches Redis through a proxy, and keeps its name and data over a restart. */
async function startPair(t: TestContext) {
  const redis = await startRedis();
  const proxy = await startFaultProxy({ target: redis.port });
  t.onTestFinished(() => proxy.stop().then(redis.stop));
  const first = await startNode(t, { policies, store: redis.url });
  const settings = {
    policies,
    store: `redis://127.0.0.1:${proxy.port}`,
    ports: { ...TEST_CONFIGURATION.ports, http: await freePort() },
    data: { directory: temporaryFolder("absent"), counts: true },
  };
  const startSecond = () => startNode(t, settings);
  const second = await startSecond();
  const { node: name } = await second.status();
  await eventually(async () => assert.equal((await first.status()).nodes.length, 2));

  const url = `http://127.0.0.1:${first.service.addresses.admin.port}`;
  const run = (...args: string[]) => runHere([...args, "--url", url]);
  const from = new Date(Date.now() - 86_400_000).toISOString();
  const exportUpTo = (to: Date) => run("usage", "api", "--from", from, "--to", to.toJSON());

  /** The second node serves 7 units in an outage. Returns a time just after that. */
  async function cutOff(): Promise<Date> {
    await proxy.turn({ kind: "refuse" });
    await eventually(async () => assert.equal((await second.check("bob")).source, "fallback"));
    assert.equal((await second.check("ada", 7)).allowed, true);
    // Redis does this after a minute without a heartbeat.
    await redis.client.zrem("tidegate:{admin}:nodes", name);
    return new Date(Date.now() + 1);
  }

  const failsNaming = (to: Date) =>
    eventually(async () => {
      const { code, stdout, stderr } = await exportUpTo(to);
      assert.deepEqual({ code, stdout }, { code: 2, stdout: "" });
      assert.ok(stderr.includes(`tidegate forget-nodes ${name} --reason`), stderr);
    });
  const succeeds = (to: Date) =>
    eventually(async () => assert.equal((await exportUpTo(to)).code, 0));

  return { proxy, second, startSecond, name, run, cutOff, failsNaming, succeeds };
}

describe("an export", { skip: withoutRedis, concurrent: true }, () => {
  test("fails while a node is cut off or stopped, until its restart has sent the units", async (t) => {
    const { proxy, second, startSecond, run, cutOff, failsNaming, succeeds } = await startPair(t);
    const beforeStart = new Date(Date.now() - 3_600_000);
    const inOutage = await cutOff();
    await failsNaming(inOutage);
    await succeeds(beforeStart);

    await second.service.drain();
    await proxy.turn({ kind: "pass" });
    await failsNaming(inOutage);

    await startSecond();
    await succeeds(inOutage);
    assert.match((await run("usage", "api")).stdout, /^ada,,month,,7,/m);
  });

  test("goes on once the operator has given up a node", async (t) => {
    const { second, name, run, cutOff, failsNaming, succeeds } = await startPair(t);
    const forget = () => run("forget-nodes", name, "--reason", "its disk is gone");
    assert.match((await forget()).stderr, /that node is running, or is unknown/);

    const inOutage = await cutOff();
    await second.service.drain();
    await failsNaming(inOutage);

    await eventually(async () =>
      assert.equal((await forget()).stdout, `Exports no longer wait for ${name}.\n`),
    );
    await succeeds(inOutage);
  });

  test("does not wait for a node that has paid its debt as it stopped", async (t) => {
    const { proxy, second, run, cutOff, succeeds } = await startPair(t);
    const inOutage = await cutOff();
    await proxy.turn({ kind: "pass" });
    await second.service.drain();

    await succeeds(inOutage);
    assert.match((await run("usage", "api")).stdout, /^ada,,month,,7,/m);
  });

  test("does not wait for a node that has stopped without a debt", async (t) => {
    const { second, succeeds } = await startPair(t);
    await second.check("ada", 7);
    await second.service.drain();

    await succeeds(new Date());
  });
});
