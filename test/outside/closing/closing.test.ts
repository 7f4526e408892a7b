// A call that crosses the close of its gRPC connection is refused, and the client must send it again. These tests close
// connections under load, for their age and in a rolling restart, and compare the client's answers with the count in
// Redis. Envoy has the configuration of docs/envoy.md.
//
// Each test notes its figures, which `--reporter=verbose` shows.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis } from "tidegate-test-support/redis-server";
import {
  replaceTidegate,
  SOURCE_COMMAND,
  startTidegate,
  type TidegateProcess,
} from "tidegate-test-support/tidegate-process";
import { describe, type TestContext, test } from "vitest";
import { envoyPageBlock } from "../proxies/envoy-page.ts";
import { envoy, grpcGo, grpcio, grpcJs, type Load, REQUEST } from "./loads.ts";

const CAPACITY = 1_000_000;
const CLOSES = 12;
const PATIENT_MS = 300_000;
const AGE_AT_ONCE = [
  "--conditions=@tidegate/source",
  "--import",
  import.meta.resolve("./age-at-once.ts"),
];

async function configureWithRedis(context: TestContext): Promise<string> {
  const redis = await startRedis();
  context.onTestFinished(redis.stop);
  return `
store: ${redis.url}
policies:
  visitors: { timeout: 1s, limits: [{ algorithm: fixed-window, limit: ${CAPACITY}, window: 36500d }] }
envoy: { domains: { edge: { descriptors: [{ key: remote_address, policy: visitors }] } } }
${envoyPageBlock("drain")}`;
}

async function countCharged({ httpPort }: TidegateProcess): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${httpPort}/v1/check`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ ...REQUEST, cost: 0 }),
  });
  const { remaining } = (await response.json()) as { remaining: number };
  return CAPACITY - remaining;
}

async function awaitCalls(node: TidegateProcess, calls: number): Promise<void> {
  const enough = (await countCharged(node)) + calls;
  await eventually(async () => assert.ok((await countCharged(node)) >= enough), PATIENT_MS, 100);
}

/** Checks that exactly the answered calls were charged, and returns the errors of the others. */
async function findLost(context: TestContext, node: TidegateProcess, outcomes: string[]) {
  const lost = outcomes.filter((outcome) => outcome !== "ok");
  const charged = await countCharged(node);
  await context.annotate(`${lost.length} of ${outcomes.length} calls lost, ${charged} charged`);

  assert.equal(charged, outcomes.length - lost.length);
  return lost;
}

async function closeByAge(context: TestContext, load: Load): Promise<string[]> {
  const configuration = await configureWithRedis(context);
  const node = await startTidegate(configuration, undefined, SOURCE_COMMAND, AGE_AT_ONCE);
  context.onTestFinished(node.stop);
  const countCloses = () => node.log().match(/closed for its age/g)?.length ?? 0;

  const stop = await load(context, [node.grpcPort]);
  await eventually(() => assert.ok(countCloses() >= CLOSES), PATIENT_MS);
  await awaitCalls(node, 100);
  return findLost(context, node, await stop());
}

async function restartInTurn(context: TestContext, load: Load): Promise<string[]> {
  const configuration = await configureWithRedis(context);
  const nodes = [await startTidegate(configuration), await startTidegate(configuration)];
  context.onTestFinished(async () => {
    await Promise.all(nodes.map((node) => node.stop()));
  });

  const ports = nodes.map(({ grpcPort }) => grpcPort);
  const stop = await load(context, ports);
  for (const [index, node] of nodes.entries()) {
    await awaitCalls(node, 1_000);
    nodes[index] = await replaceTidegate(node, configuration);
  }
  await awaitCalls(nodes[0]!, 1_000);
  return findLost(context, nodes[0]!, await stop());
}

const LOADS = { Envoy: envoy(), "grpc-go": grpcGo, "grpc-js": grpcJs, grpcio };

describe("connections that close under load", { tags: "release" }, () => {
  for (const [name, load] of Object.entries(LOADS)) {
    test(`${name} loses no call at the maximum age`, async (context) => {
      assert.deepEqual(await closeByAge(context, load), []);
    });

    test(`${name} loses no call in a rolling restart`, async (context) => {
      assert.deepEqual(await restartInTurn(context, load), []);
    });
  }

  // docs/gateways.md relies on this.
  test("Envoy needs no retries if it replaces its connections itself", async (context) => {
    const node = await startTidegate(await configureWithRedis(context));
    context.onTestFinished(node.stop);

    const load = envoy({ without: "retry_policy", maxConnectionDuration: "0.25s" });
    const stop = await load(context, [node.grpcPort]);
    await awaitCalls(node, 10_000);
    assert.deepEqual(await findLost(context, node, await stop()), []);
  });

  // These show why the page has each setting. The loss depends on chance, so they only note it.
  for (const [without, scenario] of [
    ["max_retries", closeByAge],
    ["max_retries", restartInTurn],
    ["retry_policy", closeByAge],
    ["retry_policy", restartInTurn],
    ["health_checks", restartInTurn],
  ] as const) {
    test(`Envoy without ${without}: no lost call is charged in ${scenario.name}`, async (context) => {
      await scenario(context, envoy({ without }));
    });
  }
});
