// Describes a configuration, for the banner and for `tidegate config check`.

import type { PolicyOptions } from "tidegate";
import {
  describeLimit,
  formatPeerAddress,
  parseDuration,
  redactRedisUrl,
} from "tidegate/validation";
import { sayDuration, sayNumber, sayPercent } from "../base/words.ts";
import type { Configuration } from "../configuration.ts";
import { sayQuotas } from "../doors/envoy/quota/quota-rules.ts";

const MAX_POLICIES = 12;
const MAX_MEMBERS = 5;

/** Describes the store, without its password. */
export function sayStore({ store, gossip }: Configuration): string {
  if (store !== "memory") return redactRedisUrl(store);
  return gossip === undefined
    ? "memory of this process (lost when it stops)"
    : "memory of each node (the nodes exchange their counts)";
}

/** Returns table rows about gossip (the address of this node, its security and its peers) and the region. */
export function sayPeers(
  { gossip, region }: Configuration,
  port?: number,
): (readonly [string, readonly string[]])[] {
  const stands = region === undefined ? [] : [["Region", [region]] as const];
  if (gossip === undefined) return stands;
  const { host, members, dns, secret, tls } = gossip.peers;
  const trust = [
    ...(tls === undefined ? [] : ["mutual TLS"]),
    ...(secret === undefined ? [] : ["signed"]),
  ];
  const others = members === undefined ? `all addresses of ${dns} (DNS)` : sayMembers(members);
  const own = formatPeerAddress({ host, port: port ?? gossip.peers.port });
  return [["Peers", [`${own}, ${trust.join(" and ")}`, others]], ...stands];
}

/** Returns table rows about TLS and the callers; none if they are not configured. */
export function sayAccess({
  access,
  tls,
}: Configuration): (readonly [string, readonly string[]])[] {
  const clients = tls?.ca && `, client certificates are ${tls.clientCertificate ?? "required"}`;
  const callers = Object.entries({
    ...(access?.anonymous && { anonymous: access.anonymous }),
    ...access?.callers,
  });
  const lines = callers.slice(0, MAX_MEMBERS).map(([name, { rights, policies }]) => {
    return `${name}: ${rights.join(", ")} for ${policies ? sayMembers(policies) : "all policies"}`;
  });
  if (callers.length > lines.length) lines.push(`and ${callers.length - lines.length} more`);
  if (access !== undefined && callers.length === 0) lines.push("none: every call is rejected");
  return [
    ["TLS", tls ? [`on${clients ?? ""}`] : []],
    ["Callers", lines],
  ];
}

/** Returns the rows about the policies, and about the rules that apply them for proxies. */
export function sayRules(configuration: Configuration): (readonly [string, readonly string[]])[] {
  return [
    ["Envoy", sayDomains(configuration)],
    ["Quotas", sayQuotas(configuration)],
    ["Policies", sayPolicies(configuration)],
    ["Gates", sayGates(configuration)],
  ];
}

/** Returns a line for each gate: "/gate/web: api by address and path". */
export function sayGates({ gates }: Configuration): string[] {
  const lines = [...(gates ?? [])].map(
    ([name, { policy, key }]) => `/gate/${name}: ${policy} by ${key.join(" and ")}`,
  );
  const more = lines.length - MAX_POLICIES;
  return more > 0 ? [...lines.slice(0, MAX_POLICIES), `and ${more} more`] : lines;
}

/** Returns a line with the domains of Envoy's rate limit service, if there are any. */
function sayDomains({ envoy }: Configuration): string[] {
  const names = Object.keys(envoy?.domains ?? {});
  return names.length === 0
    ? []
    : [`rate limit service on the gRPC port, for ${sayMembers(names)}`];
}

/** Returns a line about the Redis protocol; none if it is off. */
export function sayResp(
  { respPort, throttlePolicy }: Configuration,
  address = `port ${respPort}`,
): string[] {
  const throttle = throttlePolicy === undefined ? "is off" : `counts under ${throttlePolicy}`;
  return respPort === undefined ? [] : [`${address} (for Redis clients; CL.THROTTLE ${throttle})`];
}

function sayMembers(members: readonly string[]): string {
  const shown = members.slice(0, MAX_MEMBERS).join(", ");
  return members.length > MAX_MEMBERS ? `${shown} and ${members.length - MAX_MEMBERS} more` : shown;
}

/** Returns a line for each policy: "api    100 at once, refilled at 10/s; 1,000 per 1m (default, 2 overrides)". */
export function sayPolicies(configuration: Configuration): string[] {
  const { defaultPolicy } = configuration;
  const policies = Object.entries(configuration.policies);
  const shown = policies.slice(0, MAX_POLICIES);
  const width = Math.max(...shown.map(([name]) => name.length));
  const lines = shown.map(([name, policy]) => {
    const own = sayOwn(policy, name === defaultPolicy);
    return `${name.padEnd(width)}  ${policy.limits.map(describeLimit).join("; ")}${own}`;
  });
  const more = policies.length - shown.length;
  return more === 0 ? lines : [...lines, `and ${more} more`];
}

function sayOwn(policy: PolicyOptions, isDefault: boolean): string {
  const { coordination, maxOvershoot = 0, shadow = false, blockFor, overrides = [] } = policy;
  const count = overrides.length;
  const words = [
    ...(isDefault ? ["default"] : []),
    ...(coordination === undefined ? [] : [coordination]),
    ...(maxOvershoot > 0 ? [`up to ${sayPercent(maxOvershoot)} over`] : []),
    ...(policy.candidate === undefined ? [] : ["with a candidate"]),
    ...(shadow ? ["shadow: never denies"] : []),
    ...(blockFor === undefined
      ? []
      : [`a denial blocks for ${sayDuration(parseDuration("blockFor", blockFor))}`]),
    ...(count === 0 ? [] : [`${sayNumber(count)} override${count === 1 ? "" : "s"}`]),
  ];
  return words.length === 0 ? "" : ` (${words.join(", ")})`;
}

/** Formats labelled lines in two columns. A label with several lines appears once. */
export function writeTable(rows: readonly (readonly [string, readonly string[]])[]): string {
  const width = Math.max(...rows.map(([label]) => label.length));
  return rows
    .flatMap(([label, lines]) => {
      return lines.map((line, index) => `  ${(index === 0 ? label : "").padEnd(width)}  ${line}\n`);
    })
    .join("");
}
