// HTTP transports on free ports of the loopback, for tests. Each records its messages and losses.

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
  readonly received: string[];
  readonly rejected: string[];
  readonly lost: string[];
  /** Opens the transport, if it was started with `shut`. */
  open(): void;
}

/** Options of a transport that differ from the default. */
export interface TestNodeOptions extends Partial<HttpTransportOptions> {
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

/** The members of each test, and those of their addresses that have no node yet. */
const clusters = new WeakMap<object, { members: string[]; unused: string[] }>();

/** Starts a node, and closes it after the test. By default, the first five nodes of a test list each other. */
export async function startNode(
  context: Scope,
  { maxBytes = 262_144, shut = false, ...options }: TestNodeOptions = {},
): Promise<TestNode> {
  const received: string[] = [];
  const rejected: string[] = [];
  const lost: string[] = [];

  if (!clusters.has(context)) {
    const members = await freeAddresses(5);
    clusters.set(context, { members, unused: [...members] });
  }
  const { members, unused } = clusters.get(context)!;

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
