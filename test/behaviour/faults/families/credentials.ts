// Faults of the password. The nodes always send PASSWORD, and Redis requires another one while the fault lasts.
//
// A fault opens a scene: servers, with a begin() that causes the fault and an end() that repairs it. `leaves` says how
// many decisions the store still makes meanwhile: "all", "some", or none ("down").

import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import type { Fault, Scene } from "../fault.ts";

const PASSWORD = "the-password-of-the-nodes";
const OTHER_PASSWORD = "another";

type Action = (server: RedisServer) => Promise<unknown>;

/** A server that requires PASSWORD, until `cause` changes that. The repair sets it again. */
async function openWithPassword(cause: Action): Promise<Scene> {
  const server = await startRedis();
  const proxy = await startFaultProxy({ target: server.port });
  await requirePassword(server, PASSWORD);
  return {
    connection: { kind: "url", url: `redis://:${PASSWORD}@127.0.0.1:${proxy.port}` },
    async begin() {
      await cause(server);
    },
    async end() {
      await requirePassword(server, PASSWORD);
    },
    async stop() {
      await proxy.stop();
      await server.stop();
    },
  };
}

/** Existing connections stay logged in. */
function requirePassword({ client }: RedisServer, password: string): Promise<unknown> {
  return client.config("SET", "requirepass", password);
}

/** Sets another password, and ends all connections but the test's own. */
async function rotatePassword(server: RedisServer): Promise<void> {
  await requirePassword(server, OTHER_PASSWORD);
  await server.client.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes");
}

export const CREDENTIAL_FAULTS: readonly Fault[] = [
  {
    name: "wrong-password",
    title: "Wrong password at the start, then the right one",
    leaves: "down",
    fromTheStart: true,
    open: () => openWithPassword((server) => requirePassword(server, OTHER_PASSWORD)),
  },
  {
    name: "rotated-password",
    title: "Password changed at run time, connections ended, then changed back",
    leaves: "down",
    open: () => openWithPassword(rotatePassword),
  },
];
