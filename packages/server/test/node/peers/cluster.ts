// A cluster of service processes that gossip on the loopback. `withCluster()` starts three that list each other as
// members. A test then kills, freezes and restarts them, and watches them as an operator would: through /readyz, the
// metrics and the log. All checks are for the key "k".

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import type { Scope } from "tidegate-test-support/suite-scope";
import type { GossipReadiness, PeerReadiness } from "../../../src/node/reports/status-resources.ts";
import { type Running, start } from "../../cli/support.ts";
import { inDirectory } from "../../config/support.ts";
import {
  createAdminClient,
  createHttpClient,
  type HttpAnswer,
  type HttpClient,
} from "../../service-support.ts";

export const SECRET = "the secret of this cluster";
/** Each node listens for HTTP, gRPC, the admin API and its peers, in this order. */
const PORTS_PER_NODE = 4;
/** The three nodes of the start, and two that a test may add. */
const MAX_NODES = 5;

/** A line of the log. */
export type Line = Readonly<Record<string, unknown>> & {
  readonly level: string;
  readonly msg: string;
};

/** A service process. It starts as soon as it is constructed. */
export class ClusterNode {
  /** The address by which its peers know it. */
  readonly address: string;
  readonly http: HttpClient;
  readonly #admin: HttpClient;
  readonly #arguments: readonly string[];
  #environment: Readonly<Record<string, string>>;
  #running: Running;

  constructor(
    ports: readonly number[],
    file: string,
    environment: Readonly<Record<string, string>>,
  ) {
    const [http, grpc, admin, peers] = ports;
    this.address = `127.0.0.1:${environment.TIDEGATE_PEERS_PORT ?? peers}`;
    this.http = createHttpClient(http!);
    this.#admin = createAdminClient(admin!);
    this.#arguments = ["serve", "--config", file];
    this.#environment = {
      TIDEGATE_HTTP_PORT: String(http),
      TIDEGATE_GRPC_PORT: String(grpc),
      TIDEGATE_ADMIN_PORT: String(admin),
      TIDEGATE_PEERS_PORT: String(peers),
      TIDEGATE_PEERS_SECRET: SECRET,
      ...environment,
    };
    this.#running = this.#start();
  }

  /** Starts it again, on its ports, with an empty memory and log, and with these variables changed. */
  restart(environment: Readonly<Record<string, string>> = {}): void {
    this.#environment = { ...this.#environment, ...environment };
    this.#running = this.#start();
  }

  async kill(signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    this.#running.child.kill(signal);
    await this.#running.ended;
  }

  freeze(): void {
    this.#running.child.kill("SIGSTOP");
  }

  thaw(): void {
    this.#running.child.kill("SIGCONT");
  }

  /** Returns the lines of the log that have this message. */
  log(message: string): Line[] {
    return this.#lines().filter(({ msg }) => msg === message);
  }

  /** Returns the states that this node has logged for another one. Asserts that none is logged twice in a row. */
  changesOf(other: ClusterNode): string[] {
    const states = this.#lines().flatMap(({ msg, peer }) => {
      const state = /^peer is (reachable|unreachable)$/.exec(msg)?.[1];
      return state === undefined || peer !== other.address ? [] : [state];
    });
    for (const [index, state] of states.entries()) assert.notEqual(state, states[index - 1]);
    return states;
  }

  /** Returns the response of /readyz. */
  async ready(): Promise<HttpAnswer & { readonly gossip: GossipReadiness }> {
    const answer = await this.http("GET", "/readyz");
    return { ...answer, gossip: (answer.json as { gossip: GossipReadiness }).gossip };
  }

  /** Returns the state of another node, as this one reports it. */
  async peer(other: ClusterNode): Promise<PeerReadiness | undefined> {
    const { gossip } = await this.ready();
    return gossip.peers.find(({ address }) => address === other.address);
  }

  /** Waits until the node is ready and reports this number of reachable nodes, including itself. */
  async waitForReachable(reachable: number): Promise<void> {
    await eventually(async () => {
      const { status, gossip } = await this.ready();
      assert.deepEqual({ status, reachable: gossip.reachable }, { status: 200, reachable });
    });
  }

  /** Sends a check, and returns whether it was allowed. */
  async check(policy: string, cost = 1): Promise<boolean> {
    const { status, json } = await this.http("POST", "/v1/check", { policy, key: "k", cost });
    assert.equal(status, 200);
    return (json as { allowed: boolean }).allowed;
  }

  /** Returns the units that are used, according to this node. */
  async used(policy: string): Promise<number> {
    const { json } = await this.http("GET", `/v1/status?policy=${policy}&key=k`);
    const { limit, remaining } = json as { limit: number; remaining: number };
    return limit - remaining;
  }

  /** Blocks all keys of a policy. */
  async blockAll(policy: string): Promise<void> {
    const path = `/admin/v1/policies/${policy}/overrides`;
    const { status } = await this.#admin("PUT", path, {
      key: "*",
      blocked: true,
      reason: "a test",
    });
    assert.equal(status, 200);
  }

  /** Returns the value of a series, which is given with its labels. */
  async metric(series: string): Promise<number | undefined> {
    const { text } = await this.#admin("GET", "/metrics");
    const sample = text.split("\n").find((line) => line.startsWith(`${series} `));
    return sample === undefined ? undefined : Number(sample.slice(series.length + 1));
  }

  #lines(): Line[] {
    // The last line may not be complete yet.
    const lines = this.#running.stderr().split("\n").slice(0, -1);
    return lines.filter((line) => line.startsWith("{")).map((line) => JSON.parse(line) as Line);
  }

  #start(): Running {
    return start(this.#arguments, { environment: this.#environment });
  }
}

/**
 * Runs `work` with a cluster of three that is ready.
 * @param yaml the configuration of every node, without `peers.members`.
 */
export async function withCluster(
  context: Scope,
  yaml: string,
  work: (nodes: readonly ClusterNode[], add: AddNode) => Promise<void>,
): Promise<void> {
  const portsByNode = await findPorts();
  const peerPorts = portsByNode.slice(0, 3).map((ports) => ports.at(-1));
  const members = peerPorts.map((port) => `127.0.0.1:${port}`).join(",");

  await inDirectory({ "tidegate.yaml": yaml }, async (directory) => {
    const nodes: ClusterNode[] = [];
    const add: AddNode = (environment = {}) => {
      const file = `${directory}/tidegate.yaml`;
      const node = new ClusterNode(portsByNode[nodes.length]!, file, {
        TIDEGATE_PEERS_MEMBERS: members,
        ...environment,
      });
      nodes.push(node);
      return node;
    };
    context.onTestFinished(async () => {
      await Promise.all(nodes.map((node) => node.kill("SIGKILL")));
    });

    const firstNodes = [add(), add(), add()];
    for (const node of firstNodes) await node.waitForReachable(3);
    await work(firstNodes, add);
  });
}

/** Returns the ports of each possible node. They are all different. */
async function findPorts(): Promise<number[][]> {
  const ports = new Set<number>();
  while (ports.size < MAX_NODES * PORTS_PER_NODE) ports.add(await freePort());

  return Array.from({ length: MAX_NODES }, (_, position) =>
    [...ports].slice(position * PORTS_PER_NODE, (position + 1) * PORTS_PER_NODE),
  );
}

/** Starts another node, two at most. */
export type AddNode = (environment?: Readonly<Record<string, string>>) => ClusterNode;
