// The nodes, in a table for each application: their versions, store and gossip.

import type { NodeStatus } from "../../src/node/reports/status-resources.ts";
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

/** The entry of the status' `degraded` if the service's nodes were started with different policies. */
const FILES_DIFFER = "The nodes have different policies in their files.";

interface ListedNode {
  name: string;
  /** Absent if the node is not reporting. */
  status?: NodeStatus;
}

export function NodesPage() {
  const { nodes, unknownNodes, node: servingName } = useService().status;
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
      <PageHead title="Nodes" note={`${plural(nodeCount, "node")}, as seen by ${servingName}`} />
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

/** A node that is not reporting has no status, so its application is read from its name. */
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
                {status ? <StatusCells status={status} /> : <UnknownCells />}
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
      <td data-label="State">
        <span class="badge warn">unknown</span>
      </td>
      <td colSpan={COLUMNS.length - COLUMNS.indexOf("Started")} class="muted">
        This node is not reporting. It may still answer requests.
      </td>
    </>
  );
}

/** Marks the values in which a node differs from the reference, the node that serves this page. */
function StatusCells({ status }: { status: NodeStatus }) {
  const { nodes, degraded, node: servingName } = useService().status;
  const reference = nodes.find(({ name }) => name === servingName) ?? status;

  const compare = (field: "version" | "revision" | "fileHash") => (
    <>
      {status[field]}{" "}
      {status[field] !== reference[field] && <span class="badge warn">differs</span>}
    </>
  );

  // Applications and dashboards have other policies than the service by design, so their hashes are not compared.
  const filesDiffer = degraded.includes(FILES_DIFFER);
  const comparesHash = filesDiffer && !status.application && !reference.isDashboard;
  const hash = comparesHash ? compare("fileHash") : status.fileHash;

  return (
    <>
      <td data-label="State">
        <StateBadge readiness={status.readiness} />
      </td>
      <td data-label="Started">{formatTime(status.startedAt)}</td>
      <td data-label="Version">{compare("version")}</td>
      <td data-label="Revision">{compare("revision")}</td>
      <td data-label="Policy hash">{status.isDashboard ? "none" : hash}</td>
      <td data-label="Store">
        <StoreDetails status={status} />
        <GossipDetails readiness={status.readiness} />
        <Problems status={status} />
      </td>
    </>
  );
}

function StateBadge({ readiness }: Pick<NodeStatus, "readiness">) {
  if (readiness.ready) return <span class="badge good">ready</span>;
  return <span class="badge warn">{readiness.draining ? "draining" : "starting"}</span>;
}

function StoreDetails({ status }: { status: NodeStatus }) {
  const { store: reachability, circuits } = status.readiness;
  const storeTone = reachability === "reachable" ? "good" : "warn";
  const trippedCircuits = circuits.filter(({ state }) => state !== "closed");

  return (
    <>
      <p>
        {status.store}{" "}
        {status.store !== "memory" && <span class={`badge ${storeTone}`}>{reachability}</span>}
      </p>
      {trippedCircuits.map(({ node: address, state, since }) => (
        <p>{`Circuit ${address} ${state} since ${formatTime(since)}`}</p>
      ))}
    </>
  );
}

function GossipDetails({ readiness: { gossip } }: Pick<NodeStatus, "readiness">) {
  const lostPeers = gossip?.peers?.filter(({ state }) => state !== "reachable") ?? [];

  return (
    <>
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
    </>
  );
}

function Problems({ status }: { status: NodeStatus }) {
  return (
    <>
      {status.problemsSince && (
        <p>
          <span class="badge warn">problems since {formatTime(status.problemsSince)}</span>
        </p>
      )}
      {status.problems.map((problem) => (
        <p>{withCode(problem)}</p>
      ))}
    </>
  );
}
