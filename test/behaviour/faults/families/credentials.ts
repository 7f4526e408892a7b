// Wrong passwords, and passwords that change at run time.

import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import type { Fault, Scene } from "../fault.ts";

const PASSWORD = "the-password-of-the-nodes";

type Action = (server: RedisServer) => Promise<unknown>;

/** A server that requires PASSWORD. */
async function openWithPassword(begin: Action, end: Action): Promise<Scene> {
  const server = await startRedis();
  const proxy = await startFaultProxy({ target: server.port });
  await server.client.config("SET", "requirepass", PASSWORD);
  return {
    connection: { kind: "url", url: `redis://:${PASSWORD}@127.0.0.1:${proxy.port}` },
    async begin() {
      await begin(server);
    },
    async end() {
      await end(server);
    },
    async stop() {
      await proxy.stop();
      await server.stop();
    },
  };
}

/** Sets another password. Existing connections stay. */
function setPassword(password: string): Action {
  return (server) => server.client.config("SET", "requirepass", password);
}

/** Sets another password, and ends all connections but the test's own. */
async function rotatePassword(server: RedisServer): Promise<void> {
  await setPassword("another")(server);
  await server.client.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes");
}

export const CREDENTIAL_FAULTS: readonly Fault[] = [
  {
    name: "wrong-password",
    title: "Wrong password at the start, then the right one",
    leaves: "down",
    fromTheStart: true,
    open: () => openWithPassword(setPassword("another"), setPassword(PASSWORD)),
  },
  {
    name: "rotated-password",
    title: "Password changed at run time, connections ended, then changed back",
    leaves: "down",
    open: () => openWithPassword(rotatePassword, setPassword(PASSWORD)),
  },
];
