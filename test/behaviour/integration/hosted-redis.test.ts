// Redis as providers sell it: behind a TLS proxy that routes by server name, with passwords ("tokens") that expire, and
// with commands or databases missing. No provider is run: a real Redis is set up as their users describe. The host name
// of the test certificate is resolved to the loopback by a spy on dns.lookup().

import assert from "node:assert/strict";
import dns from "node:dns";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect } from "node:net";
import { join } from "node:path";
import { createServer } from "node:tls";
import { createClient } from "redis";
import { createLimiter, tokenBucket } from "tidegate";
import { systemTimer } from "tidegate/internal";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import {
  clusterArgs,
  type RedisServer,
  startRedis,
  startRedisCluster,
  withoutRedis,
} from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { beforeAll, describe, type TestContext, test, vi } from "vitest";

const HOST_NAME = "node.tidegate.test";
const pem = (name: string) =>
  readFileSync(`${import.meta.dirname}/../../fixtures/tls/nodes/${name}.pem`, "utf8");
const tls = { ca: pem("ca") };

async function startServer(t: TestContext, options?: Parameters<typeof startRedis>[0]) {
  const server = await startRedis(options);
  t.onTestFinished(server.stop);
  return server;
}

/** Opens a limiter. Its functions wait until Redis decides a check, or until one fails open with this warning. */
function open(t: TestContext, options: RedisStoreOptions) {
  const warnings: string[] = [];
  const limiter = createLimiter({
    store: redisStore(options),
    policies: { api: { limits: [tokenBucket({ capacity: 100, refill: "100/s" })], timeout: "1s" } },
    telemetry: { onWarning: ({ message }) => void warnings.push(message) },
  });
  t.onTestFinished(() => limiter.close());
  const source = async (key = "ann") => (await limiter.check({ policy: "api", key })).source;
  return {
    warnings,
    expectCounted: (key?: string) =>
      eventually(async () => assert.equal(await source(key), "store")),
    expectFailure: (reason: RegExp) =>
      eventually(async () => {
        assert.equal(await source(), "fallback");
        assert.match(warnings.join(), reason);
      }),
  };
}

/** A proxy that terminates TLS and routes by server name. Other names get an HTTP error, as from Traefik. */
async function routeByName(t: TestContext, port: number): Promise<number> {
  const proxy = createServer({ cert: pem("certificate"), key: pem("key") }, (socket) => {
    socket.on("error", () => {});
    if (socket.servername !== HOST_NAME)
      socket.once("data", () => socket.end("HTTP/1.1 400 Bad Request\r\n\r\n"));
    else socket.pipe(connect(port, "127.0.0.1").on("error", () => socket.destroy())).pipe(socket);
  }).listen(0, "127.0.0.1");
  t.onTestFinished(() => {
    proxy.close();
  });
  await once(proxy, "listening");
  return (proxy.address() as AddressInfo).port;
}

/** Starts a primary, and returns its URL for the user "app". All connections pass a proxy that routes by name. */
async function startHosted(t: TestContext, kind: string) {
  const server = await startServer(t, { args: kind === "+cluster" ? await clusterArgs() : [] });
  const port = await routeByName(t, server.port);
  const base = `rediss${kind}://app@${HOST_NAME}`;
  if (kind === "+cluster") {
    // A Cluster of one node, which has all slots and announces the proxy's address.
    await server.client.config("SET", "cluster-announce-port", port);
    await server.client.config("SET", "cluster-announce-ip", "127.0.0.1");
    await server.client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16_383);
  }

  if (kind !== "+sentinel") return { server, url: `${base}:${port}` };

  const file = join(temporaryFolder("sentinel"), "sentinel.conf");
  writeFileSync(file, `sentinel monitor main 127.0.0.1 ${port} 2\n`);
  const sentinel = await startServer(t, { first: [file, "--sentinel"] });
  return { server, url: `${base}:${await routeByName(t, sentinel.port)}/main` };
}

/** Makes `token` the only password of the user "app", and ends that user's connections. */
async function rotateToken({ client }: RedisServer, token: string): Promise<void> {
  await client.call("ACL", "SETUSER", "app", "on", "resetpass", `>${token}`, "~*", "+@all");
  await client.call("CLIENT", "KILL", "USER", "app");
}

/** A password that takes 3 s to read. */
const readSlowly = () =>
  new Promise<string>((resolve) => systemTimer.after(3_000, () => resolve("slow")));

