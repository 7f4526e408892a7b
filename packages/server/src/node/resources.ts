// The JSON of the admin API and of /readyz. Each schema yields a type for the service, the commands and the dashboard,
// and its part of the OpenAPI document. So the descriptions here are public. A `resource` gets a name in that document.

import type { Limit } from "tidegate";
import { COORDINATIONS } from "tidegate/internal/options";
import type { Grant } from "tidegate/internal/service";
import { CHANGE_KINDS, type PolicyEdits } from "tidegate-control";
import { limit, overrideEntries, policyEntries, section } from "tidegate-schema";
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
} from "../base/json-schemas.ts";
import { cost } from "../calls/requests.ts";
import { decisionEntries, limitStatus } from "../calls/results.ts";
import { trafficEntries } from "./history-resources.ts";

// Readiness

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

// Definitions, and their changes

const { overrides: _overrides, ...entriesWithoutOverrides } = policyEntries;
const { key: _key, ...entriesWithoutKey } = overrideEntries;

export const policyDefinition = about(section(entriesWithoutOverrides, "{ limits: [...] }"), {
  title: "PolicyDefinition",
  description: "A policy as in the configuration file, without its overrides",
});

const overrideDefinition = resource("OverrideDefinition", entriesWithoutKey);

const origin = resource(
  "Origin",
  {
    id: text("Tells two changes apart if both sides of a partition have used the same number"),
    revision: count("The number of the change: 4 for #4"),
    at: time(),
    author: text(),
    caller: text("Name of the token or certificate. Unlike `author`, the caller cannot choose it"),
    reason: text(),
  },
  "The change that set something. Absent if it is from the file or the code",
);

const code = v.optional(
  resource(
    "Code",
    {
      applications: listOf(text(), "Their names. Only processes that have joined follow changes"),
      isRunning: flag("Whether such a process has run in the last 25 seconds"),
    },
    "Present if the policy is from the code of applications",
  ),
);

// These three have their types in other packages. The casts keep those types, and the schemas only document them.
const policyEdits = resource(
  "PolicyEdits",
  {
    edits: listOf(
      v.strictObject({
        option: v.optional(text("The name of an option. Without it, the values are limits")),
        plan: v.optional(text("The plan of the limit")),
        from: optionalOf(v.unknown(), "Absent if it is added"),
        to: optionalOf(v.unknown(), "Absent if it is removed"),
        addsPlan: optionalOf(v.literal(true), "The plan is added with this limit"),
        order: v.optional(listOf(v.unknown(), "Only sorts the limits, as in this list")),
      }),
    ),
    ids: optionalOf(v.unknown(), "The ids that the limits had, so that the edits can follow them"),
  },
  "The difference of a policy from the file or the code",
) as v.GenericSchema<unknown, PolicyEdits>;

const limitData = limit as unknown as v.GenericSchema<unknown, Limit>;

const grant = resource("Grant", {
  limit: text("Id of the calendar window"),
  units: count(),
  at: time(),
  periodEnd: time("Its latest end, under any plan"),
  period: optionalOf(
    v.strictObject({ per: text(), end: time() }),
    "The period of the window at the time of the grant",
  ),
  ids: optionalOf(
    v.unknown(),
    "The ids that the windows had, so that the grant can follow its own",
  ),
}) as v.GenericSchema<unknown, Grant>;

const definition = v.union([policyDefinition, policyEdits, overrideDefinition, grant]);

export const change = resource("Change", {
  ...origin.entries,
  kind: about(
    v.picklist(CHANGE_KINDS),
    "plan: an override that only assigns one. It changes apart from the other override of its key",
  ),
  policy: text(),
  key: v.optional(text("Key or pattern; absent for a policy")),
  grantId: v.optional(text("Only for a grant: the id of its request")),
  before: about(
    v.nullable(
      v.union([
        definition,
        listOf(v.looseObject(limitStatus.entries) as unknown as typeof limitStatus),
      ]),
    ),
    "The definition in force before; null for none. For a reset: the numbers of the key",
  ),
  after: v.nullable(definition),
  summary: text('The change in words: "blocked until 2027-01-31T12:00:00.000Z"'),
  undoes: v.optional(text("Id of the change that this one undoes")),
  undoesRevision: v.optional(count("Its number, while it is in the list")),
  remaining: v.optional(
    count("Only in the answer to a grant: the units left of the raised limit, if known"),
  ),
  canUndo: flag(),
  conflict: flag("Whether a change from the other side of a partition has replaced it"),
});

export type Origin = v.InferOutput<typeof origin>;
export type ChangeEntry = v.InferOutput<typeof change>;

// Lists

/** The fields that all paged lists share. */
const pageEntries = {
  revision: count(),
  total: count("Number of matches on all pages"),
  next: v.optional(text("Pass it as `after` to get the next page. Absent on the last one")),
};

export const changeList = resource("ChangeList", {
  ...pageEntries,
  changes: listOf(change, "Newest first"),
});

