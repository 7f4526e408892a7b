// A service with a few rules in Envoy's domain "edge", and descriptors to ask it with.

import type { TestContext } from "vitest";
import { descriptor, serveFiles } from "./support.ts";

/** The window is so long that it does not end during a test. */
export const limitsOf = (limit: number) => [{ algorithm: "fixed-window", limit, window: "36500d" }];

const POLICIES = {
  user: {
    limits: limitsOf(3),
    overrides: [
      { key: "bot", blocked: true },
      { key: "vip", unlimited: true },
    ],
  },
  team: { limits: limitsOf(10), onStoreFailure: "deny" },
  plans: { limits: limitsOf(1) },
  monthly: {
    limits: [{ algorithm: "calendar-window", limit: 5_000_000_000, per: "month", name: "quota" }],
  },
};
const RULES = [
  { key: "user", policy: "user" },
  { key: "team", policy: "team" },
  { key: "month", policy: "monthly" },
  { key: "address", policy: "user", ipv6Prefix: 64 },
  { key: "path", value: "/login", descriptors: [{ key: "user", policy: "user" }] },
];

interface Settings {
  /** More settings of the domain "edge". */
  readonly domain?: object;
  readonly [section: string]: unknown;
}

export function serveEdge(context: TestContext, { domain, ...sections }: Settings = {}) {
  const envoy = { domains: { edge: { descriptors: RULES, ...domain } } };
  const file = { policies: POLICIES, envoy, ...sections };
  return serveFiles(context, { "tidegate.yaml": JSON.stringify(file) });
}

export const costing = (entries: string, cost: number | string) =>
  descriptor(entries, { hitsAddend: { value: cost } });

export const refund = (entries: string) => descriptor(entries, { isNegativeHits: true });

/** A descriptor of Ann that brings a limit of its own. It applies only if the domain has an `overridePolicy`. */
export const override = (requestsPerUnit: number, { years = 100 } = {}) =>
  descriptor("user=ann", {
    limit: { requestsPerUnit, unit: "YEAR", unitMultiplier: { value: years } },
  });
