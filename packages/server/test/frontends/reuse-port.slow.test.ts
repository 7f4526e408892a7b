// With `reusePort`, several processes listen on the same data ports, and the kernel picks one for each connection. So
// all counts must be in Redis, and each process needs its own admin port and folder. The tests share two real processes
// and a Redis. The test that replaces a process must stay the last.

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
import { runHere, start } from "../cli/support.ts";
import { createHttpClient } from "../service-support.ts";
import { adminOf, bucket } from "./admin/support.ts";
import { encode as encodeMessage } from "./grpc/proto-oracle.ts";
import { encode as encodeCommands } from "./resp/support.ts";

const CAPACITY = 1_000;
const api = { limits: bucket(CAPACITY), timeout: "1s" };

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
    const request = encodeMessage("CheckLimitRequest", { policy: "api", key });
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
    socket.write(encodeCommands(`TIDEGATE.CHECK api ${key}`));
    await once(socket, "data").finally(() => socket.destroy());
  },
};

function startProcess(
  context: Scope,
  { directory, adminPort }: { directory: string; adminPort: number },
) {
  const environment = { TIDEGATE_REUSE_PORT: "true", TIDEGATE_ADMIN_PORT: String(adminPort) };
  const running = start(["serve"], { directory, environment });
  context.onTestFinished(() => {
    running.child.kill("SIGKILL");
  });

  const ready = async () => (await runHere(["ready"], environment, directory)).code === 0;
  /** Returns the number of requests in the metrics of this process. */
  const decided = async () => {
    const { text } = await createHttpClient(adminPort)("GET", "/metrics");
    const counts = text.match(/(?<=^rate_limiter_request_total\{.*\} )\d+/gm) ?? [];
    return counts.reduce((sum, count) => sum + Number(count), 0);
  };
  return { ...running, ...adminOf(adminPort), port: adminPort, ready, decided };
}

/** Starts two services from one file. `writePolicies` adds policies to it, and `serve` starts another service. */
async function startTwo(context: Scope) {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const directory = temporaryFolder("reuse-port");
  const ports = { http: await freePort(), grpc: await freePort(), resp: await freePort() };

  const writePolicies = (more: object) => {
    const settings = {
      store: redis.url,
      ports: { http: ports.http, grpc: ports.grpc },
      resp: { port: ports.resp },
      data: { directory: "data" },
    };
    writeFileSync(
      join(directory, "tidegate.yaml"),
      JSON.stringify({ ...settings, policies: { api, ...more } }),
    );
  };
  writePolicies({});

  const serve = (adminPort: number) => startProcess(context, { directory, adminPort });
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