const overrideEntry = resource("Override", {
  ...overrideEntries,
  summary: text(),
  pinsPlan: v.optional(
    flag("True if `plan` was set with the limits, so a new plan of the key does not apply"),
  ),
  origin: v.optional(origin),
  code,
});

export const overrideList = resource("OverrideList", {
  ...pageEntries,
  overrides: listOf(overrideEntry, "Overrides that have not ended, by key"),
});

export const batchResult = resource("BatchResult", {
  revision: count(),
  changed: count(
    "Number of keys that were changed. The others were as requested already, or are conflicts",
  ),
  conflicts: listOf(
    v.strictObject({ key: text(), detail: text() }),
    "Keys that were left as they are",
  ),
});

const policyEntry = resource("Policy", {
  name: text(),
  coordination: v.picklist(COORDINATIONS),
  definition: policyDefinition,
  summary: text('The limits in words: "burst of 100, refilled at 10/s"'),
  difference: v.optional(text("How a change makes it differ from the file or the code")),
  baseLimits: about(
    v.record(text(), listOf(limitData)),
    'The limits by plan, "" for none, as a start for an override. Each has its id as its name',
  ),
  planSummaries: optionalOf(v.record(text(), text()), "The same for each plan"),
  origin: v.optional(origin),
  code,
  overrideCount: count(),
});

export const policyList = resource("PolicyList", {
  revision: count(),
  policies: listOf(policyEntry),
});

export type ChangeList = v.InferOutput<typeof changeList>;
export type OverrideEntry = v.InferOutput<typeof overrideEntry>;
export type OverridePage = v.InferOutput<typeof overrideList>;
export type BatchResult = v.InferOutput<typeof batchResult>;
export type PolicyEntry = v.InferOutput<typeof policyEntry>;
export type PolicyList = v.InferOutput<typeof policyList>;

// The status of the service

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

// The explanation of a key

const { allowed, limitName, remaining, retryAfterMs, source } = decisionEntries;

const outlook = resource(
  "Outlook",
  {
    allowed,
    limitName,
    retryAfterMs,
    limits: listOf(
      resource("LimitState", {
        ...limitStatus.entries,
        summary: text(),
        windowMs: optionalOf(
          v.number(),
          "The time in which all units come back. Absent for permits, and for all but the first unit",
        ),
      }),
      "Empty if the key is blocked or unlimited by an override, or if the counts are unknown",
    ),
  },
  "The decision that a request would get now",
);

const denial = resource(
  "Denial",
  {
    at: time(),
    node: text(),
    revision: count(),
    limitName,
    limit: decisionEntries.limit,
    remaining,
    retryAfterMs,
    source,
  },
  "The denial that an id stands for",
);

const recentDenials = resource(
  "RecentDenials",
  {
    denied: count("Denied requests"),
    allowed: count("Allowed requests"),
    limitName: text("The limit that denied most"),
    cost: about(v.number(), "The cost of the last request that this limit denied, in its unit"),
    since: time("The first denial in the range"),
    summary: text("These facts in words, without the time"),
    remedy: v.optional(text("Advice, if a higher limit would not have allowed the requests")),
  },
  "The denials of the key in the range, or around the denial of an id. Absent without any",
);

export const explanation = resource("Explanation", {
  policy: text(),
  key: text(),
  cost,
  plan: v.optional(text("The plan of these limits")),
  recent: v.optional(recentDenials),
  historyNote: v.optional(text("Denials that `recent` lacks: of shadow mode, or without a key")),
  gaps: v.optional(listOf(text(), "Sentences about missing parts of the history of `recent`")),
  summary: text("The decision that a request would get now, in one sentence"),
  code,
  ...v.partial(v.object(outlook.entries), ["limitName", "retryAfterMs"]).entries,
  allowed: v.optional(
    flag("Absent, like the rest of the decision, if only an application can tell. See `summary`"),
  ),
  allowedAt: v.optional(v.nullable(time("When the request is allowed; null if no wait helps"))),
  onlyHeld: v.optional(flag("The missing units are only held, so allowedAt is a hint")),
  definitions: listOf(
    limitData,
    "The limits of this key, as a start for an override. Each has its id as its name",
  ),
  baseLimits: listOf(limitData, "The same without the limits of its override"),
  blocked: v.optional(flag("True if the key is blocked, also if a limit has a longer wait")),
  estimated: v.optional(
    flag("True if the numbers are estimates, because nodes allow the key units on credit"),
  ),
  isUnused: v.optional(flag("True if the key has no counts")),
  override: v.optional(overrideEntry),
  grants: v.optional(listOf(change, "The grants that have not ended. Absent without any")),
  revision: count(),
  fileHash: text(),
  node: text(),
  source: v.optional(source),
  freshness: text("The origin and age of the numbers, in one sentence"),
  denial: v.optional(denial),
});

export type RecentDenials = v.InferOutput<typeof recentDenials>;
export type Outlook = v.InferOutput<typeof outlook>;
export type Denial = v.InferOutput<typeof denial>;
export type Explanation = v.InferOutput<typeof explanation>;
