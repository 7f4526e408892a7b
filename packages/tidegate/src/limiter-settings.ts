// Validates the options of createLimiter(), and unwraps the opaque handles in `store` and `gossip`. The policies are
// validated later, when they are compiled.

import type { LimiterOptions } from "./limiter-options.ts";
import { isRecord, optionError, positiveInteger, validateOptions } from "./options/options.ts";
import { invalid } from "./options/problem.ts";
import { validateCoordination } from "./policy/coordination-rules.ts";
import { dependsOnNodes } from "./policy/policy-options.ts";
import type { GossipProtocol } from "./ports/gossip-context.ts";
import { identityOf, unwrapGossip, unwrapStore } from "./ports/handles.ts";
import type { SharedStore } from "./ports/shared-store.ts";
import type { LocalStore } from "./ports/store.ts";
import { validateTelemetry, type Warning } from "./ports/telemetry.ts";
import { isServerlessHost } from "./runtime/host.ts";
import { validateClock } from "./runtime/steady-clock.ts";

export interface LimiterSettings extends Omit<LimiterOptions, "store" | "gossip"> {
  /** The option `store`, if it is in the memory of this process. */
  readonly local: LocalStore | undefined;
  /** The option `store`, if nodes share it. */
  readonly shared: SharedStore | undefined;
  readonly gossip: GossipProtocol | undefined;
  /** Limiters of one process with the same name count as one node. Without it, the limiter is a node of its own. */
  readonly nodeName: string | undefined;
}

const OPTIONS = [
  "policies",
  "singleton",
  "defaultPolicy",
  "store",
  "coordination",
  "telemetry",
  "clock",
  "maxBytes",
  "expectedNodes",
  "region",
  "gossip",
  "internal",
];

const MAX_NODES = 10_000;
const MAX_REGION_LENGTH = 64;

let hasWarnedOfMissingStore = false;

/** @throws TidegateError INVALID_OPTION */
export function readSettings(options: LimiterOptions): LimiterSettings {
  validateOptions("createLimiter", options, OPTIONS);
  const { policies, expectedNodes, region, singleton } = options;
  if (singleton !== undefined) validateSingleton(singleton);

  const store = options.store === undefined ? undefined : unwrapStore(options.store);
  const gossip = options.gossip === undefined ? undefined : unwrapGossip(options.gossip);
  const local = store?.isShared ? undefined : store;
  const shared = store?.isShared ? store : undefined;

  validateTelemetry(options.telemetry);
  validateClock("clock", options.clock);
  if (region !== undefined) validateRegion(region);
  if (expectedNodes !== undefined) validateExpectedNodes(expectedNodes, shared);

  // `maxBytes` bounds the memory that the limiter creates. Beside a given memory store, only gossip creates any.
  if (local && !gossip && options.maxBytes !== undefined) {
    const expected = "passed to the memory store instead: memoryStore({ maxBytes })";
    throw invalid({ path: ["maxBytes"], expected });
  }

  if (!isRecord(policies) || Object.keys(policies).length === 0) {
    throw optionError("policies", "an object with at least one policy", policies);
  }
  validateCoordination("coordination", options.coordination);

  return { ...options, local, shared, gossip, nodeName: shared && nameNode(options) };
}

/** Warns if `expectedNodes` is set, but no policy depends on the number of nodes. */
export function warnOfUnusedNodes(
  { expectedNodes = 1, policies, coordination, internal }: LimiterSettings,
  warn: (warning: Warning) => void,
): void {
  // The service, which passes `internal`, has other uses for the number, and checks its own configuration.
  if (expectedNodes === 1 || internal) return;

  const isUsed = Object.values(policies).some((policy) =>
    dependsOnNodes(policy, policy.coordination ?? coordination),
  );
  if (isUsed) return;

  const message =
    `expectedNodes: ${expectedNodes} has no effect, because no policy divides its limits among the nodes. Set ` +
    'onStoreFailure to "share", or leave expectedNodes out.';
  warn({ code: "TIDEGATE_NOTHING_TO_DIVIDE", message });
}

/**
 * If a serverless function counts in memory, the variable with the URL of its store is usually missing. It then hardly
 * limits, because each instance starts with the whole limit. One warning for all limiters of the process is enough.
 */
export function warnOfMissingStore(
  { shared, policies, coordination, clock, internal }: LimiterSettings,
  warn: (warning: Warning) => void,
): void {
  // A test passes a clock. The service and the fallback of its client pass `internal`.
  if (shared || clock || internal || hasWarnedOfMissingStore || !isServerlessHost()) return;

  const countsAloneByDefault = Object.values(policies).some(
    (policy) => (policy.coordination ?? coordination) === undefined,
  );
  if (!countsAloneByDefault) return;

  hasWarnedOfMissingStore = true;
  const message =
    "This serverless function counts in its own memory, so each of its instances allows the whole limit, and " +
    "forgets its counts when it ends. Pass a shared store, such as redisStore(). If your code does that, check " +
    "that the variable with its URL is set in this deployment.";
  warn({ code: "TIDEGATE_NO_STORE", message });
}

function validateSingleton(name: unknown): void {
  if (typeof name !== "string" || name === "") {
    throw optionError("singleton", 'a name such as "login"', name);
  }
}

function validateRegion(region: unknown): void {
  if (typeof region !== "string" || region.length > MAX_REGION_LENGTH) {
    throw optionError("region", `a name of at most ${MAX_REGION_LENGTH} characters`, region);
  }
}

function validateExpectedNodes(expectedNodes: number, shared: SharedStore | undefined): void {
  positiveInteger("expectedNodes", expectedNodes, MAX_NODES);
  if (shared === undefined) {
    const expected = "left out without a shared store, because each node has the whole limit";
    throw optionError("expectedNodes", expected, expectedNodes);
  }
}

/** The limiters of one node share their counts in memory. So they need the same store, memory size and clock. */
function nameNode({ store, maxBytes, clock, internal }: LimiterOptions): string | undefined {
  const hasOwnTime = clock || internal?.timer;
  if (store === undefined || hasOwnTime) return undefined;
  return `${maxBytes} ${identityOf(store)}`;
}
