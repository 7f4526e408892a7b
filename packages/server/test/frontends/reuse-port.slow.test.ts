// With `reusePort`, several processes listen on the same data ports, and the kernel picks one for each connection. So
// all counts must be in Redis, and each process needs its own admin port and folder. The first tests cover the settings
// that conflict with that. The others share two real processes and a Redis.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { Client, credentials } from "@grpc/grpc-js";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { beforeAll, describe, test } from "vitest";
import { createConfiguration } from "../../src/configuration.ts";
import { runHere, start } from "../cli/support.ts";
import { createHttpClient } from "../service-support.ts";
import { adminOf, bucket } from "./admin/support.ts";

const CAPACITY = 1_000;
const api = { limits: bucket(CAPACITY), timeout: "1s" };

const withOwnPolicy = (coordination: string) => ({
  policies: { api, own: { limits: bucket(1), coordination } },
});

for (const { settings, message } of [
  {
    settings: { store: "memory" },
    message: /reusePort cannot be true, because the policy api has coordination local/,
  },
  { settings: withOwnPolicy("local"), message: /policy own has/ },
  { settings: withOwnPolicy("gossip"), message: /coordination gossip, which/ },
  { settings: { ports: { admin: 0 } }, message: /ports.admin must be a fixed port/ },
  {
    settings: { log: { denials: { file: "a.jsonl" } } },
    message: /log.denials.file does not work with reusePort/,
  },
  { settings: { socket: "/tmp/a.sock" }, message: /socket does not work with reusePort/ },
  {
    settings: { envoy: { xds: { url: "http://a:1", nodeId: "a" } } },
    message: /envoy.xds does not work with reusePort/,
  },
] as const) {
  test(`reusePort is rejected: ${message.source}`, () => {
    const all = { reusePort: true, store: "redis://a:1", policies: { api }, ...settings };
    return assert.rejects(createConfiguration(all), message);
  });
}

test("reusePort allows a log of denials on standard output", async () => {
  const log = { denials: { file: "stdout" } };
  await createConfiguration({ reusePort: true, store: "redis://a:1", policies: { api }, log });
});

/** Sends one check through each frontend, on a new connection, so that either process may get it. */
const CHECKS = {
  http: async (port: number, key: string) => {
    const { json } = await createHttpClient(port)("POST", "/v1/check", { policy: "api", key });
    return json;
  },
  grpc: async (port: number, key: string) => {
    const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), {
      // Otherwise grpc-js could reuse the connection of another client.
      "grpc.use_local_subchannel_pool": 1,
    });
    // A CheckLimitRequest with the policy and the key.
    const request = Buffer.from(`\x0a\x03api\x12${String.fromCharCode(key.length)}${key}`);
    const passThrough = (bytes: Buffer) => bytes;
    await new Promise((resolve, reject) =>
      client.makeUnaryRequest(
        "/tidegate.v1.RateLimiter/CheckLimit",
        passThrough,
        passThrough,
        request,
        (error) => (error ? reject(error) : resolve(undefined)),
      ),
    ).finally(() => client.close());
  },
  resp: async (port: number, key: string) => {
    const socket = connect(port, "127.0.0.1");
    socket.write(`*3\r\n$14\r\nTIDEGATE.CHECK\r\n$3\r\napi\r\n$${key.length}\r\n${key}\r\n`);
    await once(socket, "data").finally(() => socket.destroy());
  },
};

