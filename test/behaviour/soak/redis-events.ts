// The Redis of a soak, and the events that disturb it: pauses and failovers.
//
// It has a primary, a replica and a Sentinel. A failover may lose the last writes, so that event returns the span of
// time in which this can have happened, and the audit allows for it.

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

/** With this setting at 0, a primary sends its data to a new replica at once. */
const SYNC_DELAY = "repl-diskless-sync-delay";

export async function startFailingRedis(random: SeededRandom) {
  const watched = await startWatched(DOWN_AFTER_MS);
  const sentinel = (...words: string[]) => watched.sentinel.client.call("SENTINEL", ...words);
  let { master, replica } = watched;
  await replica.client.config("SET", SYNC_DELAY, "0");

  /** Freezes the primary, for a time that may be below or above the policies' timeout of a second. */
  const pause: SoakEvent = async () => {
    process.kill(master.pid, "SIGSTOP");
    await pass(random.between(300, 3_000));
    process.kill(master.pid, "SIGCONT");
    return undefined;
  };

  /** Waits until the replica confirms a write, and returns the time of that write. Nothing before it can be lost. */
  const waitForReplication = () =>
    eventually(async () => {
      const [replicaStatus] = (await sentinel("REPLICAS", "main")) as unknown[];
      assert.doesNotMatch(JSON.stringify(replicaStatus), /disconnected|s_down/);

      const nowMs = monotonicMs();
      await master.client.set("soak", nowMs);
      const confirmations = await master.client.wait(1, 50);
      assert.equal(confirmations, 1, "the replica is behind");
      return nowMs;
    });

  async function promoteReplica(): Promise<void> {
    await eventually(() => sentinel("FAILOVER", "main"));
    await eventually(async () => {
      assert.doesNotMatch(JSON.stringify(await sentinel("MASTER", "main")), /failover_in_progress/);
    });
  }

  /** The primary is killed before the promotion or after it, and returns as an empty replica. */
  const failover: SoakEvent = async () => {
    const fromMs = await waitForReplication();

    const diesBeforePromotion = random.below(2) === 0;
    if (diesBeforePromotion) await master.stop();
    await promoteReplica();
    await master.stop();
    const toMs = monotonicMs();

    const args = ["--replicaof", "127.0.0.1", `${replica.port}`, `--${SYNC_DELAY}`, "0"];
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
      // INFO has lines such as "connected_clients:7".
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
