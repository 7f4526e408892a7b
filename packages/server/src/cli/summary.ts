// Describes a configuration, for the banner and for `tidegate config check`.

import type { PolicyOptions } from "tidegate";
import { formatPeerAddress, parseDuration, redactUrl } from "tidegate/internal/options";
import { summarizeLimits } from "tidegate-control";
import { formatDuration, formatNumber, formatPercent, listFirstNames } from "../base/words.ts";
import type { Configuration } from "../configuration.ts";
import { type FrontendName, NAMED_FRONTENDS } from "../frontends/frontends.ts";

/** A label with its lines. A row without lines is not shown. */
type TableRow = readonly [label: string, lines: readonly string[]];

const MAX_POLICIES = 12;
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
  { peers, region, host: ownHost }: Configuration,
  port?: number,
): TableRow[] {
  const stands = region === undefined ? [] : [["Region", [region]] as const];
  if (peers === undefined) return stands;
  const { host = ownHost, members, dns, secret, tls } = peers;
  const trust = [
    ...(tls.cert === undefined ? [] : ["mutual TLS"]),
    ...(secret === undefined ? [] : ["signed"]),
  ];
  const others = members === undefined ? `all addresses of ${dns} (DNS)` : listFirstNames(members);
  const ownAddress = formatPeerAddress({ host, port: port ?? peers.port });
  return [["Peers", [`${ownAddress}, ${trust.join(" and ")}`, others]], ...stands];
}

/** Returns table rows about TLS and the callers; none if they are not configured. */
export function describeAccess(
  { access, tls }: Configuration,
  { onlyAdminPort = false } = {},
): TableRow[] {
  const clients = tls.clientCa && `, client certificates are ${tls.clientCertificate}`;
  const callers = Object.entries({
    ...(access?.anonymous && { anonymous: access.anonymous }),
    ...access?.callers,
  }).filter(
    ([, { permissions }]) =>
      !onlyAdminPort || permissions.some((name) => name === "read" || name === "admin"),
  );
  const lines = callers.map(([name, { permissions, policies }]) => {
    return `${name}: ${permissions.join(", ")} for ${policies ? listFirstNames(policies) : "all policies"}`;
  });
  if (access !== undefined && callers.length === 0) lines.push("none: every call is rejected");
  return [
    ["TLS", tls.cert ? [`on${clients ?? ""}`] : []],
    ["Callers", firstOf(lines, MAX_CALLERS)],
  ];
}

/**
 * Returns the rows about the policies, and those of the frontends. `addressOf` finds a frontend's address by its name.
 */
export function describeRules(
  configuration: Configuration,
  addressOf?: (frontend: FrontendName) => string | undefined,
): TableRow[] {
  const rows = NAMED_FRONTENDS.flatMap(([name, frontend]) =>
    Object.entries(frontend.describe?.(configuration, addressOf?.(name)) ?? {}),
  );
  return [
    ["Policies", describePolicies(configuration)],
    ...rows.map(([label, lines]) => [label, firstOf(lines, MAX_POLICIES)] as const),
  ];
}

function firstOf(lines: readonly string[], max: number): string[] {
  const more = lines.length > max ? [`and ${lines.length - max} more`] : [];
  return [...lines.slice(0, max), ...more];
}

/** Returns a line for each policy: "api    burst of 100, refilled at 10/s; 1,000 per 1m (default, 2 overrides)". */
export function describePolicies(configuration: Configuration): string[] {
  const { defaultPolicy } = configuration;
  const policies = Object.entries(configuration.policies);
  const shown = policies.slice(0, MAX_POLICIES);
  const width = Math.max(...shown.map(([name]) => name.length));
  const lines = shown.map(([name, policy]) => {
    const details = describeOwn(policy, name === defaultPolicy);
    return `${name.padEnd(width)}  ${summarizeLimits(policy.limits)}${details}`;
  });
  const more = policies.length - shown.length;
  return more === 0 ? lines : [...lines, `and ${more} more`];
}

function describeOwn(policy: PolicyOptions, isDefault: boolean): string {
  const { coordination, maxOvershoot = 0, shadow = false, blockFor, overrides = [] } = policy;
  const count = overrides.length;
  const plans = Object.keys(policy.plans ?? {});
  const words = [
    ...(isDefault ? ["default"] : []),
    ...(coordination === undefined ? [] : [coordination]),
    ...(maxOvershoot > 0 ? [`up to ${formatPercent(maxOvershoot)} over in the long run`] : []),
    ...(policy.minCredit
      ? [`a credit of at least ${formatNumber(policy.minCredit)} on each node`]
      : []),
    ...(plans.length === 0 ? [] : [`plans: ${listFirstNames(plans)}`]),
    ...(shadow ? ["shadow: never denies"] : []),
    ...(blockFor === undefined
      ? []
      : [`a denial blocks for ${formatDuration(parseDuration("blockFor", blockFor))}`]),
    ...(count === 0 ? [] : [`${formatNumber(count)} override${count === 1 ? "" : "s"}`]),
  ];
  return words.length === 0 ? "" : ` (${words.join(", ")})`;
}

/** Formats labelled lines in two columns. A label appears once, and not at all if it has no lines. */
export function writeTable(rows: readonly TableRow[]): string {
  const width = Math.max(...rows.map(([label, lines]) => (lines.length > 0 ? label.length : 0)));
  return rows
    .flatMap(([label, lines]) => {
      return lines.map((line, index) => `  ${(index === 0 ? label : "").padEnd(width)}  ${line}\n`);
    })
    .join("");
}