/** Starts two services from one file. `writePolicies` adds policies to it, and `serve` starts another service. */
async function startTwo(context: Scope) {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const directory = temporaryFolder("admin");
  const ports = { http: await freePort(), grpc: await freePort(), resp: await freePort() };

  const writePolicies = (more: object) => {
    const { resp: port, ...otherPorts } = ports;
    const settings = {
      store: redis.url,
      ports: otherPorts,
      resp: { port },
      data: { directory: "data" },
    };
    writeFileSync(
      join(directory, "tidegate.yaml"),
      JSON.stringify({ ...settings, policies: { api, ...more } }),
    );
  };
  writePolicies({});

  /** Starts a process with this admin port. `decided` returns the number of requests in its metrics. */
  const serve = (port: number) => {
    const environment = { TIDEGATE_REUSE_PORT: "true", TIDEGATE_ADMIN_PORT: String(port) };
    const running = start(["serve"], { directory, environment });
    context.onTestFinished(() => {
      running.child.kill("SIGKILL");
    });
    const ready = async () => (await runHere(["ready"], environment, directory)).code === 0;
    const decided = async () => {
      const { text } = await createHttpClient(port)("GET", "/metrics");
      const counts = text.match(/(?<=^rate_limiter_request_total\{.*\} )\d+/gm) ?? [];
      return counts.reduce((sum, count) => sum + Number(count), 0);
    };
    return { ...running, ...adminOf(port), port, ready, decided };
  };

  const nodes = [serve(await freePort()), serve(await freePort())] as const;
  for (const node of nodes) {
    await eventually(async () => assert.ok(await node.ready(), node.stderr()));
  }
  return { directory, ports, writePolicies, serve, nodes };
}

const skip = withoutRedis || process.platform !== "linux";

describe("two services share their data ports", { skip }, () => {
  const scope = suiteScope();
  let services: Awaited<ReturnType<typeof startTwo>>;
  beforeAll(async () => {
    services = await startTwo(scope);
  });

  for (const frontend of ["http", "grpc", "resp"] as const) {
    test(`both get calls through ${frontend}, and count them together`, async () => {
      const { ports, nodes } = services;
      const [first] = nodes;
      const before = await Promise.all(nodes.map((node) => node.decided()));

      for (let call = 0; call < 30; call += 1) await CHECKS[frontend](ports[frontend], frontend);

      const decidedByNode = await Promise.all(
        nodes.map(async (node, at) => (await node.decided()) - before[at]!),
      );
      assert.ok(Math.min(...decidedByNode) > 0, decidedByNode.join());
      await eventually(async () => {
        const { limits } = await first.explain({ policy: "api", key: frontend });
        // The shared count is higher than either process could have made it alone.
        assert.ok(CAPACITY - limits[0]!.remaining > Math.max(...decidedByNode));
      });
    });
  }

  test("each has its own name, folder and admin port", async () => {
    const { directory, serve, nodes } = services;
    const [first] = nodes;
    const adminPorts = nodes.map(({ port }) => String(port)).sort();
    await eventually(async () =>
      assert.deepEqual(
        // A node's name is HOST:ADMIN_PORT.
        (await first.status()).nodes.map(({ name }) => name.split(":")[1]),
        adminPorts,
      ),
    );
    assert.deepEqual(
      readdirSync(join(directory, "data")).sort(),
      adminPorts.map((port) => `port-${port}`),
    );
    assert.match((await serve(first.port).ended).stderr, /another program already listens there/);
  });

  test("neither a reload nor a change adds a policy that counts in one process", async () => {
    const { writePolicies, nodes } = services;
    const [first] = nodes;
    const localPolicy = { limits: bucket(1), coordination: "local" };

    await assert.rejects(
      first.call("PUT", "/policies/own", { definition: localPolicy }),
      /400 reusePort/,
    );

    writePolicies({ own: localPolicy });
    for (const node of nodes) {
      await eventually(() => assert.match(node.stderr(), /file is not applied.*reusePort cannot/));
      assert.equal((await node.policies()).length, 1);
    }
    writePolicies({});
  });

  test("a starting service gets no request before it has the blocks", async () => {
    const { ports, serve, nodes } = services;
    const [first, second] = nodes;
    await eventually(() => first.override({ key: "bad", blocked: true }));

    second.child.kill("SIGTERM");
    await second.ended;
    assert.equal(await second.ready(), false, "the other service does not answer for it");

    const next = serve(await freePort());
    const hasYetToDecide = async () =>
      (await next.decided().catch(() => 0)) === 0 && next.child.exitCode === null;
    // Whichever process gets a request must deny it, up to the first one that the new process decides.
    do {
      assert.partialDeepStrictEqual(await CHECKS.http(ports.http, "bad"), { allowed: false });
    } while (await hasYetToDecide());
    assert.equal(next.child.exitCode, null, next.stderr());
  });
});
