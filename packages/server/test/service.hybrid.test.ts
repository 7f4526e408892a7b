// The calls and commands that need exact counts, in a service with a plain "hybrid".

import assert from "node:assert/strict";
import { connectRedis } from "tidegate/internal/redis";
import { type Change, splitIntoPages } from "tidegate-control";
import { systemTimers } from "tidegate-control/base";
import { ThroughRedis } from "tidegate-control/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { describe, type TestContext, test } from "vitest";
import { runHere } from "./cli/support.ts";
import { accepted, load, problemsOf } from "./config/support.ts";
import { startNode } from "./frontends/admin/support.ts";
import { TEST_CONFIGURATION } from "./service-support.ts";

const fileOf = (url: string, setting = "timeout: 1s") => `
store: ${url}
coordination: hybrid
policies:
  api: { ${setting}, limits: [{ algorithm: token-bucket, capacity: 100, refill: 10/s }] }
  quota: { timeout: 1s, limits: [{ algorithm: calendar-window, limit: 1000, per: month }] }
`;

/** Options that hybrid rejects. */
const WRONG = [
  { option: "syncInterval", value: "1s", message: /unknown \w+ "syncInterval" of policies.api/ },
  { option: "leaseFraction", value: 0.5, message: /unknown \w+ "leaseFraction" of policies.api/ },
  { option: "maxOvershoot", value: 0, message: /policies.api.maxOvershoot .*central/ },
  { option: "blockFor", value: "1m", message: /policies.api.blockFor .*central/ },
] as const;

async function start(t: TestContext, more = "") {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const node = await startNode(t, {
    ...accepted(await load(fileOf(redis.url) + more)),
    ports: TEST_CONFIGURATION.ports,
  });

  async function run(line: string, port = node.service.addresses.admin.port) {
    const { code, stdout, stderr } = await runHere(
      [...line.split(" "), "--url", `http://127.0.0.1:${port}`],
      { USER: "ada" },
    );
    assert.equal(code, 0, stderr);
    return stdout;
  }
  return { ...node, redis, run };
}

/** Saves a second change in Redis, as an older node would: it sets an option of "api" without checking it. */
async function saveChange(url: string, option: string, value: string | number): Promise<void> {
  const node = { name: "older", report: () => Promise.reject(new Error("no service")) };
  const shared = new ThroughRedis(
    connectRedis(url, {}),
    TEST_CONFIGURATION.redis.prefix,
    node,
    systemTimers,
  );
  const change: Change = {
    id: crypto.randomUUID(),
    revision: 2,
    at: new Date().toISOString(),
    author: "ada",
    caller: "local",
    reason: "r",
    kind: "policy",
    policy: "api",
    before: null,
    summary: option,
    wasSet: false,
    isSet: true,
    after: { edits: [{ option, to: value }] },
  };

  await shared.read(0, 0);
  await shared
    .write({ added: [...splitIntoPages([change])].flat(), removed: [] })
    .finally(() => shared.close());
}

test("a file with an option that hybrid lacks is rejected", async () => {
  for (const { option, value, message } of WRONG)
    assert.match(String(await problemsOf(fileOf("redis://h", `${option}: ${value}`))), message);
});

describe("a service with hybrid", { skip: withoutRedis }, () => {
  test("status and explain mark their numbers as estimates, except for a quota", async (t) => {
    const { http, grpc, explain, run, service } = await start(t);

    for (const { policy, estimated } of [
      { policy: "api", estimated: true },
      { policy: "quota", estimated: undefined },
    ]) {
      const request = { policy, key: "a" };
      const { json } = await http("GET", `/v1/status?policy=${policy}&key=a`);
      const overGrpc = await grpc.call("GetStatus", request);
      const explanation = await explain(request);
      for (const answer of [Object(json), overGrpc, explanation]) {
        assert.equal(answer.allowed, true);
        assert.equal(answer.estimated, estimated);
      }

      const peeked = await run(`check ${policy} a --peek`, service.addresses.http.port);
      const explained = await run(`explain ${policy} a`);
      for (const text of [peeked, explained])
        assert.equal(text.includes("numbers are estimates"), policy === "api", text);
    }
  });

  test("a quota has its usage and grants", async (t) => {
    const { http, check, run } = await start(t);

    await check("a", 7, "quota");
    await run("grant quota a 500 --reason r");

    const { json } = await http("POST", "/v1/usage", { policy: "quota", key: "a" });
    assert.partialDeepStrictEqual(json, { usages: [{ limits: [{ used: 7, limit: 1_500 }] }] });
  });

  test("block, and usage on credit, are rejected with a remedy", async (t) => {
    const { http } = await start(t, "access: { anonymous: { permissions: [check, block] } }");

    for (const [call, more] of [
      ["usage", {}],
      ["block", { duration: "1m" }],
    ] as const) {
      const { status, text } = await http("POST", `/v1/${call}`, {
        policy: "api",
        key: "a",
        ...more,
      });
      assert.equal(status, 400);
      assert.match(text, /central/);
    }
  });

  test("the commands block, unblock, reset and export work", async (t) => {
    const { check, run } = await start(t);

    await run("block api a --reason r");
    assert.equal((await check("a")).allowed, false);

    accepted(await load(`store: redis://h\ncoordination: hybrid\n${await run("policy export")}`));

    await run("unblock api a --reason r");
    assert.ok((await check("a", 100)).allowed);

    await run("reset api a --reason r");
    assert.ok((await check("a", 100)).allowed);
  });

  for (const { option, value, message } of WRONG.slice(0, 3)) {
    test(`a saved change with ${option}: ${value} is reported, and can be undone`, async (t) => {
      const { redis, status, check, run } = await start(t);
      await run("block api eve --reason r");
      const problems = async () => (await status()).nodes.flatMap((node) => node.problems).join();

      await saveChange(redis.url, option, value);
      await eventually(async () => assert.match(await problems(), message));
      assert.equal((await check("a")).limit, 100);

      for (const line of ["changes", "policy list", "policy export", "undo 2 --reason r"]) {
        await run(line);
      }
      await eventually(async () => assert.equal(await problems(), ""));
    });
  }
});
