// The nodes that answer: their versions, store, leases and gossip.

import { Card, Facts, PageHead, withCode } from "./components.js";
import { duration, exact, localTime, plural } from "./format.js";
import { Events, Range, useHistory } from "./history.js";
import { html } from "./html.js";
import { useService } from "./service.js";

/** @import { NodeStatus } from "../src/node/resources.ts" */

const NOT_JOINED =
  "A process that has not called joinDashboard() is not listed, and follows no change.";

export function NodesPage() {
  const { nodes, degraded, unknownNodes, node: own } = useService().status;
  const past = useHistory();
  const reference = nodes.find(({ name }) => name === own);
  // A dashboard has no policies in its file, and that does not count as a difference.
  const filesDiffer = degraded.some((sentence) => sentence.endsWith("in their files."));
  const cards = nodes
    .toSorted((first, second) => first.name.localeCompare(second.name))
    .map(
      (node) =>
        html`<li key=${node.name}><${NodeCard} ...${{ node, reference, filesDiffer }} /></li>`,
    );
  const unknown = unknownNodes.map(
    (name) => html`<li key=${name}><${Card} title=${name} aside=${badge("unknown", false)}>
      <p class="muted">No report arrives from this node. It may still answer requests.</p>
    <//></li>`,
  );
  return html`<${PageHead} title="Nodes" note="${plural(nodes.length + unknown.length, "node")}, as seen by ${own}" />
    ${nodes.some(({ application }) => application) && html`<p class="muted">${NOT_JOINED}</p>`}
    <${Range} past=${past} />
    <div class="split">
      <div class="cards"><ul class="rows">${cards}${unknown}</ul></div>
      <${Events} past=${past} />
    </div>`;
}

/** @param {{ node: NodeStatus, reference?: NodeStatus, filesDiffer: boolean }} props */
function NodeCard({ node, reference = node, filesDiffer }) {
  const { ready, draining, store, circuits, gossip } = node.readiness;
  /** @param {"version" | "revision" | "fileHash"} name */
  const compared = (name) =>
    html`${node[name]} ${node[name] !== reference[name] && badge("differs", false)}`;
  const circuitLines = circuits.map(({ node: address, state, since }) => {
    const isClosed = state === "closed";
    return html`<p>${address} ${badge(state, isClosed)} ${!isClosed && `since ${localTime(since)}`}</p>`;
  });
  const leases = Object.entries(node.leases).map(
    ([policy, units]) => html`<p>${policy}: ${plural(units, "unit")}</p>`,
  );
  const peers = (gossip?.peers ?? []).map(
    ({ address, state, reason: cause }) =>
      html`<p>${address} ${badge(state, state === "reachable")} ${cause}</p>`,
  );
  const isCompared = filesDiffer && !node.application && !reference.isDashboard;
  const hash = isCompared ? compared("fileHash") : node.fileHash;
  const facts = {
    Role: node.isDashboard ? "Dashboard: it checks no requests" : undefined,
    Application: node.application,
    Version: compared("version"),
    Started: localTime(node.startedAt),
    Problems: node.problemsSince && `since ${localTime(node.problemsSince)}`,
    Revision: compared("revision"),
    [node.application ? "Code" : "File"]: node.isDashboard ? undefined : hash,
    Store: html`${node.store} ${node.store !== "memory" && badge(store, store === "reachable")}`,
    Circuit: circuits.length > 0 ? circuitLines : undefined,
    Leases: node.isDashboard ? undefined : leases.length > 0 ? leases : "none",
    Gossip:
      gossip &&
      `${exact(gossip.reachable)} of ${exact(gossip.nodes)} reachable, lag ${duration(gossip.lagMs)}`,
    Address: gossip?.address,
    Region: gossip?.region || undefined,
    Peers: peers.length > 0 ? peers : undefined,
  };
  return html`<${Card} title=${node.name} aside=${badge(ready ? "ready" : draining ? "draining" : "starting", ready)}>
    ${node.problems.map((problem) => html`<p class="notice warn">${withCode(problem)}</p>`)}
    <${Facts} of=${facts} />
  <//>`;
}

/** @param {string} text @param {boolean} isGood */
const badge = (text, isGood) =>
  html`<span class="badge ${isGood ? "good" : "warn"}">${text}</span>`;
