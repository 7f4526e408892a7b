// A Redis that responds with errors: full, read-only, busy, or without its scripts.

import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { systemTimer } from "../../../../packages/tidegate/src/runtime/system.ts";
import type { Fault, Scene } from "../fault.ts";

type Action = (server: RedisServer) => Promise<unknown>;

/** A server whose fault is caused and repaired by commands. */
async function openWithCommands(
  begin: Action,
  end: Action,
  args: readonly string[] = [],
): Promise<Scene> {
  const server = await startRedis({ args });
  return {
    connection: { kind: "url", url: server.url },
    async begin() {
      await begin(server);
    },
    async end() {
      await end(server);
    },
    stop: () => server.stop(),
  };
}

/** Repeats an action while the fault lasts. */
async function openRepeating(act: Action, everyMs: number): Promise<Scene> {
  let cancel = () => {};
  const scheduleNext = (server: RedisServer) => {
    cancel = systemTimer.after(everyMs, () => {
      scheduleNext(server);
      act(server).catch(() => {});
    });
  };
  const scene = await openWithCommands(
    async (server) => scheduleNext(server),
    async () => cancel(),
  );
  return {
    ...scene,
    stop() {
      cancel();
      return scene.stop();
    },
  };
}

/** An endless script. It has written nothing, so it can be killed. */
const ENDLESS = "while true do end";

/** Another application's script blocks the server until it is killed. */
function openBusy(): Promise<Scene> {
  let running: Promise<unknown> | undefined;
  return openWithCommands(
    async (server) => {
      const other = server.client.duplicate();
      other.on("error", () => {});
      running = other.call("EVAL", ENDLESS, "0").then(
        () => other.disconnect(),
        () => other.disconnect(),
      );
      await eventually(async () => {
        const answer = await server.client.ping().catch((error: Error) => error.message);
        if (!answer.startsWith("BUSY")) throw new Error(`it answers ${answer}`);
      });
    },
    async (server) => {
      await server.client.call("SCRIPT", "KILL");
      await running;
    },
    ["--lua-time-limit", "50"],
  );
}

/** A failover turns the master into a replica, and its address still leads to it. */
async function openDemoted(): Promise<Scene> {
  const first = await startRedis();
  const second = await startRedis({ args: ["--replicaof", "127.0.0.1", String(first.port)] });
  const proxy = await startFaultProxy({ target: first.port });
  return {
    connection: { kind: "url", url: `redis://127.0.0.1:${proxy.port}` },
    async begin() {
      // FAILOVER waits for the replica to catch up, so that nothing is lost.
      await first.client.call("FAILOVER");
      let role = "";
      while (role !== "slave") {
        const reply = (await first.client.call("ROLE")) as string[];
        role = reply[0]!;
      }
    },
    async end() {
      proxy.leadTo(second.port);
    },
    async stop() {
      await proxy.stop();
      await Promise.all([first.stop(), second.stop()]);
    },
  };
}

export const REPLY_FAULTS: readonly Fault[] = [
  {
    name: "full",
    title: "Redis full (maxmemory, noeviction)",
    leaves: "some",
    open: () =>
      openWithCommands(
        ({ client }) => client.config("SET", "maxmemory", "1"),
        ({ client }) => client.config("SET", "maxmemory", "0"),
      ),
  },
  {
    name: "read-only",
    title: "Failover, the address still leads to the replica",
    leaves: "down",
    open: openDemoted,
  },
  {
    name: "scripts-flushed",
    title: "SCRIPT FLUSH, every 50 ms",
    leaves: "all",
    open: () => openRepeating(({ client }) => client.script("FLUSH"), 50),
  },
  {
    name: "busy",
    title: "A script that does not end (BUSY), killed in the end",
    leaves: "down",
    open: openBusy,
  },
];
