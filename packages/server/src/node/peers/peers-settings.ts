// The sections `peers` and `gossip`: how nodes with gossip find, reach and trust each other.

import { formatPeerAddress, optionError, parsePeerAddress } from "tidegate/internal/options";
import {
  asWritten,
  checked,
  convert,
  duration,
  list,
  oneOrMany,
  optional,
  type SectionOf,
  secret,
  section,
  size,
  text,
  whole,
} from "tidegate-schema";
import { isLoopback } from "../../access/request-origin.ts";
import type { Feature, Loading } from "../../config/loading.ts";
import { checkPemFiles, pemFile } from "../../config/pem-files.ts";
import type { SettingPath } from "../../config/settings.ts";
import { host, type ListenSettings, port } from "../../net/listen-settings.ts";
import type { LimiterSettings } from "../policy-settings.ts";
import { coordinationOf } from "../store/store-settings.ts";

const MEMBERS = "[tidegate-1:8083, tidegate-2:8083]";

/** Returns the address as `host:port`, with the default port if it has none. */
function validateAddress(field: string, value: unknown): string {
  const address = typeof value === "string" ? parsePeerAddress(value.trim()) : undefined;
  if (address !== undefined) return formatPeerAddress(address);
  throw optionError(field, "an address such as 10.0.0.1:8083 or tidegate-1:8083", value);
}

const address = checked(validateAddress, { type: "string" });
const interval = duration({ range: "from 10ms to 1m", minMs: 10, maxMs: 60_000 });

/** A first character, 14 or more in the middle, and a last one. None is a comma. Outer spaces do not count. */
const ONE_SECRET = /\s*[^\s,][^,]{14,}[^\s,]\s*/.source;
const commaSeparatedSecrets = text(
  "a string of at least 16 characters, or several separated by commas",
  new RegExp(`^${ONE_SECRET}(,${ONE_SECRET})*$`),
);
/** A variable cannot hold a list, so "a,b" means two secrets. The same text in the file must mean the same. */
const secrets = convert(
  oneOrMany(
    secret(commaSeparatedSecrets, "remove it, and put the secret in TIDEGATE_PEERS_SECRET"),
  ),
  (lines): readonly string[] => lines.flatMap((line) => line.split(",")).map((part) => part.trim()),
);

const tlsEntries = {
  cert: pemFile("the PEM file of this node's certificate, for mutual TLS between nodes"),
  key: pemFile("the PEM file of its key"),
  ca: pemFile("the PEM file of the authority that signed the certificates of all nodes"),
  name: optional(host, {
    description: "the name in the certificates of all nodes, if their addresses change",
    otherwise: "the host of each address",
  }),
};

const peersEntries = {
  host: optional(host, {
    description: "the address to listen on for peers",
    otherwise: "`host`",
  }),
  port: optional(port, {
    default: 8083,
    description: "the port for peers; `0` is any free one",
  }),
  // It is validated, but kept as written: a missing port must become the one that the node listens on, and not 8083.
  advertise: optional(checked(asWritten<string>(validateAddress), { type: "string" }), {
    description: "the address at which the others reach this node, with or without a port",
    otherwise: "see below",
  }),
  members: optional(
    list(address, `a list of 1 to 1024 addresses such as ${MEMBERS}`, { min: 1, max: 1_024 }),
    {
      description:
        "[all nodes that may join](gossip.md#adding-a-node), as `host:port`; the default port is 8083",
    },
  ),
  dns: optional(address, {
    description:
      "instead of `members`: a DNS name that resolves to all nodes, with their port: `tidegate-peers:8083`; " +
      "resolved every 5 s",
  }),
  secret: optional(secrets, {
    description:
      "a secret of at least 16 characters that signs the messages, best set in `TIDEGATE_PEERS_SECRET`",
  }),
  tls: optional(section(tlsEntries, "{ cert: node.pem, key: node-key.pem, ca: ca.pem }"), {
    default: {},
  }),
};

const gossipEntries = {
  interval: optional(interval, {
    default: "100ms",
    description: "time between two rounds of messages, `10ms` to `1m`",
  }),
  fanout: optional(whole(1, 16), {
    default: 2,
    description: "number of nodes that get a message in each round, 1 to 16",
  }),
  regionInterval: optional(interval, {
    default: "1s",
    description: "time between two rounds between regions, at least `gossip.interval`",
  }),
  maxMessageSize: optional(size(1_024, 4_000_000, "from 1KiB to 4000000 bytes, such as 256KiB"), {
    default: "1MiB",
    description: "maximum size of a message, `1KiB` to 4,000,000 bytes, the same on all nodes",
  }),
};

const schema = {
  peers: optional(section(peersEntries, `{ members: ${MEMBERS} }`), {
    description:
      "how nodes [with gossip](#gossip) find, reach and trust each other; required with it, rejected without",
  }),
  gossip: optional(section(gossipEntries, "{ interval: 100ms, fanout: 2 }"), {
    default: {},
    description: "how often nodes [with gossip](#gossip) exchange their counts",
  }),
};

/** After the load, `peers` is set if, and only if, a policy has coordination "gossip". */
export type PeersSettings = SectionOf<typeof schema> & Pick<ListenSettings, "host">;

