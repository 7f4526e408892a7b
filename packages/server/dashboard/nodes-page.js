// The nodes, in a table for each application: their versions, store and gossip.

import { Card, PageHead, withCode } from "./components.js";
import { duration, exact, localTime, plural } from "./format.js";
import { Events, Range, useHistory } from "./history.js";
import { html } from "./html.js";
import { useService } from "./service.js";

/** @import { NodeStatus } from "../src/node/resources.ts" */

const COLUMNS = ["Node", "State", "Started", "Version", "Revision", "Policy hash", "Store"];
const NOT_JOINED =
  "A process that has not called joinDashboard() is not listed, and ignores changes made here.";

export function NodesPage() {
  const { nodes, degraded, unknownNodes, node: own } = useService().status;
  const past = useHistory();
  const reference = nodes.find(({ name }) => name === own);
  // A dashboard has no policies in its file, and that does not count as a difference.
  const filesDiffer = degraded.some((sentence) => sentence.endsWith("in their files."));
  /** The process of an application is named "shop@host:pid". @param {string} name */
  const groupOf = (name) =>
    /^(.+?)@/.exec(name)?.[1] ??
    (nodes.find((node) => node.name === name)?.isDashboard ? "Dashboards" : "Service");
  const names = [...nodes.map(({ name }) => name), ...unknownNodes];
  /** @param {string} name */
  const row = (name) => {
    const node = nodes.find((other) => other.name === name);
    const silent = html`<td>${badge("unknown", false)}</td>
      <td colspan="5" class="muted">This node is not reporting. It may still answer requests.</td>`;
    return html`<tr key=${name}>
      <th scope="row">${name}</th>${node ? html`<${Cells} ...${{ node, reference, filesDiffer }} />` : silent}
    </tr>`;
  };
  const tables = [...new Set(names.map(groupOf))].sort().map((group) => {
    const members = names.filter((name) => groupOf(name) === group);
    const noun = group === "Dashboards" ? "dashboard" : "node";
    return html`<${Card} key=${group} title=${group} aside=${plural(members.length, noun)}>
      <div class="table" role="region" aria-label=${group} tabindex="0"><table>
        <thead><tr>${COLUMNS.map((column) => html`<th scope="col">${column}</th>`)}</tr></thead>
        <tbody>${members.map(row)}</tbody>
      </table></div>
    <//>`;
  });
  // A dashboard is listed for its problems, but checks no requests, so it does not count as a node.
  const nodeCount = names.length - nodes.filter(({ isDashboard }) => isDashboard).length;
  return html`<${PageHead} title="Nodes" note="${plural(nodeCount, "node")}, as seen by ${own}" />
    ${nodes.some(({ application }) => application) && html`<p class="muted">${NOT_JOINED}</p>`}
    ${tables}<${Range} past=${past} /><${Events} past=${past} />`;
}

/** @param {{ node: NodeStatus, reference?: NodeStatus, filesDiffer: boolean }} props */
function Cells({ node, reference = node, filesDiffer }) {
  const { ready, draining, store, circuits, gossip } = node.readiness;
  /** @param {"version" | "revision" | "fileHash"} name */
  const compared = (name) =>
    html`${node[name]} ${node[name] !== reference[name] && badge("differs", false)}`;
  const details = [
    html`${node.store} ${node.store !== "memory" && badge(store, store === "reachable")}`,
    ...circuits
      .filter(({ state }) => state !== "closed")
      .map(
        ({ node: address, state, since }) =>
          `Circuit ${address} ${state} since ${localTime(since)}`,
      ),
    gossip &&
      `Gossip: ${exact(gossip.reachable)} of ${exact(gossip.nodes)} reachable, lag ${duration(gossip.lagMs)}`,
    gossip?.region && `Region ${gossip.region}`,
    ...(gossip?.peers ?? [])
      .filter(({ state }) => state !== "reachable")
      .map(({ address, state, reason }) => html`${address} ${badge(state, false)} ${reason}`),
    node.problemsSince && badge(`problems since ${localTime(node.problemsSince)}`, false),
    ...node.problems.map(withCode),
  ];
  const isCompared = filesDiffer && !node.application && !reference.isDashboard;
  return html`<td>${badge(ready ? "ready" : draining ? "draining" : "starting", ready)}</td>
    <td>${localTime(node.startedAt)}</td><td>${compared("version")}</td><td>${compared("revision")}</td>
    <td>${node.isDashboard ? "none" : isCompared ? compared("fileHash") : node.fileHash}</td>
    <td>${details.map((line) => line && html`<p>${line}</p>`)}</td>`;
}

/** @param {string} text @param {boolean} isGood */
const badge = (text, isGood) =>
  html`<span class="badge ${isGood ? "good" : "warn"}">${text}</span>`;
