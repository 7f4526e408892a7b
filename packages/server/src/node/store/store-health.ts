// Watches the health of a node's store in two ways: by regular pings, and by the circuit breakers, which open when
// checks fail. Both feed the node's readiness, and their changes are logged.

import type { AnyStore } from "tidegate/internal";
import { reasonOf } from "tidegate/internal/options";
import { StoreCircuits } from "tidegate-control";
import type { Infrastructure } from "../../telemetry/infrastructure.ts";
import type { ServiceGossip } from "../peers/service-gossip.ts";
import type { LimiterSettings } from "../policy-settings.ts";
import { Readiness } from "../readiness.ts";
import { createCircuitLog } from "./circuit-log.ts";
import { checkDistance } from "./store-distance.ts";
import { StoreWatch } from "./store-watch.ts";

interface WatchedParts {
  readonly store: AnyStore;
  /** Names the store in the log. */
  readonly storeName: string;
  readonly gossip: ServiceGossip | undefined;
  readonly settings: LimiterSettings;
}

interface StoreHealth {
  readonly storeWatch: StoreWatch;
  readonly circuits: StoreCircuits;
  readonly readiness: Readiness;
  /** Begins to ping. This is a second step, because the limiter that we ping needs `circuits` to be created. */
  start(ping: () => Promise<void>): void;
  stop(): void;
}

export function createStoreHealth(
  { store, storeName, gossip, settings }: WatchedParts,
  { logger, timers }: Infrastructure,
): StoreHealth {
  const storeWatch = new StoreWatch(timers);
  const circuitLog = createCircuitLog(logger, timers, storeName);
  const circuits = new StoreCircuits(timers, (change) => {
    circuitLog.changed(change);
    // A circuit that opens or closes suggests that the store's health has changed. Do not wait for the next ping.
    if (change.state !== "half-open") storeWatch.check();
  });
  const readiness = new Readiness(storeWatch, circuits, gossip);
  let hasMeasuredDistance = false;

  // A single server has one unnamed circuit, which we can show as closed from the start. The nodes of a Redis Cluster
  // are unknown until the first call.
  if (store.isShared && !store.remote.isCluster) circuits.expect("");

  function start(ping: () => Promise<void>): void {
    storeWatch.start({
      ping,
      changed(state, cause) {
        if (state === "reachable") logger.info({ store: state }, "the store is available");
        else logger.warn({ store: state, reason: reasonOf(cause) }, "the store is unavailable");
        readiness.update();
        if (state === "reachable") void warnOfDistance();
      },
    });
  }

  /** Measures once, when Redis first answers. Later, the limiter itself warns of slow answers. */
  async function warnOfDistance(): Promise<void> {
    if (hasMeasuredDistance || !store.isShared || store.link === undefined) return;
    hasMeasuredDistance = true;

    // A ping that fails shows an outage, which the store's watch reports.
    const warning = await checkDistance(settings, store.remote, timers).catch(() => undefined);
    if (warning !== undefined) logger.warn({ warning }, "the store is too far away");
  }

  function stop(): void {
    storeWatch.stop();
    circuitLog.stop();
  }

  return { storeWatch, circuits, readiness, start, stop };
}
