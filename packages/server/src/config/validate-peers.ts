// Checks the settings of gossip, from file and environment together, and creates its configuration.

import type { RedisTls } from "tidegate/redis";
import { parsePeerAddress } from "tidegate/validation";
import { isLoopback } from "../access/request-origin.ts";
import type { GossipConfiguration } from "../configuration.ts";
import type { Place, Problem } from "./problem.ts";
import {
  from,
  SETTING_NAMES,
  SETTINGS,
  type Setting,
  type SettingName,
  type Settings,
} from "./settings.ts";

const TLS_FILES = ["peersTlsCert", "peersTlsKey", "peersTlsCa"] as const;

/** The port of peers if none is set. */
export const DEFAULT_PEERS_PORT = 8083;
const DEFAULT_INTERVAL_MS = 100;
const DEFAULT_REGION_INTERVAL_MS = 1_000;
const DEFAULT_FANOUT = 2;
const DEFAULT_MESSAGE_BYTES = 1_048_576;

/** The input of validatePeers(). */
export interface PeersFacts {
  readonly settings: Settings;
  /** Settings with a wrong value. They are missing above. */
  readonly wrong: ReadonlySet<SettingName>;
  /** Whether all policies could be read. */
  readonly complete: boolean;
  /** The place where the first policy chooses gossip; undefined if no policy does. */
  readonly gossiping: { readonly place: Place | undefined } | undefined;
}

/** Returns the problems. */
export function validatePeers(facts: PeersFacts): Problem[] {
  const { settings, gossiping, complete } = facts;
  if (gossiping === undefined) return complete ? validateUnused(settings) : [];
  const problems = [...validateMembership(facts), ...validateTrust(facts)];
  const { gossipInterval, gossipRegionInterval } = settings;
  const intervalMs = gossipInterval?.value ?? DEFAULT_INTERVAL_MS;
  if (gossipRegionInterval !== undefined && gossipRegionInterval.value < intervalMs) {
    const message =
      `gossip.regionInterval must be at least gossip.interval, which is ${intervalMs}ms, ` +
      `got ${gossipRegionInterval.value}ms${from(gossipRegionInterval)}`;
    problems.push({ message, place: gossipRegionInterval.place });
  }
  return problems;
}

const pathOf = (name: SettingName) => SETTINGS[name].path;

/** Whether only gossip uses a setting. */
export const isOfPeers = (name: SettingName) => /^(peers|gossip)/.test(name);

/** Reports the first setting if no policy gossips. */
function validateUnused(settings: Settings): Problem[] {
  const name = SETTING_NAMES.find((one) => isOfPeers(one) && settings[one]);
  if (name === undefined) return [];
  const message =
    `${pathOf(name)} must be left out if no policy uses gossip; ` +
    "set coordination: gossip, for all policies or for one";
  return [{ message, place: settings[name]?.place }];
}

function isSet({ settings, wrong }: PeersFacts, name: SettingName): boolean {
  return settings[name] !== undefined || wrong.has(name);
}

function validateMembership(facts: PeersFacts): Problem[] {
  const byList = isSet(facts, "peersMembers");
  const byName = isSet(facts, "peersDns");
  if (byList !== byName) return [];
  if (!byList) {
    const message =
      "peers must list the nodes that gossip: write peers.members: [tidegate-1:8083, tidegate-2:8083] " +
      "or peers.dns: name:8083 (or TIDEGATE_PEERS_MEMBERS or TIDEGATE_PEERS_DNS)";
    return [{ message, place: facts.gossiping?.place }];
  }
  const { peersDns } = facts.settings;
  const message = `peers must have either members or dns, got both${from(peersDns)}`;
  return [{ message, place: peersDns?.place }];
}

/** Requires a secret or TLS: without either, strangers could change the counts of the node. */
function validateTrust(facts: PeersFacts): Problem[] {
  const [first] = TLS_FILES.filter((name) => isSet(facts, name));
  const missing = TLS_FILES.filter((name) => !isSet(facts, name));
  if (first !== undefined && missing.length > 0) {
    const set: Setting<unknown> | undefined = facts.settings[first];
    const paths = missing.map(pathOf).join(" and ");
    const message = `${paths} must be set together with ${pathOf(first)}${from(set)}`;
    return [{ message, place: set?.place }];
  }
  if (first !== undefined || isSet(facts, "peersSecret")) return [];
  const message =
    "peers.secret is missing: without it, any program could change the counts of this node; " +
    "set TIDEGATE_PEERS_SECRET on all nodes to the same text of 16 characters or more, such as the output of " +
    "`openssl rand -hex 24`, or set peers.tls";
  return [{ message, place: facts.gossiping?.place }];
}

/** Values of the configuration that are not settings of gossip. */
export interface GossipSurroundings {
  /** The host of the service, and the default of `peers.host`. */
  readonly host: string;
  /** The files of mutual TLS; either all three or none, as validatePeers() requires. */
  readonly tls: RedisTls | undefined;
  /** The address of the pod in Kubernetes, from POD_IP. */
  readonly podIp: string | undefined;
}

/** Creates the configuration of gossip from valid settings. */
export function gossipOf(settings: Settings, around: GossipSurroundings): GossipConfiguration {
  const { gossipInterval, gossipFanout, gossipRegionInterval } = settings;
  const { peersMembers, peersDns, peersSecret } = settings;
  const intervalMs = gossipInterval?.value ?? DEFAULT_INTERVAL_MS;
  const host = settings.peersHost?.value ?? around.host;
  const { cert, key, ca } = around.tls ?? {};
  const advertise = settings.peersAdvertise?.value ?? podHost(around.podIp, host);
  return {
    intervalMs,
    fanout: gossipFanout?.value ?? DEFAULT_FANOUT,
    regionIntervalMs:
      gossipRegionInterval?.value ?? Math.max(DEFAULT_REGION_INTERVAL_MS, intervalMs),
    maxMessageBytes: settings.gossipMaxMessageSize?.value ?? DEFAULT_MESSAGE_BYTES,
    peers: {
      host,
      port: settings.peersPort?.value ?? DEFAULT_PEERS_PORT,
      ...(advertise === undefined ? {} : { advertise }),
      ...(peersMembers === undefined ? {} : { members: peersMembers.value }),
      ...(peersDns === undefined ? {} : { dns: peersDns.value }),
      ...(peersSecret === undefined ? {} : { secret: peersSecret.value }),
      ...(cert && key && ca ? { tls: { ...around.tls, cert, key, ca } } : {}),
    },
  };
}

/** Returns a warning if this node listens on the loopback only, and a member is another machine. */
export function findUnreachable({ peers }: GossipConfiguration): string[] {
  const { host, members, dns, advertise } = peers;
  if (!isLoopback(host) || advertise !== undefined) return [];
  const others = members ?? (dns === undefined ? [] : [dns]);
  const other = others.find((address) => !isLoopback(parsePeerAddress(address)!.host));
  if (other === undefined) return [];
  return [
    `peers.host is ${host}, so ${other} on another machine cannot reach this node; ` +
      "set host or peers.host (TIDEGATE_HOST, TIDEGATE_PEERS_HOST) to 0.0.0.0, or to this machine's address",
  ];
}

/** Returns the address of the pod if this node listens on all addresses. */
function podHost(podIp: string | undefined, host: string): string | undefined {
  if (podIp === undefined || !/^[0.:]+$/.test(host)) return undefined;
  return parsePeerAddress(podIp) === undefined ? undefined : podIp;
}