export const peersFeature = {
  schema,

  complete(settings, loading) {
    if (findPathThatEnablesGossip(settings, loading) === undefined) {
      loading.dropVariables("peers", "no policy uses gossip");
      loading.dropVariables("gossip", "no policy uses gossip");
      return { peers: undefined, gossip: undefined };
    }

    const { peers, gossip } = settings;
    if (peers === undefined) return {};

    const completed = { ...peers, tls: checkPemFiles("peers.tls", peers.tls, loading) };
    const advertise =
      peers.advertise?.trim() ?? findPodAddress(peers.host ?? settings.host, loading);
    if (advertise) completed.advertise = advertise;

    // The default grows with the interval. A value that is set stays, and check() rejects it if it is too short.
    const regionInterval = loading.isSet("gossip.regionInterval")
      ? gossip.regionInterval
      : Math.max(gossip.regionInterval, gossip.interval);
    return { peers: completed, gossip: { ...gossip, regionInterval } };
  },

  check(settings, loading) {
    const blamedPath = findPathThatEnablesGossip(settings, loading);
    if (blamedPath === undefined) {
      rejectUnusedSections(loading);
    } else {
      requireMembers(blamedPath, loading);
      warnIfOnlyLoopback(settings, loading);
      requireTrust(blamedPath, loading);
    }

    const { interval, regionInterval } = settings.gossip;
    if (regionInterval < interval) {
      const expected = `at least gossip.interval, which is ${interval}ms`;
      loading.report("gossip.regionInterval", { expected, got: `${regionInterval}ms` });
    }
  },
} satisfies Feature<PeersSettings & LimiterSettings>;

/**
 * Returns the path of the first setting that makes a policy use gossip; undefined if none does. A missing setting has
 * no line in the file, so its problem is blamed on this path.
 */
function findPathThatEnablesGossip(
  settings: LimiterSettings,
  loading: Loading,
): SettingPath | undefined {
  for (const [name, policy] of Object.entries(settings.policies)) {
    if (coordinationOf(settings, policy) !== "gossip") continue;
    return policy.coordination ? ["policies", name, "coordination"] : "coordination";
  }

  // The policies of xDS arrive later, and have the default coordination.
  return loading.isSet("envoy.xds") && settings.coordination === "gossip"
    ? "coordination"
    : undefined;
}

/** In Kubernetes, peers reach a node that listens on all addresses at the IP address of its pod. */
function findPodAddress(listenHost: string, loading: Loading): string | undefined {
  const podIp = loading.sources.environment.POD_IP?.trim() ?? "";
  const listensEverywhere = /^[0.:]+$/.test(listenHost);
  return listensEverywhere && parsePeerAddress(podIp) ? podIp : undefined;
}

function rejectUnusedSections(loading: Loading): void {
  const [first] = [...loading.listSetNames("peers"), ...loading.listSetNames("gossip")];
  if (first === undefined || loading.isWrong("policies", "coordination")) return;

  const remedy = "set coordination: gossip, for all policies or for one";
  loading.report(first, { expected: "left out if no policy uses gossip", remedy });
}

function requireMembers(blamedPath: SettingPath, loading: Loading): void {
  const hasList = loading.isSet("peers.members");
  const hasDns = loading.isSet("peers.dns");

  if (hasList && hasDns) {
    loading.report("peers", { wrong: "must have either members or dns", got: "both" }, "peers.dns");
  } else if (!hasList && !hasDns) {
    const wrong =
      `must list the nodes that gossip: write peers.members: ${MEMBERS} ` +
      "or peers.dns: name:8083 (or TIDEGATE_PEERS_MEMBERS or TIDEGATE_PEERS_DNS)";
    loading.report("peers", { wrong }, blamedPath);
  }
}

function warnIfOnlyLoopback(settings: PeersSettings, loading: Loading): void {
  const { host = settings.host, dns, members, advertise } = settings.peers ?? {};
  if (!isLoopback(host) || advertise !== undefined) return;

  const addresses = members ?? (dns ? [dns] : []);
  const other = addresses.find((member) => !isLoopback(parsePeerAddress(member)!.host));
  if (other === undefined) return;

  loading.warnings.push(
    `peers.host is ${host}, so ${other} on another machine cannot reach this node; ` +
      "set host or peers.host (TIDEGATE_HOST, TIDEGATE_PEERS_HOST) to 0.0.0.0, or to this machine's address",
  );
}

/** Requires a secret or TLS: without either, strangers could change the counts of the node. */
function requireTrust(blamedPath: SettingPath, loading: Loading): void {
  const files = ["peers.tls.cert", "peers.tls.key", "peers.tls.ca"];
  const first = files.find((name) => loading.isSet(name));

  if (first !== undefined) {
    loading.requireWith(first, ...files);
  } else if (!loading.isSet("peers.secret")) {
    const wrong = "is missing: without it, any program could change the counts of this node";
    const remedy =
      "set TIDEGATE_PEERS_SECRET on all nodes to the same string of 16 characters or more, such as the output of " +
      "`openssl rand -hex 24`, or set peers.tls";
    loading.report("peers.secret", { wrong, remedy }, blamedPath);
  }
}
