// One server of a story: a process with a limiter, which makes up the requests that its parent orders.

import { monitorEventLoopDelay } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { createLimiter, type PolicyOptions } from "tidegate";
import { gossip, httpTransport } from "tidegate/gossip";
import { redisStore } from "tidegate/redis";

export interface NodeSettings {
  readonly policy: PolicyOptions;
  readonly redis?: string;
  readonly peers?: { readonly port: number; readonly members: string[]; readonly secret: string };
}

export interface Traffic {
  /** The requests take these keys in turn. */
  readonly keys: readonly string[];
  readonly perSecond: number;
  readonly seconds: number;
}

const { policy, redis, peers }: NodeSettings = JSON.parse(process.argv[2]!);
let unreachable: readonly string[] = [];
const warnings = new Map<string, string>();
const pauses = monitorEventLoopDelay();

async function openGossip({ secret, port, members }: NonNullable<typeof peers>) {
  const transport = await httpTransport({ listen: `127.0.0.1:${port}`, members });
  const send = transport.send.bind(transport);
  transport.send = (to, message) => unreachable.includes(to) || send(to, message);
  return gossip({ transport, secret });
}

const limiter = createLimiter({
  policies: { api: policy },
  store: redis ? redisStore({ url: redis }) : undefined,
  gossip: peers && (await openGossip(peers)),
  // Some stories cause faults on purpose, so each story decides whether to print the warnings.
  telemetry: { onWarning: ({ code, message }) => void warnings.set(code, message) },
});

async function check(key: string) {
  const startMs = performance.now();
  const { allowed, source } = await limiter.check({ policy: "api", key });
  return { allowed, source, ms: performance.now() - startMs };
}

const commands = {
  async send({ keys, perSecond, seconds }: Traffic) {
    const startMs = performance.now();
    const answers = [];
    for (let sent = 0; sent < perSecond * seconds; sent += 1) {
      const aheadMs = startMs + (1_000 * sent) / perSecond - performance.now();
      if (aheadMs >= 1) await sleep(aheadMs);
      answers.push(check(keys[sent % keys.length]!));
    }
    return Promise.all(answers);
  },
  used: async (key: string) => (await limiter.usage({ policy: "api", key })).limits[0]!.used,
  /** Returns the warnings and the longest pause of this process since the last call. */
  async takeTrouble() {
    const trouble = { warnings: [...warnings], pauseMs: Math.round(pauses.max / 1e6) };
    warnings.clear();
    pauses.reset();
    return trouble;
  },
  /** From now on, messages to these peers are lost. */
  async cutOff(addresses: readonly string[]) {
    unreachable = addresses;
  },
};

export type Commands = typeof commands;
export type Answer = Awaited<ReturnType<typeof check>>;

process.on("message", async ([id, name, argument]: [number, keyof Commands, never]) => {
  process.send!([id, await commands[name](argument)]);
});
process.on("disconnect", () => process.exit());
// Waits for the connection to Redis, or for the counts of the peers.
await (peers ? limiter.ping() : limiter.peek({ policy: "api", key: "start" }));
pauses.enable();
process.send!([]);
