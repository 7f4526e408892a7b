// Three limiters in one process that share a limit by gossip, over a custom transport. Nodes on a real network use
// httpTransport() instead: see docs/gossip.md.
// Run: npm run example -- custom-transport

import { setTimeout as sleep } from "node:timers/promises";
import { createLimiter, type Limiter, tokenBucket } from "tidegate";
import { gossip, type Transport } from "tidegate/gossip";

const ADDRESSES = ["a", "b", "c"];
const CAPACITY = 30;
const REQUEST = { policy: "api", key: "user:42" };

/** The network: the receiver at each address. */
const receivers = new Map<string, (message: Uint8Array) => void>();

function createTransport(address: string): Transport {
  return {
    address,
    members: () => ADDRESSES,
    open(receive) {
      receivers.set(address, receive);
    },
    // The network may lose, repeat and reorder messages. The sender reuses its buffer, so copy the message.
    send(to, message) {
      const copy = message.slice();
      setImmediate(() => receivers.get(to)?.(copy));
    },
    close() {
      receivers.delete(address);
    },
  };
}

function createNode(address: string): Limiter {
  return createLimiter({
    coordination: "gossip",
    // These messages never leave the process. On a network, pass a secret.
    gossip: gossip({ transport: createTransport(address), secret: false, interval: "50ms" }),
    policies: { api: { limits: [tokenBucket({ capacity: CAPACITY, refill: "1/h" })] } },
  });
}

/** Waits until a node has received the counts of the others. */
async function waitForRemaining(limiter: Limiter, remaining: number): Promise<void> {
  while ((await limiter.peek(REQUEST)).remaining !== remaining) await sleep(10);
}

const nodes = ADDRESSES.map((address) => ({ address, limiter: createNode(address) }));
// A new node first receives the counts of the others.
await Promise.all(nodes.map(({ limiter }) => limiter.ping()));

let remaining = CAPACITY;
for (const { address, limiter } of nodes) {
  for (let sent = 0; sent < 3; sent += 1) {
    const { allowed } = await limiter.check(REQUEST);
    if (allowed) remaining -= 1;
  }

  await Promise.all(nodes.map((node) => waitForRemaining(node.limiter, remaining)));
  console.log(`${address} received three requests; ${remaining} units are left on every node`);
}

await Promise.all(nodes.map(({ limiter }) => limiter.close()));
