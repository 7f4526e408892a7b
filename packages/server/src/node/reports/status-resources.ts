// The JSON of /readyz, and of the status in the admin API. Each schema yields a type and a part of the OpenAPI
// document, so its descriptions are public.

import * as v from "valibot";
import {
  about,
  count,
  flag,
  listOf,
  optionalOf,
  resource,
  text,
  time,
} from "../../base/json-schemas.ts";
import { trafficEntries } from "../history-resources.ts";

// The readiness of one node

const circuit = v.strictObject({
  node: text("The address of the store's node. It is empty if the store has only one."),
  state: v.picklist(["closed", "half-open", "open"]),
  since: time("The time at which the circuit breaker last opened or closed."),
});

const peer = v.strictObject({
  address: text(),
  region: text(),
  state: v.picklist(["reachable", "unreachable", "left"]),
  since: time("The time at which `state` last changed."),
  lagMs: v.nullable(
    count(
      "The age of the latest data from this peer, in milliseconds, or null if none has arrived.",
    ),
  ),
  reason: v.optional(text("Why the last message to an unreachable peer failed, if that is known.")),
});

const gossip = v.strictObject({
  joined: flag(
    "Whether this node has received the counts of the other nodes. It is not ready until then.",
  ),
  address: text("The address at which its peers reach this node."),
  region: text(),
  reachable: count("The number of reachable nodes, including this one."),
  nodes: count("The number of nodes that are expected."),
  lagMs: count("The age of the most outdated data from any reachable node, in milliseconds."),
  peers: listOf(peer),
});

export const readiness = resource("Readiness", {
  ready: flag(),
  store: about(
    v.picklist(["unknown", "reachable", "unavailable"]),
    "The state of the store. It is `unknown` while the service starts, and `unavailable` while requests " +
      "are decided by `onStoreFailure`.",
  ),
  reason: v.optional(text("Why the store, or one of its nodes, is unavailable.")),
  draining: flag(),
  circuits: listOf(circuit, "The circuit breakers for the nodes of a shared store."),
  gossip: optionalOf(gossip, "The state of gossip. It is present if a policy uses gossip."),
});

export type PeerReadiness = v.InferOutput<typeof peer>;
export type GossipReadiness = v.InferOutput<typeof gossip>;
export type ReadinessAnswer = v.InferOutput<typeof readiness>;

// The status of all nodes

const policyTraffic = resource(
  "Traffic",
  trafficEntries,
  "The traffic of a policy on all nodes in the last 60 to 70 seconds.",
);

export const nodeStatus = resource("Node", {
  name: text(),
  application: v.optional(
    text(
      "The name of the application, if this node is one that has joined. It is absent for a node of the " +
        "service.",
    ),
  ),
  isDashboard: optionalOf(
    v.boolean(),
    "True if the node runs `tidegate dashboard`, which checks no requests.",
  ),
  version: text(),
  startedAt: time(),
  store: text('The store of the node: "memory", or the URL of Redis without its password.'),
  readiness,
  revision: count(),
  fileHash: text("A hash of the policies in the node's configuration file or code."),
  problems: listOf(
    text(),
    "The problems of the node, such as an invalid configuration file, each as a sentence.",
  ),
  problemsSince: optionalOf(time(), "The time at which the oldest of the `problems` began."),
});

export const serviceStatus = resource("Status", {
  node: text("The name of the node that answered."),
  deployment: text(
    "Identifies the deployment by its applications, its Redis and the id of its change log.",
  ),
  caller: text("The name of the caller's token or certificate."),
  mayChange: listOf(text(), "The names of the current policies that the caller may change."),
  mayReset: listOf(text(), "The names of the policies whose keys the caller may reset."),
  mayChangeAll: flag("Whether the caller may change every policy, and add new ones."),
  servesExamples: v.optional(
    flag("True if the node has no configuration file, and so serves the example policies."),
  ),
  awaitsApplications: v.optional(
    flag("True if the node takes its policies from applications, and has not received any yet."),
  ),
  degraded: listOf(
    text(),
    "The reasons why decisions, or the figures in this status, are degraded at present.",
  ),
  nodes: listOf(nodeStatus),
  unknownNodes: listOf(
    text(),
    "The names of the nodes that do not report. Their requests may be missing from `traffic`.",
  ),
  traffic: listOf(policyTraffic, "The traffic of each policy."),
});

export const blockList = resource("BlockList", {
  blocks: listOf(
    v.strictObject({
      policy: text(),
      key: text(),
      remainingMs: v.nullable(count("The time until the block ends, or null if it has no end.")),
    }),
    "The blocked keys, with the most recently denied ones first.",
  ),
  isComplete: flag(
    "False if keys may be missing: the history lacks the keys of some denials, too many keys were denied, " +
      "or this node cannot read their counts.",
  ),
});

export type BlockList = v.InferOutput<typeof blockList>;
export type PolicyTraffic = v.InferOutput<typeof policyTraffic>;
export type NodeStatus = v.InferOutput<typeof nodeStatus>;
export type ServiceStatus = v.InferOutput<typeof serviceStatus>;
/** The part of the status that is the same for all callers. */
export type ClusterStatus = Omit<
  ServiceStatus,
  "caller" | "mayChange" | "mayReset" | "mayChangeAll"
>;
