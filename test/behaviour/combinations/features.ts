// The features whose combinations try-features.ts tries, each with the settings that turn it on. All use the policy
// "web" and the key "ann".

import type { CheckOptions, Limit, PolicyOptions } from "tidegate";
import type { Request } from "./draw-history.ts";

/** The settings of a feature: of the policy, the request, the call, and a forward auth endpoint or rule of Envoy. */
export interface Feature {
  readonly policy?: Partial<PolicyOptions>;
  readonly request?: Partial<Request>;
  readonly options?: CheckOptions;
  readonly isList?: boolean;
  readonly proxy?: object;
}

const WINDOW: Limit = { algorithm: "fixed-window", limit: 1_000, window: "1d", name: "day" };
const LOG: Limit = { algorithm: "sliding-log", limit: 1_000, window: "1s", name: "log" };
const QUEUE: Limit = { algorithm: "leaky-bucket", rate: "1000/s", queue: 50, name: "queue" };
const PERMITS: Limit = { algorithm: "concurrency", limit: 1_000, ttl: "1m", name: "jobs" };
const featureOfLimit = (limit: Limit): Feature => ({ policy: { limits: [limit] } });
const featureOfOverride = (override: object) => ({
  policy: { overrides: [{ key: "ann", ...override }] },
});

/** By their names in the table of docs/reference/calls.md. */
export const FEATURES: Record<string, Feature> = {
  "any policy": {},

  // Limits
  "`token-bucket`": featureOfLimit({ algorithm: "token-bucket", capacity: 1_000, refill: "1/s" }),
  "`sliding-window`": featureOfLimit({ algorithm: "sliding-window", limit: 1_000, window: "2s" }),
  "`calendar-window`": featureOfLimit({ algorithm: "calendar-window", limit: 1_000, per: "day" }),
  "`sliding-log`": featureOfLimit(LOG),
  "`leaky-bucket`": featureOfLimit(QUEUE),
  "`concurrency`": featureOfLimit(PERMITS),
  "a soft limit": featureOfLimit({ ...WINDOW, name: "soft", soft: true }),
  units: {
    ...featureOfLimit({ ...WINDOW, name: "tokens", unit: "tokens" }),
    request: { cost: { tokens: 2 } },
  },

  // Options of the policy
  "`thresholds`": { policy: { thresholds: { day: [0.001] } } },
  "`shadow`": { policy: { shadow: true } },
  "`blockFor`": { policy: { blockFor: "1s" } },

  // Choices of the request
  "a request's `plan`": { request: { plan: "pro" }, proxy: { plan: "pro" } },
  "a request's `limits`": { request: { limits: [WINDOW] } },

  // Overrides
  "an override's `plan`": featureOfOverride({ plan: "pro" }),
  "an override with a log": featureOfOverride({ limits: [LOG] }),
  "an override with permits": featureOfOverride({ limits: [PERMITS] }),
  "`unlimited`": featureOfOverride({ unlimited: true }),
  "`blocked`": featureOfOverride({ blocked: true }),

  // Forms of the call
  "a list": { isList: true },
  "`id`": { options: { id: "one" } },
  "`chargeDenied`": { options: { chargeDenied: true } },
};

/** Returns the policy, the requests and the options that have one feature, or two. */
export function combine(a: Feature, b: Feature = {}) {
  const limits = [WINDOW, ...(a.policy?.limits ?? []), ...(b.policy?.limits ?? [])];
  const web = { plans: { pro: [WINDOW] }, ...a.policy, ...b.policy, limits };
  const request = { policy: "web", key: "ann", ...a.request, ...b.request };
  const requests = a.isList || b.isList ? [request, { ...request, key: "bob" }] : request;
  return { policies: { web }, request, requests, options: { ...a.options, ...b.options } };
}

export type Combination = ReturnType<typeof combine>;
