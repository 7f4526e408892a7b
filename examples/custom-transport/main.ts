// Three limiters in one process that share a limit by gossip, over a custom transport. Nodes on a real network use
// httpTransport() instead: see docs/gossip.md.
// Run: npm run example -- custom-transport

import { setTimeout as sleep } from "node:timers/promises";
import { createLimiter, type Limiter, tokenBucket } from "tidegate";
import { gossip, type Transport } from "tidegate/gossip";

const ADDRESSES = ["a", "b", "c"];

/** The network: the receiver at each address. */
const receivers = new Map<string, (message: Uint8Array) => void>();

function createTransport(address: string): Transport {
  return {
    address,
    members: () => ADDRESSES,
    open: (receive) => void receivers.set(address, receive),
    // The network may lose, repeat and reorder messages. The sender reuses its buffer, so copy the message.
    send: (to, message) => {
      const copy = message.slice();
      setImmediate(() => receivers.get(to)?.(copy));
    },
    close: () => void receivers.delete(address),
  };
}

const limiters = new Map<string, Limiter>();
for (const address of ADDRESSES) {
  limiters.set(
    address,
    createLimiter({
      coordination: "gossip",
      // These messages never leave the process. On a network, pass a secret.
      gossip: gossip({ transport: createTransport(address), secret: false, interval: "50ms" }),
      policies: { api: { limits: [tokenBucket({ capacity: 30, refill: "1/h" })] } },
    }),
  );
}
const request = { policy: "api", key: "user:42" };

/** Waits until a node has received the others' counts and `left` units remain. */
async function hear(limiter: Limiter, left: number): Promise<void> {
  while ((await limiter.peek(request)).remaining !== left) await sleep(10);
}

// A new node first receives the counts of the others.
await Promise.all([...limiters.values()].map((limiter) => limiter.ping()));
let left = 30;
for (const [address, limiter] of limiters) {
  for (let turn = 0; turn < 3; turn += 1) {
    const { allowed } = await limiter.check(request);
    if (allowed) left -= 1;
  }
  await Promise.all([...limiters.values()].map((one) => hear(one, left)));
  process.stdout.write(
    `${address} received three requests; ${left} units are left on every node\n`,
  );
}
await Promise.all([...limiters.values()].map((limiter) => limiter.close()));
