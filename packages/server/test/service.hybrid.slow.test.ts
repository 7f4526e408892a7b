// Under the coordination "hybrid", a node decides on credit, so its counts are only estimates. These tests cover the
// calls and commands that need exact counts: they work, mark their numbers, or are rejected with a remedy. The policy
// "api" gets credit. "quota" is a calendar window, which gets none and so stays exact.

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

const fileOf = (url: string, { apiOptions } = { apiOptions: "timeout: 1s" }) => `
store: ${url}
coordination: hybrid
policies:
  api: { ${apiOptions}, limits: [{ algorithm: token-bucket, capacity: 100, refill: 10/s }] }
  quota: { timeout: 1s, limits: [{ algorithm: calendar-window, limit: 1000, per: month }] }
`;

/** Options that hybrid rejects. */
const REJECTED_OPTIONS = [
  { option: "syncInterval", value: "1s", message: /unknown \w+ "syncInterval" of policies.api/ },
  { option: "leaseFraction", value: 0.5, message: /unknown \w+ "leaseFraction" of policies.api/ },
  { option: "maxOvershoot", value: 0, message: /policies.api.maxOvershoot .*central/ },
  { option: "blockFor", value: "1m", message: /policies.api.blockFor .*central/ },
] as const;

/** Starts a Redis and a service on it. `runCli` runs a command line, and returns its output. */
async function start(context: TestContext, extraYaml = "") {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const node = await startNode(context, {
    ...accepted(await load(fileOf(redis.url) + extraYaml)),
    ports: TEST_CONFIGURATION.ports,
  });

  async function runCli(line: string, port = node.service.addresses.admin.port) {
    const { code, stdout, stderr } = await runHere(
      [...line.split(" "), "--url", `http://127.0.0.1:${port}`],
      { USER: "ada" },
    );
    assert.equal(code, 0, stderr);
    return stdout;
  }
  return { ...node, redis, runCli };
}

interface UncheckedEdit {
  readonly revision: number;
  readonly option: string;
  readonly value: string | number;
}

/** Writes a change straight to Redis, as an older node might: it sets an option of "api" without checking it. */
async function saveChange(url: string, { revision, option, value }: UncheckedEdit): Promise<void> {
  const node = { name: "older", report: () => Promise.reject(new Error("no service")) };
  const shared = new ThroughRedis(
    connectRedis(url, {}),
    TEST_CONFIGURATION.redis.prefix,
    node,
    systemTimers,
  );
  const change: Change = {
    id: crypto.randomUUID(),
    revision,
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
  for (const { option, value, message } of REJECTED_OPTIONS)
    assert.match(
      String(await problemsOf(fileOf("redis://h", { apiOptions: `${option}: ${value}` }))),
      message,
    );
});

describe("a service with hybrid", { skip: withoutRedis }, () => {
  test("status and explain mark their numbers as estimates, except for a quota", async (context) => {
    const { http, grpc, explain, runCli, service } = await start(context);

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

      const peeked = await runCli(`check ${policy} a --peek`, service.addresses.http.port);
      const explained = await runCli(`explain ${policy} a`);
      for (const text of [peeked, explained])
        assert.equal(text.includes("numbers are estimates"), policy === "api", text);
    }
  });

  test("a quota has its usage and grants", async (context) => {
    const { http, check, runCli } = await start(context);

    await check("a", 7, "quota");
    await runCli("grant quota a 500 --reason r");

    const { json } = await http("POST", "/v1/usage", { policy: "quota", key: "a" });
    assert.partialDeepStrictEqual(json, {
      usages: [{ limits: [{ used: 7, limit: 1_000 + 500 }] }],
    });
  });

  test("block, and usage on credit, are rejected with a remedy", async (context) => {
    const { http } = await start(context, "access: { anonymous: { permissions: [check, block] } }");

    for (const [call, fields] of [
      ["usage", {}],
      ["block", { duration: "1m" }],
    ] as const) {
      const { status, text } = await http("POST", `/v1/${call}`, {
        policy: "api",
        key: "a",
        ...fields,
      });
      assert.equal(status, 400);
      assert.match(text, /central/);
    }
  });

  test("the commands block, unblock, reset and export work", async (context) => {
    const { check, runCli } = await start(context);

    await runCli("block api a --reason r");
    assert.equal((await check("a")).allowed, false);

    // The export must load again as a file.
    accepted(
      await load(`store: redis://h\ncoordination: hybrid\n${await runCli("policy export")}`),
    );

    // A check of 100 needs the whole bucket, so the second one passes only thanks to the reset.
    await runCli("unblock api a --reason r");
    assert.ok((await check("a", 100)).allowed);

    await runCli("reset api a --reason r");
    assert.ok((await check("a", 100)).allowed);
  });

  const savedOptions = REJECTED_OPTIONS.filter(({ option }) => option !== "blockFor");
  for (const { option, value, message } of savedOptions) {
    test(`a saved change with ${option}: ${value} is reported, and can be undone`, async (context) => {
      const { redis, status, check, runCli } = await start(context);

      // The block is revision 1.
      await runCli("block api eve --reason r");
      const problems = async () => (await status()).nodes.flatMap((node) => node.problems).join();

      await saveChange(redis.url, { revision: 2, option, value });
      await eventually(async () => assert.match(await problems(), message));
      assert.equal((await check("a")).limit, 100);

      // The commands must still work, so that an operator can find the change and undo it.
      for (const line of ["changes", "policy list", "policy export", "undo 2 --reason r"]) {
        await runCli(line);
      }
      await eventually(async () => assert.equal(await problems(), ""));
    });
  }
});
