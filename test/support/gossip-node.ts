// Starts the HTTP transports over which gossip nodes talk, on free ports of the loopback. A test node is only such a
// transport, without a limiter, and records what it receives, rejects and loses.

import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import {
  type HttpTransport,
  type HttpTransportOptions,
  httpTransport,
  type PeerTls,
} from "tidegate/gossip";
import { freePort } from "./free-port.ts";
import type { Scope } from "./suite-scope.ts";

/** Returns the path of a file in test/fixtures/tls. */
export function tlsFixture(name: string): string {
  return fileURLToPath(new URL(`../fixtures/tls/${name}`, import.meta.url));
}

const fixture = (name: string) => readFileSync(tlsFixture(name), "utf8");

/** A certificate for 127.0.0.1 and node.tidegate.test, signed by the authority of the cluster. */
export const NODE_TLS: PeerTls = {
  cert: fixture("nodes/certificate.pem"),
  key: fixture("nodes/key.pem"),
  ca: fixture("nodes/ca.pem"),
};

/** A certificate that signs itself. */
export const STRANGER_TLS: PeerTls = {
  cert: fixture("certificate.pem"),
  key: fixture("key.pem"),
  ca: fixture("nodes/ca.pem"),
};

/** A transport and its events. */
export interface TestNode {
  readonly transport: HttpTransport;
  /** The messages that have arrived, as text. */
  readonly received: string[];
  /** The reasons that the transport has reported for rejections, and for lost messages. */
  readonly rejected: string[];
  readonly lost: string[];
  /** Opens the transport, if it was started with `shut`. */
  open(): void;
}

/** Options of a transport that differ from the default. */
export interface TestNodeOptions extends Partial<HttpTransportOptions> {
  /** The size of the largest message. */
  readonly maxBytes?: number;
  /** Does not open the transport. */
  readonly shut?: boolean;
}

/** Returns addresses of the loopback with free ports. */
export async function freeAddresses(count: number): Promise<string[]> {
  const addresses: string[] = [];
  while (addresses.length < count) addresses.push(`127.0.0.1:${await freePort()}`);
  return addresses;
}

const CLUSTER_SIZE = 5;

/** The addresses of a test's nodes, and those of them that have no node yet. */
interface Cluster {
  readonly members: string[];
  readonly unused: string[];
}

const clusterByTest = new WeakMap<Scope, Cluster>();

/** Nodes must know each other's addresses when they start, so the first node of a test reserves them all. */
async function reserveCluster(context: Scope): Promise<Cluster> {
  const members = await freeAddresses(CLUSTER_SIZE);
  const cluster = { members, unused: [...members] };
  clusterByTest.set(context, cluster);
  return cluster;
}

/** Starts a node, and closes it after the test. By default, the first five nodes of a test list each other. */
export async function startNode(
  context: Scope,
  { maxBytes = 262_144, shut = false, ...options }: TestNodeOptions = {},
): Promise<TestNode> {
  const received: string[] = [];
  const rejected: string[] = [];
  const lost: string[] = [];

  const { members, unused } = clusterByTest.get(context) ?? (await reserveCluster(context));
  const transport = await httpTransport({
    listen: unused.shift() ?? "127.0.0.1:0",
    members,
    ...options,
    internal: {
      ...options.internal,
      telemetry: {
        rejected: (reason) => rejected.push(reason),
        lost: (reason) => lost.push(reason),
      },
    },
  });
  context.onTestFinished(() => transport.close());

  const open = () => {
    void transport.open((message) => received.push(Buffer.from(message).toString()), maxBytes);
  };
  if (!shut) open();
  return { transport, received, rejected, lost, open };
}
