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
import { coordinationsOf } from "../store/store-settings.ts";

const MEMBERS = "[tidegate-1:8083, tidegate-2:8083]";

/** Adds the default port. */
function validateAddress(field: string, value: unknown): string {
  const address = typeof value === "string" ? parsePeerAddress(value.trim()) : undefined;
  if (address !== undefined) return formatPeerAddress(address);
  throw optionError(field, "an address such as 10.0.0.1:8083 or tidegate-1:8083", value);
}

const address = checked(validateAddress, { type: "string" });
const interval = duration({ range: "from 10ms to 1m", minMs: 10, maxMs: 60_000 });

/** At least 16 characters, without the spaces around them. */
const SECRET = /\s*[^\s,][^,]{14,}[^\s,]\s*/.source;
const secretLine = text(
  "a string of at least 16 characters, or several separated by commas",
  new RegExp(`^${SECRET}(,${SECRET})*$`),
);
/** A variable needs the commas. They separate in the file too, so that a value means the same in both. */
const secrets = convert(
  oneOrMany(secret(secretLine, "remove it, and put the secret in TIDEGATE_PEERS_SECRET")),
  (lines): readonly string[] => lines.flatMap((line) => line.split(",")).map((part) => part.trim()),
);

const tls = {
  cert: pemFile(
    "the PEM file of this node's certificate, for mutual TLS between nodes, instead of a secret or in addition. " +
      "The three files are [reloaded when they change](gossip.md#adding-a-node)",
  ),
  key: pemFile("the PEM file of its key"),
  ca: pemFile("the PEM file of the authority that signed the certificates of all nodes"),
  name: optional(host, {
    description: "the name in the certificates of all nodes, if their addresses change",
    otherwise: "the host of each address",
  }),
};

const peers = {
  host: optional(host, {
    description: "the address to listen on for peers",
    otherwise: "`host`",
  }),
  port: optional(port, {
    default: 8083,
    description: "the port for peers; `0` is any free one",
  }),
  // Its default port is the one that the node listens on.
  advertise: optional(checked(asWritten<string>(validateAddress), { type: "string" }), {
    description: "the address at which the others reach this node, with or without a port",
    otherwise: "see below",
  }),
  members: optional(
    list(address, `a list of 1 to 1024 addresses such as ${MEMBERS}`, { min: 1, max: 1_024 }),
    {
      description:
        "all nodes, as `host:port`; the default port is 8083. [Other nodes are rejected](gossip.md#adding-a-node)",
    },
  ),
  dns: optional(address, {
    description:
      "instead of `members`: a DNS name that resolves to all nodes, with their port: `tidegate-peers:8083`; " +
      "resolved every 5 s",
  }),
  secret: optional(secrets, {
    description:
      "at least 16 characters, for example from `openssl rand -hex 24`. It signs the messages; others are " +
      "rejected. To [change it](gossip.md#changing-the-secret), give several, as a list or separated by commas. " +
      "Set it in `TIDEGATE_PEERS_SECRET` rather than in the file. It is never printed",
  }),
  tls: optional(section(tls, "{ cert: node.pem, key: node-key.pem, ca: ca.pem }"), { default: {} }),
};

/** The entries of the section `gossip`. */
const gossip = {
  interval: optional(interval, {
    default: "100ms",
    description:
      "time between two rounds of messages, `10ms` to `1m`. Shorter is more exact, longer needs less bandwidth",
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
    description:
      "`1KiB` to 4,000,000 bytes, the same on all nodes. Counts that do not fit wait for the next message",
  }),
};

const schema = {
  peers: optional(section(peers, `{ members: ${MEMBERS} }`), {
    description:
      "how nodes [with gossip](#gossip) find, reach and trust each other; required with it, rejected without",
  }),
  gossip: optional(section(gossip, "{ interval: 100ms, fanout: 2 }"), {
    default: {},
    description: "how often nodes [with gossip](#gossip) exchange their counts",
  }),
};

/** After the load, `peers` is set if, and only if, a policy has coordination "gossip". */
export type PeersSettings = SectionOf<typeof schema> & Pick<ListenSettings, "host">;

