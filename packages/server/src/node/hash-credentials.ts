// Makes a node's limiter store, and its telemetry record, hashes in place of credentials.

import { contextOf } from "tidegate/internal/service";
import { within } from "tidegate-control/base";
import { PlainKeyScan } from "../calls/plain-key-scan.ts";
import { PlainKeys } from "../calls/plain-keys.ts";
import type { NodeParts } from "./cluster/member.ts";
import type { NodeSettings } from "./node-settings.ts";
import { toRedisOptions } from "./store/store-settings.ts";

const REFRESH_EVERY_MS = 1_000;
/** The longest that the first scan of Redis delays the node's readiness. */
const FIRST_SCAN_MS = 2_000;

export function hashCredentials(parts: NodeParts) {
  const { limiter, telemetry, configuration, timers } = parts;
  const { policies } = parts.control;

  const scan = new PlainKeyScan(() => listKeysInRedis(configuration), policies, timers);
  const plainKeys = new PlainKeys(limiter, policies, scan, configuration.defaultPolicy);
  contextOf(limiter).storedKey = plainKeys.choose;
  telemetry.hashKey = (policy, key) => policies.hashKey(policy, key);

  const firstScan = scan.refresh();
  const stopRefreshing = timers.every(REFRESH_EVERY_MS, () => void scan.refresh());
  return {
    plainKeys,
    scanned: firstScan && within(FIRST_SCAN_MS, timers, firstScan),
    stop() {
      stopRefreshing();
      scan.stop();
    },
  };
}

/** It opens a connection of its own, because a proxy may close one on which it receives SCAN. */
async function* listKeysInRedis({ store, redis }: NodeSettings) {
  if (store === "memory") throw new Error("an injected store cannot list its keys");

  const { connectRedis, scanKeys } = await import("tidegate/internal/redis");
  const connection = connectRedis(store, toRedisOptions(redis));
  try {
    yield* scanKeys(connection, redis.prefix);
  } finally {
    connection.close?.();
  }
}
