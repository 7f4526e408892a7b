// Saves the waiting webhooks of a node in Redis. The node may never come back, so any node can take its messages over.
// A node holds each message on a lease, which it renews while it runs, and ends when it stops or gets 410. After a
// crash, the lease runs out. The disk has only the messages that Redis has not taken.

import { messageOf } from "tidegate/internal/platform";
import { connectRedis } from "tidegate/internal/redis";
import { within, withoutOverlap } from "tidegate-control/base";
import { AdminKeyspace } from "tidegate-control/redis";
import { LEASE_WEBHOOKS } from "../cluster/lua/scripts.ts";
import type { Database } from "../database/database.ts";
import type { NodeSettings } from "../node-settings.ts";
import { toRedisOptions } from "../store/store-settings.ts";
import { saveInDatabase } from "./save-in-database.ts";
import { LAST_SAVE_TIMEOUT_MS, SAVE_EVERY_MS, type Saver, type SaverParts } from "./saver.ts";
import type { WebhookMessage } from "./webhook-message.ts";
import { MAX_AGE_MS, MAX_WAITING } from "./webhook-queue.ts";

const LEASE_MS = 60_000;
/** A renewal writes the whole message, so it also restores one that Redis has lost. */
const RENEW_EVERY_MS = LEASE_MS / 3;
/** How often an idle node looks for the messages of stopped nodes. Providers bill each command. */
const POLL_EVERY_MS = 5_000;
/** Checks run between two calls of this many messages. */
const PAGE_SIZE = 200;
const NEVER = Number.NEGATIVE_INFINITY;
/** Another node may hold a released message, so a second release would end that node's lease. */
const RELEASED = Number.POSITIVE_INFINITY;

export async function saveInRedis(
  settings: NodeSettings,
  parts: SaverParts,
  database?: Database,
): Promise<Saver> {
  const leases = holdLeases(settings, parts);
  const disk = database && (await saveInDatabase(database, parts, leases.listUnsaved));

  void leases.save();
  return {
    saveSoon: () => parts.timers.afterTick(() => void leases.save()),
    async stop() {
      const reason = await leases.release();
      const count = disk ? (await disk.stop()).count : leases.listUnsaved().length;
      return { count, reason };
    },
  };
}

function holdLeases({ store, redis }: NodeSettings, parts: SaverParts) {
  const { queue, timers, logger, report } = parts;
  // The connection of the cluster closes before the limiter has reported its last thresholds.
  const connection = connectRedis(store, toRedisOptions(redis));
  const keyspace = new AdminKeyspace(connection, redis.prefix, () => false);

  /** By the text of each message in Redis: when this node has last leased it, or RELEASED. */
  const leasedAtMs = new Map<string, number>();
  let polledAtMs = NEVER;
  let isStopping = false;
  let reason = "Redis does not answer";
  const isSending = () => !isStopping && !queue.isGone;

  async function exchange(held: string[], finished: string[]): Promise<void> {
    const nowMs = timers.now();
    const [leaseMs, leasedAt] = isSending() ? [LEASE_MS, nowMs] : [0, RELEASED];
    const room = isSending() ? Math.min(MAX_WAITING - queue.size, PAGE_SIZE) : 0;
    const args = [leaseMs, MAX_AGE_MS, room, held.length, ...held, ...finished];
    const taken = await keyspace.runScript<string[]>(LEASE_WEBHOOKS, ["webhooks"], args);

    for (const text of finished) leasedAtMs.delete(text);
    for (const text of [...held, ...taken]) leasedAtMs.set(text, leasedAt);
    for (const message of taken.map(parseMessage)) {
      if (message === undefined) logger.error({}, "a saved webhook is damaged, and was dropped");
      else queue.add(message);
    }
    // After a full page, the next round asks for more.
    polledAtMs = taken.length < PAGE_SIZE ? nowMs : NEVER;
  }

  const listWaiting = () => queue.listWaiting().map(textOf);

  const runRound = withoutOverlap(async () => {
    const nowMs = timers.now();
    const dueUntilMs = isSending() ? nowMs - RENEW_EVERY_MS : nowMs;

    const waiting = new Set(listWaiting());
    const held = [...waiting].filter((text) => (leasedAtMs.get(text) ?? NEVER) <= dueUntilMs);
    const finished = [...leasedAtMs.keys()].filter((text) => !waiting.has(text));
    try {
      // The newest messages come first, because Redis may lack them.
      while (held.length + finished.length > 0) {
        await exchange(held.splice(-PAGE_SIZE), finished.splice(-PAGE_SIZE));
      }
      if (isSending() && nowMs - polledAtMs >= POLL_EVERY_MS) await exchange([], []);
      report([]);
    } catch (error) {
      // The next round tries again.
      reason = messageOf(error);
      if (waiting.size > 0) report([`the waiting webhooks cannot be saved in Redis: ${reason}`]);
    }
  });
  const stopTimer = timers.every(SAVE_EVERY_MS, runRound);

  /** Saves all messages so far. The first call may only join a round that began before them. */
  const save = () => runRound().then(runRound);

  return {
    save,
    listUnsaved: () => queue.listWaiting().filter((message) => !leasedAtMs.has(textOf(message))),
    /** Resolves to the reason why some messages may be unsaved. */
    async release() {
      stopTimer();
      isStopping = true;
      await within(LAST_SAVE_TIMEOUT_MS, timers, save());
      connection.close?.();
      return reason;
    },
  };
}

/** Each round needs the texts of all waiting messages. */
const texts = new WeakMap<WebhookMessage, string>();

function textOf(message: WebhookMessage): string {
  const text = texts.get(message) ?? JSON.stringify(message);
  texts.set(message, text);
  return text;
}

function parseMessage(text: string): WebhookMessage | undefined {
  try {
    const { id, at, body } = JSON.parse(text) as WebhookMessage;
    return [id, at, body].every((field) => typeof field === "string")
      ? { id, at, body }
      : undefined;
  } catch {
    return undefined;
  }
}
