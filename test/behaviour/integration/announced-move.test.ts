// Before its maintenance, Redis Cloud announces that a database moves to another address. An application's client then
// holds its commands back, connects to the new address, and swaps its socket, all while it reports that it is ready.
//
// An ordinary Redis sends no such notice, so a proxy in front of it does. Both addresses lead to the same server.

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import * as ioredis from "ioredis";
import * as nodeRedis from "redis";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { unhurried } from "tidegate-test-support/timeouts";
import { describe, type TestContext, test } from "vitest";
import { NETWORK_CAUSES, startNetwork } from "../store-faults/network.ts";
import { Scene } from "../store-faults/scene.ts";
import { ioredisClients, nodeRedisClients, type OpenClient } from "./own-client-contract.ts";

const GRACE_SECONDS = 600;

/** Starts a server that accepts connections, but forwards them only from `beginForwarding` on. */
async function startAddress(t: TestContext, target: number) {
  const sockets: Socket[] = [];
  let isForwarding = false;

  function forward(socket: Socket): void {
    const upstream = connect(target, "127.0.0.1").on("error", () => socket.destroy());
    socket.on("close", () => upstream.destroy());
    socket.pipe(upstream).pipe(socket);
  }

  const server = createServer((socket) => {
    sockets.push(socket.on("error", () => {}));
    if (isForwarding) forward(socket);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });

  return {
    port: (server.address() as AddressInfo).port,
    sockets,
    beginForwarding() {
      isForwarding = true;
      for (const socket of sockets) forward(socket);
    },
  };
}

/** Returns a scene whose client has begun to move. The new address does not answer until `endMove`. */
async function beginMove(t: TestContext, open: OpenClient) {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const network = await startNetwork(t, redis.port);
  const oldAddress = await startAddress(t, redis.port);
  const newAddress = await startAddress(t, network.proxy.port);

  oldAddress.beginForwarding();
  const { client, close } = await open(oldAddress.port);
  const store = redisStore({ client });
  const scene = new Scene(() => store);
  t.onTestFinished(() => scene.close().finally(close));
  const node = scene.open();
  await node.ready();

  const oldSocket = oldAddress.sockets[0]!;
  oldSocket.write(`>4\r\n+MOVING\r\n:1\r\n:${GRACE_SECONDS}\r\n+127.0.0.1:${newAddress.port}\r\n`);
  await eventually(() => assert.equal(newAddress.sockets.length, 1));

  async function endMove(): Promise<void> {
    newAddress.beginForwarding();
    await eventually(() => assert.ok(oldSocket.destroyed));
    await node.ready();
  }
  return { scene, node, network, endMove };
}

const CLIENTS = {
  ioredis: ioredisClients(ioredis).server,
  "node-redis": nodeRedisClients(nodeRedis).server,
};

describe("an announced move", { skip: withoutRedis }, () => {
  for (const [name, open] of Object.entries(CLIENTS)) {
    test(`${name}: a check that times out during it is not charged afterwards`, async (t) => {
      const { scene, node, endMove } = await beginMove(t, open);
      const hurried = scene.open({ timeout: "50ms" });

      assert.equal(await hurried.take("during"), "fail-open");
      // The move outlasts the check.
      await hurried.take("later");
      await endMove();

      assert.equal(await node.used("during"), 0);
    });
  }

  // node-redis never sends a command again.
  test("ioredis: a check whose reply is lost after it is charged once", async (t) => {
    const { node, network, endMove } = await beginMove(t, CLIENTS.ioredis);
    await endMove();

    NETWORK_CAUSES.lostAnswer(network);
    assert.equal(await unhurried(() => node.take("unanswered")), "fail-open");

    assert.equal(await node.used("unanswered"), 1);
  });
});
