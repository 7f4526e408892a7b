// One server of an example with several nodes: a child process with a limiter. Its parent, start-node.ts, sends it
// commands, such as to simulate some traffic.

import { monitorEventLoopDelay } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { createLimiter, type PolicyOptions, type Source } from "tidegate";
import { gossip, httpTransport } from "tidegate/gossip";
import { redisStore } from "tidegate/redis";

export interface NodeSettings {
  readonly policy: PolicyOptions;
  /** The URL of a Redis. */
  readonly redis?: string;
  readonly peers?: GossipSettings;
}

interface GossipSettings {
  readonly port: number;
  readonly members: string[];
  readonly secret: string;
}

export interface Traffic {
  /** The requests take these keys in turn. */
  readonly keys: readonly string[];
  readonly perSecond: number;
  readonly seconds: number;
}

export interface Outcome {
  readonly allowed: boolean;
  readonly source: Source;
  /** The duration of the check. */
  readonly ms: number;
}

export type Commands = typeof commands;

/** A message from the parent. The reply has the same id. */
interface CommandMessage {
  readonly id: number;
  readonly name: keyof Commands;
  readonly argument: never;
}

const { policy, redis, peers }: NodeSettings = JSON.parse(process.argv[2]!);
const warningsByCode = new Map<string, string>();
const eventLoopDelay = monitorEventLoopDelay();
let unreachablePeers: readonly string[] = [];

const limiter = createLimiter({
  policies: { api: policy },
  store: redis ? redisStore({ url: redis }) : undefined,
  gossip: peers ? await openGossip(peers) : undefined,
  telemetry: {
    // Some examples cause faults on purpose, so each decides whether to print the warnings.
    onWarning({ code, message }) {
      warningsByCode.set(code, message);
    },
  },
});

const commands = {
  /** Checks requests at a steady rate, without waiting for earlier ones. */
  async send({ keys, perSecond, seconds }: Traffic): Promise<Outcome[]> {
    const startMs = performance.now();
    const outcomes = [];
    for (let sent = 0; sent < perSecond * seconds; sent += 1) {
      const aheadMs = startMs + (1_000 * sent) / perSecond - performance.now();
      if (aheadMs >= 1) await sleep(aheadMs);
      outcomes.push(check(keys[sent % keys.length]!));
    }
    return Promise.all(outcomes);
  },

  /** Returns the units that a key has used, by the count of this node. */
  async used(key: string) {
    const { limits } = await limiter.usage({ policy: "api", key });
    return limits[0]!.used;
  },

  /** Returns the warnings and the longest pause of this process since the last call. */
  async takeTrouble() {
    const trouble = {
      warnings: [...warningsByCode],
      pauseMs: Math.round(eventLoopDelay.max / 1e6),
    };
    warningsByCode.clear();
    eventLoopDelay.reset();
    return trouble;
  },

  /** From now on, messages to these peers are lost. */
  async cutOff(addresses: readonly string[]) {
    unreachablePeers = addresses;
  },
};

process.on("message", async ({ id, name, argument }: CommandMessage) => {
  process.send?.({ id, result: await commands[name](argument) });
});
process.on("disconnect", () => process.exit());

// Wait for the counts of the peers, or for the connection to Redis.
if (peers) await limiter.ping();
else await limiter.peek({ policy: "api", key: "start" });
eventLoopDelay.enable();
process.send?.("ready");

async function openGossip({ secret, port, members }: GossipSettings) {
  const transport = await httpTransport({ listen: `127.0.0.1:${port}`, members });

  // Simulate a partition by dropping messages.
  const send = transport.send.bind(transport);
  transport.send = (to, message) => unreachablePeers.includes(to) || send(to, message);
  return gossip({ transport, secret });
}

async function check(key: string): Promise<Outcome> {
  const startMs = performance.now();
  const { allowed, source } = await limiter.check({ policy: "api", key });
  return { allowed, source, ms: performance.now() - startMs };
}
