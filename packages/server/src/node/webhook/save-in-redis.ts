// Saves the waiting webhooks of a node without a data directory in Redis. Such a node may never come back under its
// name, so any node can take its messages over. A node holds each message on a lease, which it renews while it runs,
// and ends when it stops. After a crash, the lease runs out.

import { messageOf } from "tidegate/internal/platform";
import { connectRedis } from "tidegate/internal/redis";
import { within, withoutOverlap } from "tidegate-control/base";
import { AdminKeyspace } from "tidegate-control/redis";
import { LEASE_WEBHOOKS } from "../cluster/lua/scripts.ts";
import type { NodeSettings } from "../node-settings.ts";
import { toRedisOptions } from "../store/store-settings.ts";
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

export function saveInRedis({ store, redis }: NodeSettings, parts: SaverParts): Saver {
  const { queue, timers, logger } = parts;
  // The connection of the cluster closes before the limiter has reported its last thresholds.
  const connection = connectRedis(store, toRedisOptions(redis));
  const keyspace = new AdminKeyspace(connection, redis.prefix, () => false);

  /** By the text of each message in Redis: when this node has last leased it. */
  const leasedAtMs = new Map<string, number>();
  let polledAtMs = NEVER;
  let isStopping = false;
  let reason = "Redis does not answer";

  async function exchange(held: string[], finished: string[]): Promise<void> {
    const nowMs = timers.now();
    const room = isStopping ? 0 : Math.min(MAX_WAITING - queue.size, PAGE_SIZE);
    const args = [isStopping ? 0 : LEASE_MS, MAX_AGE_MS, room, held.length, ...held, ...finished];
    const taken = await keyspace.runScript<string[]>(LEASE_WEBHOOKS, ["webhooks"], args);

    for (const text of finished) leasedAtMs.delete(text);
    for (const text of [...held, ...taken]) leasedAtMs.set(text, nowMs);
    for (const message of taken.map(parseMessage)) {
      if (message === undefined) logger.error({}, "a saved webhook is damaged, and was dropped");
      else queue.add(message);
    }
    // After a full page, the next round asks for more.
    polledAtMs = taken.length < PAGE_SIZE ? nowMs : NEVER;
  }

  const listWaiting = () => queue.listWaiting().map(textOf);

  const save = withoutOverlap(async () => {
    const nowMs = timers.now();
    const isDue = (text: string) =>
      isStopping || nowMs - (leasedAtMs.get(text) ?? NEVER) >= RENEW_EVERY_MS;

    const waiting = new Set(listWaiting());
    const held = [...waiting].filter(isDue);
    const finished = [...leasedAtMs.keys()].filter((text) => !waiting.has(text));
    try {
      // The newest messages come first, because Redis may lack them.
      while (held.length + finished.length > 0) {
        await exchange(held.splice(-PAGE_SIZE), finished.splice(-PAGE_SIZE));
      }
      if (!isStopping && nowMs - polledAtMs >= POLL_EVERY_MS) await exchange([], []);
    } catch (error) {
      // The next round tries again. The node reports an outage of Redis already.
      reason = messageOf(error);
    }
  });
  const stopTimer = timers.every(SAVE_EVERY_MS, save);
  void save();

  return {
    async stop() {
      stopTimer();
      isStopping = true;
      // The first call may only join a round in flight.
      await within(LAST_SAVE_TIMEOUT_MS, timers, save().then(save));
      connection.close?.();

      return { count: listWaiting().filter((text) => !leasedAtMs.has(text)).length, reason };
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