describe("hosted Redis: names and tokens", { skip: withoutRedis, concurrent: true }, () => {
  beforeAll(() => {
    const { lookup } = dns;
    const spy = vi
      .spyOn(dns, "lookup")
      .mockImplementation((host, ...rest) =>
        lookup(host === HOST_NAME ? "127.0.0.1" : host, ...rest),
      );
    return () => spy.mockRestore();
  });

  for (const kind of ["", "+cluster", "+sentinel"]) {
    test(`rediss${kind}:// sends its host's name, and logs in with each new token`, async (t) => {
      const { server, url } = await startHosted(t, kind);
      let token: string | Error = "first";
      await rotateToken(server, token);
      const password = async () => (typeof token === "string" ? token : Promise.reject(token));
      const { expectCounted, expectFailure } = open(t, { url, tls, password });
      await expectCounted();

      token = "second";
      await rotateToken(server, token);
      await expectCounted();

      // While no new token can be read, a limiter uses its last one. A new limiter has none.
      token = new Error("the vault is sealed");
      await rotateToken(server, "second");
      await expectCounted();
      await open(t, { url, tls, password }).expectFailure(
        /password could not be read: the vault is sealed/,
      );

      await rotateToken(server, "third");
      await expectFailure(/./);
      token = "third";
      await expectCounted();
    });

    test(`rediss${kind}:// connects although each read of the password takes 3 s`, {
      tags: "long",
    }, async (t) => {
      const { server, url } = await startHosted(t, kind);
      await rotateToken(server, "slow");
      await open(t, { url, tls, password: readSlowly }).expectCounted();
    });
  }

  test("all shards of a Cluster connect although each read of the password takes 3 s", {
    tags: "long",
  }, async (t) => {
    const { url, nodes, stop } = await startRedisCluster();
    t.onTestFinished(stop);
    for (const node of nodes) await rotateToken(node, "slow");
    const { expectCounted } = open(t, { url: url.replace("//", "//app@"), password: readSlowly });
    // Enough keys to reach every shard.
    await Promise.all([..."abcdefghijkl"].map((key) => expectCounted(key)));
  });

  test("a name that leads to another server is a fault of TLS", async (t) => {
    const port = await routeByName(t, 1);
    await open(t, { url: `rediss://127.0.0.1:${port}`, tls }).expectFailure(/TLS failed/);
  });

  test("the service reads its password file anew, for both of its connections", {
    tags: "long",
  }, async (t) => {
    const server = await startServer(t);
    const file = join(temporaryFolder("password"), "token");
    writeFileSync(file, "first\n");
    await rotateToken(server, "first");
    const service = await startTidegate(`
      store: redis://app@127.0.0.1:${server.port}
      redis: { passwordFile: ${JSON.stringify(file)} }
      policies: { api: { limits: [{ algorithm: fixed-window, limit: 9, window: 1s }] } }`);
    t.onTestFinished(service.stop);

    writeFileSync(file, "second\n");
    await rotateToken(server, "second");

    await eventually(async () => {
      // Count the connections of "app" whose last command was a script call.
      const clients = String(await server.client.call("CLIENT", "LIST"));
      assert.equal(clients.match(/cmd=eval\w* user=app/g)?.length, 2);
    });
  });
});

describe("hosted Redis: settings and clients", { skip: withoutRedis }, () => {
  test("a database that the server lacks is a failed connection", async (t) => {
    const { url, client } = await startServer(t, { args: ["--databases", "1"] });
    await open(t, { url: `${url}/1` }).expectFailure(/no such database/);
    assert.equal(await client.dbsize(), 0);
  });

  for (const args of ["--rename-command TIME other", "--user default on nopass ~* +@all -time"]) {
    test(`a server that forbids TIME is named as the cause: ${args}`, async (t) => {
      const { url } = await startServer(t, { args: args.split(" ") });
      await open(t, { url }).expectFailure(/forbids TIME/);
    });
  }

  test("a client that hides the queues of ioredis works, with a warning", async (t) => {
    const { client } = await startServer(t);
    const plain = open(t, { client });
    const wrapped = open(t, {
      client: { call: client.call.bind(client), evalsha: client.evalsha.bind(client) },
    });

    await Promise.all([plain.expectCounted(), wrapped.expectCounted()]);

    const isWarned = ({ warnings }: typeof plain) => warnings.join().includes("charged twice");
    assert.equal(isWarned(plain), false);
    assert.equal(isWarned(wrapped), true);
  });

  test("wrong options are rejected without their passwords", () => {
    const password = () => "secret";
    const cases = [
      {
        options: { client: createClient().legacy() },
        message: /pass the client on which you have called legacy/,
      },
      {
        options: { client: createClient(), password },
        message: /^password must be left out with a client/,
      },
      {
        options: { url: "redis://:secret@host", password },
        message: /^password must be left out if the url has a password$/,
      },
      {
        options: { url: "redis://host", password: "secret" },
        message: /^password must be a function(?!.*secret)/,
      },
    ];

    for (const { options, message } of cases) {
      assert.throws(() => redisStore(options as never), { message });
    }
  });
});