/** Returns the setting that chooses gossip for the first policy; undefined if none has it. */
function findGossip(settings: LimiterSettings, loading: Loading): SettingPath | undefined {
  const index = coordinationsOf(settings, loading).indexOf("gossip");
  if (index === -1) return undefined;
  const [name, policy] = Object.entries(settings.policies)[index] ?? [];
  return policy?.coordination ? ["policies", name!, "coordination"] : "coordination";
}

export const peersFeature = {
  schema,
  complete(settings, loading) {
    const { peers, gossip } = settings;
    if (findGossip(settings, loading) === undefined) {
      for (const name of ["peers", "gossip"])
        loading.ignoreVariables(name, "no policy uses gossip");
      return { peers: undefined, gossip: undefined };
    }
    if (peers === undefined) return {};
    const pod = loading.sources.environment.POD_IP?.trim() ?? "";
    const isEverywhere = /^[0.:]+$/.test(peers.host ?? settings.host);
    const advertise = peers.advertise?.trim() ?? (isEverywhere && parsePeerAddress(pod) && pod);
    const tls = checkPemFiles("peers.tls", peers.tls, loading);
    const isSet = loading.isSet("gossip.regionInterval");
    const regionInterval = Math.max(gossip.regionInterval, isSet ? 0 : gossip.interval);
    return {
      peers: { ...peers, tls, ...(advertise && { advertise }) },
      gossip: { ...gossip, regionInterval },
    };
  },
  check(settings, loading) {
    const chosen = findGossip(settings, loading);
    const [first] = [...loading.setIn("peers"), ...loading.setIn("gossip")];
    if (chosen !== undefined) {
      checkMembers(settings, chosen, loading);
      checkTrust(chosen, loading);
    } else if (first && !loading.isWrong("policies", "coordination")) {
      const remedy = "set coordination: gossip, for all policies or for one";
      loading.report(first, { expected: "left out if no policy uses gossip", remedy });
    }
    const { interval, regionInterval } = settings.gossip;
    if (regionInterval < interval) {
      const expected = `at least gossip.interval, which is ${interval}ms`;
      loading.report("gossip.regionInterval", { expected, got: `${regionInterval}ms` });
    }
  },
} satisfies Feature<PeersSettings & LimiterSettings>;

function checkMembers(settings: PeersSettings, chosen: SettingPath, loading: Loading): void {
  const byList = loading.isSet("peers.members");
  const byName = loading.isSet("peers.dns");
  if (byList && byName)
    loading.report("peers", { wrong: "must have either members or dns", got: "both" }, "peers.dns");
  if (!byList && !byName) {
    const wrong =
      `must list the nodes that gossip: write peers.members: ${MEMBERS} ` +
      "or peers.dns: name:8083 (or TIDEGATE_PEERS_MEMBERS or TIDEGATE_PEERS_DNS)";
    loading.report("peers", { wrong }, chosen);
  }
  const { host = settings.host, dns, members = dns ? [dns] : [], advertise } = settings.peers ?? {};
  const other = members.find((member) => !isLoopback(parsePeerAddress(member)!.host));
  if (!isLoopback(host) || advertise !== undefined || other === undefined) return;
  loading.warnings.push(
    `peers.host is ${host}, so ${other} on another machine cannot reach this node; ` +
      "set host or peers.host (TIDEGATE_HOST, TIDEGATE_PEERS_HOST) to 0.0.0.0, or to this machine's address",
  );
}

/** Requires a secret or TLS: without either, strangers could change the counts of the node. */
function checkTrust(chosen: SettingPath, loading: Loading): void {
  const files = ["peers.tls.cert", "peers.tls.key", "peers.tls.ca"];
  const first = files.find((name) => loading.isSet(name));
  if (first !== undefined) loading.requireWith(first, ...files);
  else if (!loading.isSet("peers.secret")) {
    const wrong = "is missing: without it, any program could change the counts of this node";
    const remedy =
      "set TIDEGATE_PEERS_SECRET on all nodes to the same string of 16 characters or more, such as the output of " +
      "`openssl rand -hex 24`, or set peers.tls";
    loading.report("peers.secret", { wrong, remedy }, chosen);
  }
}
