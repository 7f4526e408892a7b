// The nodes, in a table for each application: their versions, store and gossip.

import type { NodeStatus } from "../src/node/resources.ts";
import { Card, PageHead, withCode } from "./components.tsx";
import { duration, exact, localTime, plural } from "./format.ts";
import { Events, Range, useHistory } from "./history.tsx";
import { useService } from "./service.ts";

const COLUMNS = ["Node", "State", "Started", "Version", "Revision", "Policy hash", "Store"];
const NOT_JOINED =
  "A process that has not called joinDashboard() is not listed, and ignores changes made here.";

export function NodesPage() {
  const { nodes, degraded, unknownNodes, node: own } = useService().status;
  const past = useHistory();
  const reference = nodes.find(({ name }) => name === own);
  // A dashboard has no policies in its file, and that does not count as a difference.
  const filesDiffer = degraded.some((sentence) => sentence.endsWith("in their files."));
  /** The process of an application is named "shop@host:pid". */
  const groupOf = (name: string) =>
    /^(.+?)@/.exec(name)?.[1] ??
    (nodes.find((node) => node.name === name)?.isDashboard ? "Dashboards" : "Service");
  const names = [...nodes.map(({ name }) => name), ...unknownNodes];

  const row = (name: string) => {
    const node = nodes.find((other) => other.name === name);
    return (
      <tr key={name}>
        <th scope="row">{name}</th>
        {node ? (
          <Cells node={node} reference={reference} filesDiffer={filesDiffer} />
        ) : (
          <>
            <td>{badge("unknown", false)}</td>
            <td colSpan={5} class="muted">
              This node is not reporting. It may still answer requests.
            </td>
          </>
        )}
      </tr>
    );
  };

  const tables = [...new Set(names.map(groupOf))].sort().map((group) => {
    const members = names.filter((name) => groupOf(name) === group);
    const noun = group === "Dashboards" ? "dashboard" : "node";

    return (
      <Card key={group} title={group} aside={plural(members.length, noun)}>
        {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll a wide table. */}
        <section class="table" aria-label={group} tabIndex={0}>
          <table>
            <thead>
              <tr>
                {COLUMNS.map((column) => (
                  <th scope="col">{column}</th>
                ))}
              </tr>
            </thead>
            <tbody>{members.map(row)}</tbody>
          </table>
        </section>
      </Card>
    );
  });

  // A dashboard is listed for its problems, but checks no requests, so it does not count as a node.
  const nodeCount = names.length - nodes.filter(({ isDashboard }) => isDashboard).length;

  return (
    <>
      <PageHead title="Nodes" note={`${plural(nodeCount, "node")}, as seen by ${own}`} />
      {nodes.some(({ application }) => application) && <p class="muted">{NOT_JOINED}</p>}
      {tables}
      <Range past={past} />
      <Events past={past} />
    </>
  );
}

interface CellsProps {
  node: NodeStatus;
  reference: NodeStatus | undefined;
  filesDiffer: boolean;
}

function Cells({ node, reference = node, filesDiffer }: CellsProps) {
  const { ready, draining, store, circuits, gossip } = node.readiness;

  const compared = (name: "version" | "revision" | "fileHash") => (
    <>
      {node[name]} {node[name] !== reference[name] && badge("differs", false)}
    </>
  );

  const details = [
    <>
      {node.store} {node.store !== "memory" && badge(store, store === "reachable")}
    </>,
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
      .map(({ address, state, reason }) => (
        <>
          {address} {badge(state, false)} {reason}
        </>
      )),
    node.problemsSince && badge(`problems since ${localTime(node.problemsSince)}`, false),
    ...node.problems.map(withCode),
  ];

  const isCompared = filesDiffer && !node.application && !reference.isDashboard;

  return (
    <>
      <td>{badge(ready ? "ready" : draining ? "draining" : "starting", ready)}</td>
      <td>{localTime(node.startedAt)}</td>
      <td>{compared("version")}</td>
      <td>{compared("revision")}</td>
      <td>{node.isDashboard ? "none" : isCompared ? compared("fileHash") : node.fileHash}</td>
      <td>{details.map((line) => line && <p>{line}</p>)}</td>
    </>
  );
}

const badge = (text: string, isGood: boolean) => (
  <span class={`badge ${isGood ? "good" : "warn"}`}>{text}</span>
);
