// Translates the settings of a node into the options of the library's createLimiter().

import { type Clock, createLimiter, fixedWindow, type Limiter } from "tidegate";
import type { AnyStore, Timer } from "tidegate/internal";
import { needsStore } from "tidegate/internal/options";
import { wrapStore } from "tidegate/internal/service";
import type { ServiceTelemetry, SharedClock } from "tidegate-control";
import type { NodeSettings } from "./node-settings.ts";
import type { ServiceGossip } from "./peers/service-gossip.ts";

/** What the node has opened for its limiter. */
export interface LimiterParts {
  readonly store: AnyStore;
  readonly gossip: ServiceGossip | undefined;
  readonly telemetry: ServiceTelemetry;
  readonly sharedClock: SharedClock;
}

interface LimiterOptions {
  readonly clock?: Clock | undefined;
  readonly timer?: Timer | undefined;
  /** True if the node decides no requests, so that the others do not count it. */
  readonly onlyWatches?: boolean;
}

const PLACEHOLDER_NAME = "none";
const PLACEHOLDER_POLICY = { limits: [fixedWindow({ limit: 1, window: "1s" })] };

/** Gossip is already listening by now. If the limiter rejects the settings, we must release the gossip port. */
export async function createNodeLimiter(
  settings: NodeSettings,
  { clock, timer, onlyWatches }: LimiterOptions,
  { store, gossip, telemetry, sharedClock }: LimiterParts,
): Promise<Limiter> {
  const usesGossip = gossip !== undefined;
  const policies = toInitialPolicies(settings, { usesGossip });

  // A node that gets its policies over xDS may have none yet, but a limiter cannot be created without one.
  const needsPlaceholder = Object.keys(policies).length === 0;
  // A memory store has its own bound. The limiter needs one only for the counts that it keeps beside the store.
  const keepsOwnCounts = store.isShared || usesGossip;

  try {
    const limiter = createLimiter<string>({
      policies: needsPlaceholder ? { [PLACEHOLDER_NAME]: PLACEHOLDER_POLICY } : policies,
      coordination: settings.coordination,
      defaultPolicy: settings.defaultPolicy,
      expectedNodes: settings.expectedNodes,
      region: settings.region,
      maxBytes: keepsOwnCounts ? settings.maxMemory : undefined,
      // The service does not take the defaults of an application: its proxies give up early, and it fails open.
      store: wrapStore(store.isShared ? { ...store, defaults: undefined } : store),
      gossip: gossip?.limiterOption,
      telemetry,
      clock,
      internal: {
        timer,
        onlyWatches,
        hasRemoteCallers: true,
        // A call waits for a busy store for the longer of this and its timeout. We allow only the timeout, because a
        // proxy that gives up on us lets its request pass.
        maxQueueMs: 0,
        clockOffsetMs: () => sharedClock.offsetMs,
      },
    });

    if (needsPlaceholder) limiter.deletePolicy(PLACEHOLDER_NAME);
    return limiter;
  } catch (error) {
    await gossip?.transport.close();
    throw error;
  }
}

function toInitialPolicies(settings: NodeSettings, { usesGossip }: { usesGossip: boolean }) {
  const entries = Object.entries(settings.policies).map(([name, policy]) => {
    // Overrides are applied later, before any frontend opens, so compiling them now would be wasted work. Gossip is
    // the exception: peers may send counts straight away.
    const overrides = usesGossip ? policy.overrides : [];

    // A policy without a shared store may still set onStoreFailure. It is then meant only for the service's clients.
    const usesSharedStore = needsStore(policy.coordination ?? settings.coordination);
    const onStoreFailure = usesSharedStore ? policy.onStoreFailure : undefined;

    return [name, { ...policy, overrides, onStoreFailure }];
  });
  return Object.fromEntries(entries);
}
