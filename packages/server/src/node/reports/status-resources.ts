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
  node: text("Address of the node; empty if there is only one"),
  state: v.picklist(["closed", "half-open", "open"]),
  since: time("When the circuit last opened or closed"),
});

const peer = v.strictObject({
  address: text(),
  region: text(),
  state: v.picklist(["reachable", "unreachable", "left"]),
  since: time("The last change of state"),
  lagMs: v.nullable(count("Age of the data from this peer; null if there is none")),
  reason: v.optional(
    text("If the peer is unreachable: why the last message to it failed, if known"),
  ),
});

const gossip = v.strictObject({
  joined: flag("Whether this node has received the counts of the others; it is not ready before"),
  address: text("Address of this node for its peers"),
  region: text(),
  reachable: count("Number of reachable nodes, including this one"),
  nodes: count("Number of expected nodes"),
  lagMs: count("Age of the most outdated data from a reachable node"),
  peers: listOf(peer),
});

export const readiness = resource("Readiness", {
  ready: flag(),
  store: about(
    v.picklist(["unknown", "reachable", "unavailable"]),
    "unknown while the service starts; unavailable while onStoreFailure answers",
  ),
  reason: v.optional(text("Why the store, or a node of it, is unavailable")),
  draining: flag(),
  circuits: listOf(circuit, "Circuits to the nodes of a shared store"),
  gossip: optionalOf(gossip, "Present if a policy uses gossip"),
});

export type PeerReadiness = v.InferOutput<typeof peer>;
export type GossipReadiness = v.InferOutput<typeof gossip>;
export type ReadinessAnswer = v.InferOutput<typeof readiness>;

// The status of all nodes

const policyTraffic = resource(
  "Traffic",
  trafficEntries,
  "The traffic of a policy on all nodes: of the last 60 to 70 seconds",
);

export const nodeStatus = resource("Node", {
  name: text(),
  application: v.optional(text("Name of the application that has joined. Absent for a service")),
  isDashboard: optionalOf(v.boolean(), "True for `tidegate dashboard`, which checks no requests"),
  version: text(),
  startedAt: time(),
  store: text('"memory", or the URL of Redis without its password'),
  readiness,
  revision: count(),
  fileHash: text("Hash of the policies in the node's file or code"),
  problems: listOf(text(), "Sentences, for example about a wrong file"),
  problemsSince: optionalOf(time(), "The start of the oldest problem"),
});

export const serviceStatus = resource("Status", {
  node: text("Name of the node that answered"),
  deployment: text("Its applications, its Redis, and the id of its change log"),
  caller: text("Name of the caller's token or certificate"),
  mayChange: listOf(text(), "The policies in force that the caller may change"),
  mayReset: listOf(text(), "The policies whose keys the caller may reset"),
  mayChangeAll: flag("Whether the caller may change every policy, and add new ones"),
  servesExamples: v.optional(flag("True if the node has no file, and serves the example policies")),
  awaitsApplications: v.optional(
    flag("True if the node shows applications, and has no policy yet"),
  ),
  degraded: listOf(text(), "Reasons why answers, or these figures, are not as usual"),
  nodes: listOf(nodeStatus),
  unknownNodes: listOf(text(), "Names of nodes that do not report. `traffic` lacks their requests"),
  traffic: listOf(policyTraffic, "One for each policy"),
});

export type PolicyTraffic = v.InferOutput<typeof policyTraffic>;
export type NodeStatus = v.InferOutput<typeof nodeStatus>;
export type ServiceStatus = v.InferOutput<typeof serviceStatus>;
/** The part of the status that is the same for all callers. */
export type ClusterStatus = Omit<
  ServiceStatus,
  "caller" | "mayChange" | "mayReset" | "mayChangeAll"
>;
