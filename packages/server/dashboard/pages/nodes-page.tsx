// The nodes, in a table for each application: their versions, store and gossip.

import type { NodeStatus } from "../../src/node/resources.ts";
import { EventsCard, HistoryRange } from "../components/history.tsx";
import { Card, PageHead, withCode } from "../components/layout.tsx";
import { formatDuration, formatExact, formatTime, plural } from "../format.ts";
import { useService } from "../service.ts";
import { useTrafficReport } from "../traffic-report.ts";

const COLUMNS = ["Node", "State", "Started", "Version", "Revision", "Policy hash", "Store"];

const NOT_JOINED =
  "A process that has not called joinDashboard() is not listed, and ignores changes made here.";

const DASHBOARDS = "Dashboards";
/** The process of an application is named like "shop@host:pid". */
const APPLICATION_PROCESS = /^(?<application>.+?)@/;

interface ListedNode {
  name: string;
  /** Absent if the node is not reporting. */
  status?: NodeStatus;
}

export function NodesPage() {
  const { nodes, unknownNodes, node: servingNode } = useService().status;
  const report = useTrafficReport();

  const listed: ListedNode[] = [
    ...nodes.map((status) => ({ name: status.name, status })),
    ...unknownNodes.map((name) => ({ name })),
  ];
  const groups = [...new Set(listed.map(groupOf))].sort();
  // A dashboard is listed for its problems, but checks no requests, so it does not count as a node.
  const nodeCount = listed.filter(({ status }) => !status?.isDashboard).length;

  return (
    <>
      <PageHead title="Nodes" note={`${plural(nodeCount, "node")}, as seen by ${servingNode}`} />
      {nodes.some(({ application }) => application) && <p class="muted">{NOT_JOINED}</p>}
      {groups.map((group) => (
        <NodeTable
          key={group}
          group={group}
          members={listed.filter((node) => groupOf(node) === group)}
        />
      ))}
      <HistoryRange report={report} />
      <EventsCard report={report} />
    </>
  );
}

function groupOf({ name, status }: ListedNode) {
  const application = APPLICATION_PROCESS.exec(name)?.groups?.application;
  return application ?? (status?.isDashboard ? DASHBOARDS : "Service");
}

function NodeTable({ group, members }: { group: string; members: ListedNode[] }) {
  const noun = group === DASHBOARDS ? "dashboard" : "node";

  return (
    <Card title={group} aside={plural(members.length, noun)}>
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
          <tbody>
            {members.map(({ name, status }) => (
              <tr key={name}>
                <th scope="row">{name}</th>
                {status ? <StatusCells node={status} /> : <UnknownCells />}
              </tr>
            ))}
          </tbody>
        </table>
      </section>
    </Card>
  );
}

function UnknownCells() {
  return (
    <>
      <td>
        <span class="badge warn">unknown</span>
      </td>
      <td colSpan={5} class="muted">
        This node is not reporting. It may still answer requests.
      </td>
    </>
  );
}

/** Marks the values in which a node differs from the reference, the node that serves this page. */
function StatusCells({ node }: { node: NodeStatus }) {
  const { nodes, degraded, node: servingNode } = useService().status;
  const reference = nodes.find(({ name }) => name === servingNode) ?? node;

  const compare = (field: "version" | "revision" | "fileHash") => (
    <>
      {node[field]} {node[field] !== reference[field] && <span class="badge warn">differs</span>}
    </>
  );

  // Applications and dashboards have other policies than the service by design, so their hashes are not compared.
  const filesDiffer = degraded.some((sentence) => sentence.endsWith("in their files."));
  const comparesHash = filesDiffer && !node.application && !reference.isDashboard;
  const hash = comparesHash ? compare("fileHash") : node.fileHash;

  return (
    <>
      <td>
        <StateBadge readiness={node.readiness} />
      </td>
      <td>{formatTime(node.startedAt)}</td>
      <td>{compare("version")}</td>
      <td>{compare("revision")}</td>
      <td>{node.isDashboard ? "none" : hash}</td>
      <td>
        <StoreDetails node={node} />
      </td>
    </>
  );
}

function StateBadge({ readiness }: Pick<NodeStatus, "readiness">) {
  if (readiness.ready) return <span class="badge good">ready</span>;
  return <span class="badge warn">{readiness.draining ? "draining" : "starting"}</span>;
}

function StoreDetails({ node }: { node: NodeStatus }) {
  const { store, circuits, gossip } = node.readiness;
  const storeTone = store === "reachable" ? "good" : "warn";
  const trippedCircuits = circuits.filter(({ state }) => state !== "closed");
  const lostPeers = gossip?.peers?.filter(({ state }) => state !== "reachable") ?? [];

  return (
    <>
      <p>
        {node.store} {node.store !== "memory" && <span class={`badge ${storeTone}`}>{store}</span>}
      </p>
      {trippedCircuits.map(({ node: address, state, since }) => (
        <p>{`Circuit ${address} ${state} since ${formatTime(since)}`}</p>
      ))}
      {gossip && (
        <p>
          Gossip: {formatExact(gossip.reachable)} of {formatExact(gossip.nodes)} reachable, lag{" "}
          {formatDuration(gossip.lagMs)}
        </p>
      )}
      {gossip?.region && <p>Region {gossip.region}</p>}
      {lostPeers.map(({ address, state, reason }) => (
        <p>
          {address} <span class="badge warn">{state}</span> {reason}
        </p>
      ))}
      {node.problemsSince && (
        <p>
          <span class="badge warn">problems since {formatTime(node.problemsSince)}</span>
        </p>
      )}
      {node.problems.map((problem) => (
        <p>{withCode(problem)}</p>
      ))}
    </>
  );
}
