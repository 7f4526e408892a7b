// The admin commands while a real Redis is down. Operators' changes are stored in Redis, so none can be made then. A
// command must name the cause plainly, and print the lines that have the same effect in the configuration file.
//
// The tests of "an outage" share one node and run in order: the second leaves a block in its file, and the last brings
// Redis back.

import assert from "node:assert/strict";
import { ADMIN_TOKEN } from "tidegate-test-support/admin-token";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, describe, test } from "vitest";
import { parse } from "yaml";
import { createConfiguration } from "../../../src/configuration.ts";
import { startWithFrontends } from "../../../src/service.ts";
import { bucket, startNode } from "../../frontends/admin/support.ts";
import { createLogLines, PATIENT_POLICIES, TEST_CONFIGURATION } from "../../service-support.ts";
import { runHere } from "../support.ts";

beforeAll(extendTimeouts);

/** Wordings that are meant for developers, or that do not name the cause. */
const JARGON = /gave no answer|fail-(open|closed)|next probe|by login/;

/** Starts a node with an override for the key "raised", stops its Redis, and waits until the commands report that. */
async function startOutage(context: Scope) {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const { api, login } = PATIENT_POLICIES;
  const policies = { api: api!, login: { ...login!, onStoreFailure: "deny" as const } };
  const node = await startNode(context, { policies, store: redis.url });
  const url = `http://127.0.0.1:${node.service.addresses.admin.port}`;
  const outputOf = async (line: string) => {
    const { stdout, stderr } = await runHere([...line.split(" "), "--url", url]);
    return stdout + stderr;
  };

  await eventually(() => node.override({ key: "raised", limits: bucket(500) }));
  await redis.stop();
  await eventually(async () => {
    await node.check("ann", 1, "login");
    assert.match(
      await outputOf("nodes"),
      /^Redis is down.*\nCause: no connection \(connect ECONNREFUSED/,
    );
    assert.doesNotMatch(await outputOf("nodes"), /problem:/);
    assert.match(await outputOf("top"), /"ann" \(store outage\).*Redis did not answer/s);
  });

  return { redis, node, policies, url, outputOf };
}

describe("an outage", { skip: withoutRedis }, () => {
  const scope = suiteScope();
  let outage: Awaited<ReturnType<typeof startOutage>>;
  beforeAll(async () => {
    outage = await startOutage(scope);
  });

  test("each command states the cause once at most, and in plain words", async () => {
    const { node, outputOf } = outage;
    for (const line of [
      "nodes",
      "top",
      "ready",
      "explain ann",
      "explain login ann",
      "reset api a --reason x",
    ]) {
      const text = await outputOf(line);
      assert.ok((text.match(/no connection/g) ?? []).length <= 1, text);
      assert.doesNotMatch(text, JARGON);
    }
    assert.doesNotMatch(JSON.stringify(node.log.lines), /gave no answer|next probe/);
  });

  test("the lines of a rejected block work in the file, also after a raised limit", async () => {
    const { redis, node, policies, url } = outage;
    for (const key of ['abuser: "#1"', "raised"]) {
      const args = ["block", "api", key, "--for=1h", "--reason=x", "--url", url];
      const { stderr } = await runHere(args);
      assert.match(stderr, /Nothing was changed: Redis is unavailable\.\n *To block the key now/);

      // Paste the printed lines into the configuration.
      const { overrides } = parse(stderr.slice(stderr.indexOf("policies:"))).policies.api;
      assert.equal((await node.check(key)).allowed, true);

      const { ports } = TEST_CONFIGURATION;
      const edited = { ...policies, api: { ...policies.api, overrides } };
      const configuration = await createConfiguration({
        ports,
        store: redis.url,
        policies: edited,
      });
      await node.service.reload({ configuration });
      assert.equal((await node.check(key)).limitName, "blocked");
    }
  });

  test("a rejected change proposes the same edit in the file", async () => {
    const { outputOf } = outage;
    assert.match(
      await outputOf("override set api other --unlimited --reason x"),
      /unlimited: true/,
    );
    assert.match(
      await outputOf("block api raised --reason x"),
      /Merge it with the key's other entry/,
    );
    assert.match(await outputOf("policy set api --no-shadow --reason x"), /edit policies.api in/);
  });

  test("it does not propose the file if the key's stored override would win over it", async () => {
    assert.doesNotMatch(
      await outage.outputOf("override set api raised --unlimited --reason x"),
      /file/,
    );
  });

  test("afterwards, a new override is saved, but leaves the block of the file", async (context) => {
    const { redis, node } = outage;
    const restarted = await startRedis({ port: redis.port });
    context.onTestFinished(() => restarted.stop());

    await eventually(async () => {
      const { revision } = await node.overrides();
      await node.override({ key: "raised", unlimited: true, revision });
    });
    assert.equal((await node.check("raised")).allowed, false);
  });
});

test("under the example policies, the remedy is a new file", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const configuration = { ...TEST_CONFIGURATION, store: redis.url };
  const ports = {
    logger: createLogLines(),
    servesExamples: true,
    openAdminToken: () => ADMIN_TOKEN,
  };
  const service = await startWithFrontends(configuration, undefined, ports);
  context.onTestFinished(() => service.drain());
  await service.ready();

  await redis.stop();
  const url = `http://127.0.0.1:${service.addresses.admin.port}`;
  await eventually(async () => {
    const { stderr } = await runHere(["block", "api", "ann", "--reason=x", "--url", url]);
    assert.match(stderr, /write your policies to tidegate\.yaml\. They replace the examples/);
  });
});
