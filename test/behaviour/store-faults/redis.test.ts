// Runs the faults of faults.ts on Redis, with the store's own connection.
//
// Each test gets a new server that writes its data to a folder, behind a proxy. The proxy keeps the address stable, so
// a test can put another server in its place. This file says how to cause each fault, or why its rule does not apply.

import { cpSync } from "node:fs";
import { redisStore } from "tidegate/redis";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { describe, type TestContext } from "vitest";
import { NETWORK_CAUSES, startNetwork } from "./network.ts";
import type { Restore } from "./outages.ts";
import { REDIS_CAUSES } from "./redis-causes.ts";
import { PASSWORD } from "./scene.ts";
import { faultSuite } from "./suite.ts";

/** Starts a Redis that writes its data to a folder, behind a proxy. */
async function startSite(context: TestContext) {
  async function serve(directory: string) {
    const server = await startRedis({
      args: ["--dir", directory, "--appendonly", "yes", "--appendfsync", "no"],
    });
    context.onTestFinished(() => server.stop());
    return server;
  }

  const directory = temporaryFolder("redis");
  const server = await serve(directory);
  const network = await startNetwork(context, server.port);

  /** Starts another server on these files, and gives it the address. */
  const replace = async (files = temporaryFolder("redis")) =>
    network.proxy.leadTo((await serve(files)).port);
  /** Stops the server, and replaces it by one with these files. Without files, the new one is empty. */
  const restore =
    (files?: string): Restore =>
    async (meanwhile) => {
      await server.stop();
      await meanwhile();
      await replace(files);
    };

  // Until the user has a password, Redis accepts any.
  const url = () => `redis://default:${PASSWORD}@${network.address()}`;
  return {
    ...network,
    server,
    directory,
    replace,
    restore,
    createStore: () => redisStore({ url: url() }),
  };
}

describe("Redis", { skip: withoutRedis }, () => {
  faultSuite(
    "Redis",
    startSite,
    {
      ...NETWORK_CAUSES,
      ...REDIS_CAUSES,

      // Outages: each returns the reason that the warning must give, and its repair.
      async password({ server }) {
        const setPassword = (password: string) =>
          server.client.config("SET", "requirepass", password);
        await setPassword("another");
        return { reason: /WRONGPASS.*Check .* password/, repair: () => setPassword(PASSWORD) };
      },
      async restart({ server, directory, replace }) {
        await server.stop();
        return { reason: /connection/, repair: () => replace(directory) };
      },
      // The old server stays read-only, and the repair moves the address to a new one.
      demoted: async (site) => ({ ...(await REDIS_CAUSES.readOnly(site)), repair: site.replace }),

      // Idle connections
      idleClosed({ server, bypass }) {
        bypass();
        return () => server.client.call("CLIENT", "KILL", "TYPE", "normal");
      },
      idle: "heartbeats continue",

      // Lost data
      emptied: ({ restore }) => restore(),
      snapshot({ directory, restore }) {
        const copy = temporaryFolder("redis");
        cpSync(directory, copy, { recursive: true });
        return restore(copy);
      },
      async volatile({ server }) {
        await server.client.config("SET", "appendonly", "no");
        return /Set appendonly yes/;
      },
    },
    { slowTags: ["long"] },
  );
});
