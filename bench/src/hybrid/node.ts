// One node in a process of its own, with its own limiter, connection to Redis and load. The load is an open loop:
// requests are sent when they are due, even if earlier ones are unanswered.

import { Redis } from "ioredis";
import type { Decision } from "tidegate";
import { importLibrary, patientOptionsOf } from "../against/checkout.ts";
import { createSchedule, type Schedule } from "../traffic/schedule.ts";
import { isAllowed } from "../verify.ts";
import {
  type Message,
  monotonicMs,
  type NodeOptions,
  type NodeReport,
  type Order,
  POLICIES,
  SOURCES,
} from "./orders.ts";

const { contender, redisPort, workload, checkout } = JSON.parse(process.argv[2]!) as NodeOptions;
const { createLimiter, tokenBucket } = (await importLibrary(
  checkout,
  ".",
)) as typeof import("tidegate");
const { redisStore } = (await importLibrary(
  checkout,
  "./redis",
)) as typeof import("tidegate/redis");
const { capacity, refillPerSecond } = workload;
const names = Array.from({ length: workload.keys }, (_, place) => `user:${1_000_000 + place}`);
/** After this many ticks of the microtask queue every contender has returned a decision from memory. */
const MICROTASKS = 4;

interface Decider {
  check(request: { readonly policy: string; readonly key: string }): Promise<Decision>;
  close(): Promise<unknown>;
}

const decider = contender === "recipe" ? createRecipe() : createShared(contender);
process.on("disconnect", () => process.exit());
process.on("message", (order: Order | "close") => {
  const answer: Promise<Message> =
    order === "close"
      ? decider.close().then(() => ({ kind: "closed" as const }))
      : run(order).then((report) => ({ kind: "report" as const, report }));
  answer.then(send, (error: unknown) => {
    send({ kind: "failed", message: error instanceof Error ? (error.stack ?? "") : String(error) });
  });
});
send({ kind: "ready" });

function policies(coordination: "local" | "central" | "hybrid") {
  const limits = [tokenBucket({ capacity, refill: `${refillPerSecond}/s` })];
  const shared = patientOptionsOf(checkout);
  const options = { coordination, limits, ...(coordination === "local" ? {} : shared) };
  return Object.fromEntries(POLICIES.map((name) => [name, options]));
}

function createShared(coordination: "central" | "hybrid"): Decider {
  // Another checkout may have no packages installed, so the client comes from this one.
  const client = new Redis({ port: redisPort, autoResendUnfulfilledCommands: false });
  const store = redisStore({ client });
  return createLimiter({ store, policies: policies(coordination) });
}

/** The usual recipe: a full bucket in each node, and the one in Redis only if that is empty. */
function createRecipe(): Decider {
  const own = createLimiter({ policies: policies("local") });
  const shared = createShared("central");
  return {
    async check(request) {
      const decision = await own.check(request);
      return decision.allowed ? decision : shared.check(request);
    },
    close: () => Promise.all([own.close(), shared.close()]),
  };
}

async function run(order: Order): Promise<NodeReport> {
  const schedule = createSchedule({ ...workload, ...order });
  const count = schedule.keys.length;
  const latencyMs = new Float64Array(count);
  const latenessMs = new Float64Array(count);
  const askedUs = new Uint32Array(count);
  const outcomes = new Uint8Array(count);
  let rejection: string | undefined;
  const startMs = performance.now() + (order.startMs - monotonicMs());
  const ask = async (index: number) => {
    const askedMs = performance.now();
    const sinceUs = Math.max((askedMs - startMs) * 1_000, 0);
    askedUs[index] = sinceUs;
    latenessMs[index] = Math.max(sinceUs - schedule.dueUs[index]!, 0) / 1_000;
    try {
      const decision = await decider.check({
        policy: order.policy,
        key: names[schedule.keys[index]!]!,
      });
      latencyMs[index] = performance.now() - askedMs;
      outcomes[index] = 2 * SOURCES.indexOf(decision.source) + (isAllowed(decision) ? 1 : 0);
    } catch (error) {
      rejection ??= String(error);
    }
  };
  const before = process.cpuUsage();
  await askWhenDue(schedule, startMs, ask);
  const { user, system } = process.cpuUsage(before);
  const { keys } = schedule;
  return {
    askedUs,
    keys,
    outcomes,
    rejection,
    cpuUs: user + system,
    latencyMs,
    latenessMs,
  };
}

/** Sends each request when it is due. Resolves when all are answered. */
function askWhenDue(
  { dueUs }: Schedule,
  startMs: number,
  ask: (index: number) => Promise<void>,
): Promise<void> {
  let next = 0;
  let unanswered = dueUs.length;
  return new Promise<void>((resolve) => {
    const answered = () => {
      unanswered -= 1;
      if (unanswered === 0) resolve();
    };
    // Use a timer of one millisecond. Busy waiting would take processor time from the other nodes and from Redis.
    const tick = async () => {
      while (next < dueUs.length && dueUs[next]! <= (performance.now() - startMs) * 1_000) {
        void ask(next).then(answered);
        next += 1;
        // Let a decision from memory return before the next request is sent.
        for (let hop = 0; hop < MICROTASKS; hop += 1) await undefined;
      }
      if (next < dueUs.length) setTimeout(tick, 1);
    };
    void tick();
  });
}

function send(message: Message): void {
  process.send!(message);
}
