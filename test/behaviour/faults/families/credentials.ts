// Wrong passwords, and passwords that change at run time.

import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import type { Fault, Scene } from "../fault.ts";

const PASSWORD = "the-password-of-the-nodes";

async function locked(
  begin: (server: RedisServer) => Promise<unknown>,
  end: (server: RedisServer) => Promise<unknown>,
): Promise<Scene> {
  const server = await startRedis();
  const proxy = await startFaultProxy({ target: server.port });
  await server.client.config("SET", "requirepass", PASSWORD);
  return {
    connection: { kind: "url", url: `redis://:${PASSWORD}@127.0.0.1:${proxy.port}` },
    begin: async () => void (await begin(server)),
    end: async () => void (await end(server)),
    async stop() {
      await proxy.stop();
      await server.stop();
    },
  };
}

/** Sets another password. Existing connections stay. */
const setPassword = (password: string) => (server: RedisServer) => {
  return server.client.config("SET", "requirepass", password);
};

export const CREDENTIAL_FAULTS: readonly Fault[] = [
  {
    name: "wrong-password",
    title: "Wrong password at the start, then the right one",
    leaves: "down",
    fromTheStart: true,
    open: () => locked(setPassword("another"), setPassword(PASSWORD)),
  },
  {
    name: "rotated-password",
    title: "Password changed at run time, connections ended, then changed back",
    leaves: "down",
    open: () =>
      locked(async (server) => {
        await setPassword("another")(server);
        // All connections but this one.
        await server.client.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes");
      }, setPassword(PASSWORD)),
  },
];
