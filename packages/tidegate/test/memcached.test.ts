// The options of memcachedStore(), its expiries, and its reading of replies. The release tests run it on a real
// Memcached.

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { memcachedStore } from "tidegate/memcached";
import { onTestFinished, test, vi } from "vitest";
import { MemcachedConnection } from "../src/stores/key-value/adapters/memcached-connection.ts";
import { MemcachedDatabase } from "../src/stores/key-value/adapters/memcached-database.ts";

/** Starts a server that answers the first command with `replies`, one byte at a time. Returns its address. */
async function listen(replies: string) {
  const server = createServer({ noDelay: true }, async (socket) => {
    socket.on("error", () => {});
    await once(socket, "data");
    for (const character of replies) {
      socket.write(character);
      await new Promise(setImmediate);
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
}

async function connectTo(replies: string): Promise<MemcachedConnection> {
  const connection = new MemcachedConnection(await listen(replies));
  onTestFinished(() => connection.close(undefined));
  return connection;
}

test("it rejects a client, a password and a list of servers", () => {
  assert.throws(() => memcachedStore({ client: {} } as never), { field: "client" });
  for (const url of [undefined, "host:11211", "memcached://ann:sesame@host", "memcached://a,b"]) {
    assert.throws(() => memcachedStore({ url }), { field: "url", message: /^(?!.*sesame)/ });
  }
});

test.for([
  { days: 30, flag: "T2592000" },
  { days: 31, flag: "T0" },
])(
  "a ttl above 30 days, which Memcached takes for a date, is sent as none: %j",
  async ({ days, flag }) => {
    const database = new MemcachedDatabase(await listen("HD c1\r\n"));
    onTestFinished(() => database.close());
    const send = vi.spyOn(MemcachedConnection.prototype, "send");

    await database.compareAndSet("k", {
      expected: undefined,
      value: "v",
      ttlSeconds: days * 86_400,
    });

    assert.equal(send.mock.lastCall?.[0], `ms k 1 c ${flag} ME\r\nv`);
  },
);

test("replies that arrive in pieces go to their commands in order", async () => {
  const connection = await connectTo("VA 4 c7\r\na\r\nb\r\nEN\r\nHD c18446744073709551615\r\n");

  const replies = await Promise.all([1, 2, 3].map(() => connection.send("mg k", undefined)));

  assert.deepEqual(replies, [
    { code: "VA", cas: "7", value: "a\r\nb" },
    { code: "EN", cas: "", value: "" },
    { code: "HD", cas: "18446744073709551615", value: "" },
  ]);
});

test("an error fails all commands in flight, and closes the connection", async () => {
  const connection = await connectTo("ERROR\r\nHD c1\r\n");

  await Promise.all(
    [1, 2].map(() => assert.rejects(connection.send("mg k", undefined), /meta commands/)),
  );
  assert.equal(connection.isClosed, true);
});
