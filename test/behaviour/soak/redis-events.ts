// Pauses and failovers of a Redis with a replica and a Sentinel.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis } from "tidegate-test-support/redis-server";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import { startWatched } from "tidegate-test-support/sentinel";
import { monotonicMs } from "../faults/orders.ts";
import { pass } from "../faults/run-fault.ts";
import type { SoakEvent } from "./audit.ts";
import { type Gauges, MIB } from "./growth.ts";

/** The Sentinel starts no failover by itself, neither in a pause nor on a busy machine. */
const DOWN_AFTER_MS = 600_000;

export async function startFailingRedis(random: SeededRandom) {
  const watched = await startWatched(DOWN_AFTER_MS);
  const sentinel = (...words: string[]) => watched.sentinel.client.call("SENTINEL", ...words);
  let { master, replica } = watched;
  await replica.client.config("SET", "repl-diskless-sync-delay", "0");

  /** Shorter or longer than the timeout of a second. */
  const pause: SoakEvent = async () => {
    process.kill(master.pid, "SIGSTOP");
    await pass(random.between(300, 3_000));
    process.kill(master.pid, "SIGCONT");
    return undefined;
  };

  /** The primary is killed before the promotion or after it, and returns as an empty replica. */
  const failover: SoakEvent = async () => {
    // Once the replica confirms a write, nothing before it can be lost.
    const fromMs = await eventually(async () => {
      const [known] = (await sentinel("REPLICAS", "main")) as unknown[];
      assert.doesNotMatch(JSON.stringify(known), /disconnected|s_down/);
      const nowMs = monotonicMs();
      await master.client.set("soak", nowMs);
      assert.equal(await master.client.wait(1, 50), 1, "the replica is behind");
      return nowMs;
    });

    if (random.below(2) === 0) await master.stop();
    await eventually(() => sentinel("FAILOVER", "main"));
    await eventually(async () => {
      assert.doesNotMatch(JSON.stringify(await sentinel("MASTER", "main")), /failover_in_progress/);
    });
    await master.stop();
    const toMs = monotonicMs();

    const args = ["--replicaof", "127.0.0.1", `${replica.port}`, "--repl-diskless-sync-delay", "0"];
    const newReplica = await startRedis({ port: master.port, args });
    master = replica;
    replica = newReplica;
    return { failover: { fromMs, toMs } };
  };

  return {
    url: watched.url,
    events: { pause, failover },
    async readGauges(): Promise<Gauges> {
      const info = await master.client.info();
      const field = (name: string) => Number(info.match(new RegExp(`^${name}:(\\d+)`, "m"))![1]);
      return {
        "data, MiB": field("used_memory_dataset") / MIB,
        connections: field("connected_clients"),
      };
    },
    async stop() {
      await watched.stop();
      await Promise.all([master.stop(), replica.stop()]);
    },
  };
}
