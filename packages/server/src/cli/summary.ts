// Describes a configuration, for the banner and for `tidegate config check`.

import type { PolicyOptions } from "tidegate";
import { formatPeerAddress, parseDuration, redactUrl } from "tidegate/internal/options";
import { summarizeLimits } from "tidegate-control";
import { findAnonymousGrant } from "../access/access-settings.ts";
import { type Grant, includesPermission } from "../access/caller.ts";
import { formatDuration, formatNumber, formatPercent, listFirstNames } from "../base/words.ts";
import type { Configuration } from "../configuration.ts";
import { type FrontendName, NAMED_FRONTENDS } from "../frontends/frontends.ts";
import type { TableRow } from "./table.ts";

const MAX_POLICIES = 12;
const MAX_FRONTEND_LINES = 12;
const MAX_CALLERS = 5;

/** Describes the store, without its password. */
export function describeStore({ store, peers, data }: Configuration, isUnwritable = false): string {
  if (store !== "memory") return redactUrl(store);
  const memory = peers === undefined ? "memory of this process" : "memory of each node";
  const lost = peers === undefined ? "lost when it stops" : "lost when all stop";

  if (!data.counts) return `${memory} (${lost})`;
  if (isUnwritable) return `${memory} (${lost}: ${data.directory} is not writable)`;
  return `${memory}, saved in ${data.directory ?? "files"}`;
}

/** Returns table rows about gossip (the address of this node, its security and its peers) and the region. */
export function describePeers(
  { peers, region, host: serviceHost }: Configuration,
  port?: number,
): TableRow[] {
  const regionRows: TableRow[] = region === undefined ? [] : [["Region", [region]]];
  if (peers === undefined) return regionRows;

  const { host = serviceHost, members, dns, secret, tls } = peers;
  const protections: string[] = [];
  if (tls.cert !== undefined) protections.push("mutual TLS");
  if (secret !== undefined) protections.push("signed");

  const address = formatPeerAddress({ host, port: port ?? peers.port });
  const others = members === undefined ? `all addresses of ${dns} (DNS)` : listFirstNames(members);
  return [["Peers", [`${address}, ${protections.join(" and ")}`, others]], ...regionRows];
}

/** Returns table rows about TLS and the callers; none if they are not configured. */
export function describeAccess(
  configuration: Configuration,
  { onlyAdminPort = false } = {},
): TableRow[] {
  const { access, tls } = configuration;
  const anonymousGrant = access && findAnonymousGrant(configuration, configuration);
  const anonymous = anonymousGrant && { anonymous: anonymousGrant };
  const grants = Object.entries<Grant>({ ...anonymous, ...access?.callers });
  const lines = grants
    .filter(([, { permissions }]) => !onlyAdminPort || includesPermission(permissions, "read"))
    .map(([name, grant]) => `${name}: ${describeGrant(grant)}`);
  if (access !== undefined && lines.length === 0) lines.push("none: every call is rejected");

  const clients = tls.clientCa ? `, client certificates are ${tls.clientCertificate}` : "";
  return [
    ["TLS", tls.cert ? [`on${clients}`] : []],
    ["Callers", truncate(lines, MAX_CALLERS)],
  ];
}

function describeGrant({ permissions, policies }: Grant): string {
  const scope = policies ? listFirstNames(policies) : "all policies";
  return `${permissions.join(", ")} for ${scope}`;
}

/** Returns table rows. `addressOf` finds a frontend's address by its name. */
export function describePoliciesAndFrontends(
  configuration: Configuration,
  addressOf?: (frontend: FrontendName) => string | undefined,
): TableRow[] {
  const rows = NAMED_FRONTENDS.flatMap(([name, frontend]) =>
    Object.entries(frontend.describe?.(configuration, addressOf?.(name)) ?? {}),
  );
  return [
    ["Policies", describePolicies(configuration)],
    ...rows.map(([label, lines]) => [label, truncate(lines, MAX_FRONTEND_LINES)] as const),
  ];
}

function truncate(lines: readonly string[], max: number): string[] {
  return withRemainder(lines.slice(0, max), lines.length);
}

/** Adds a line such as "and 3 more" if not all of `total` are shown. */
function withRemainder(shown: string[], total: number): string[] {
  return total > shown.length ? [...shown, `and ${total - shown.length} more`] : shown;
}

/** Returns a line for each policy: "api    burst of 100, refilled at 10/s; 1,000 per 1m (default, 2 overrides)". */
export function describePolicies(configuration: Configuration): string[] {
  const { defaultPolicy } = configuration;
  const policies = Object.entries(configuration.policies);
  const shown = policies.slice(0, MAX_POLICIES);
  const width = Math.max(...shown.map(([name]) => name.length));

  const lines = shown.map(([name, policy]) => {
    const notes = describeSettings(policy);
    if (name === defaultPolicy) notes.unshift("default");
    const details = notes.length === 0 ? "" : ` (${notes.join(", ")})`;
    return `${name.padEnd(width)}  ${summarizeLimits(policy.limits)}${details}`;
  });
  return withRemainder(lines, policies.length);
}

/** Returns a phrase for each notable setting of a policy, besides its limits. */
function describeSettings(policy: PolicyOptions): string[] {
  const { coordination, maxOvershoot = 0, minCredit, shadow, blockFor, overrides = [] } = policy;
  const plans = Object.keys(policy.plans ?? {});

  const notes: string[] = [];
  if (coordination !== undefined) notes.push(coordination);
  if (maxOvershoot > 0) notes.push(`up to ${formatPercent(maxOvershoot)} over in the long run`);
  if (minCredit) notes.push(`a credit of at least ${formatNumber(minCredit)} on each node`);
  if (plans.length > 0) notes.push(`plans: ${listFirstNames(plans)}`);
  if (shadow) notes.push("shadow: never denies");
  if (blockFor !== undefined) {
    notes.push(`a denial blocks for ${formatDuration(parseDuration("blockFor", blockFor))}`);
  }
  if (overrides.length > 0) {
    const noun = overrides.length === 1 ? "override" : "overrides";
    notes.push(`${formatNumber(overrides.length)} ${noun}`);
  }
  return notes;
}
