// A Redis that can be reached, but responds with errors: it is full, read-only, busy, or without its scripts.
//
// A fault opens a scene: servers, with a begin() that causes the fault and an end() that repairs it. `leaves` says how
// many decisions the store still makes meanwhile: "all", "some", or none ("down").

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

/** A limit of one byte makes Redis reject writes. A limit of 0 means none. */
function openFull(): Promise<Scene> {
  return openWithCommands(
    ({ client }) => client.config("SET", "maxmemory", "1"),
    ({ client }) => client.config("SET", "maxmemory", "0"),
  );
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
const ENDLESS_SCRIPT = "while true do end";

/** Another application's script blocks the server until it is killed. */
function openBusy(): Promise<Scene> {
  let running: Promise<unknown> | undefined;
  return openWithCommands(
    async (server) => {
      const otherClient = server.client.duplicate();
      otherClient.on("error", () => {});
      const disconnect = () => otherClient.disconnect();
      running = otherClient.call("EVAL", ENDLESS_SCRIPT, "0").then(disconnect, disconnect);

      await eventually(async () => {
        const answer = await server.client.ping().catch((error: Error) => error.message);
        if (!answer.startsWith("BUSY")) throw new Error(`it answers ${answer}`);
      });
    },
    async (server) => {
      await server.client.call("SCRIPT", "KILL");
      await running;
    },
    // After a script has run for this many milliseconds, Redis answers other clients with BUSY.
    ["--lua-time-limit", "50"],
  );
}

/** A failover turns the master into a replica, and its address, which is a proxy, leads to it until the repair. */
async function openDemoted(): Promise<Scene> {
  const master = await startRedis();
  const replica = await startRedis({ args: ["--replicaof", "127.0.0.1", String(master.port)] });
  const proxy = await startFaultProxy({ target: master.port });
  return {
    connection: { kind: "url", url: `redis://127.0.0.1:${proxy.port}` },
    async begin() {
      // FAILOVER waits for the replica to catch up, so that nothing is lost.
      await master.client.call("FAILOVER");
      let role = "";
      while (role !== "slave") {
        const reply = (await master.client.call("ROLE")) as string[];
        role = reply[0]!;
      }
    },
    async end() {
      proxy.leadTo(replica.port);
    },
    async stop() {
      await proxy.stop();
      await Promise.all([master.stop(), replica.stop()]);
    },
  };
}

export const REPLY_FAULTS: readonly Fault[] = [
  {
    name: "full",
    title: "Redis full (maxmemory, noeviction)",
    leaves: "some",
    open: openFull,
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
