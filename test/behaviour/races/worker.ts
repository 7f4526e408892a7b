// One of the racing processes: a limiter with its own connection to the store at the URL in its first argument. Its
// parent controls it over IPC and may kill it at any moment. It ends when its parent ends.

import assert from "node:assert/strict";
import { flushCompileCache } from "node:module";
import {
  createLimiter,
  type Limiter,
  type ReserveOptions,
  type Store,
  TidegateError,
} from "tidegate";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { patiently } from "tidegate-test-support/patient-policies";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import type { Answer, Ask, WorkerCalls } from "tidegate-test-support/worker-calls";
import { BUDGETS, policies, QUOTAS } from "./policies.ts";

process.on("disconnect", () => process.exit());
extendTimeouts();
let limiter = await connect();
/** Functions that end the running work, by its name. */
const endWorkByName = new Map<string, () => void>();

/** The argument is the URL of Redis or PostgreSQL, or else the directory of SQLite. */
async function openStore(url: string): Promise<Store> {
  if (url.startsWith("redis")) return redisStore({ url });
  if (url.startsWith("postgres")) return (await import("tidegate/postgres")).postgresStore({ url });
  return (await import("tidegate/sqlite")).sqliteStore({ directory: url });
}

/** Returns a limiter that is connected, so that all calls of a race are in flight at once. */
async function connect(): Promise<Limiter> {
  // On a busy machine, a retry may wait for a new worker for longer than the default idTtl.
  const patientPolicies = Object.entries({ ...policies, ...BUDGETS, ...QUOTAS }).map(
    ([name, options]) => [name, patiently({ idTtl: "1h", ...options })] as const,
  );
  const opened = createLimiter({
    store: await openStore(process.argv[2]!),
    policies: Object.fromEntries(patientPolicies),
  });

  // Eight processes that start together keep a busy machine so busy that a connection may be late. In a Cluster, the
  // keys are on all masters.
  const policy = Object.keys(policies)[0]!;
  const requests = Array.from({ length: 30 }, (_, index) => ({ policy, key: `connect:${index}` }));
  await eventually(async () => {
    const decisions = await Promise.all(requests.map((request) => opened.peek(request)));
    for (const { source } of decisions) assert.equal(source, "store");
  });
  return opened;
}

/** Returns a call that takes `id` and `ttl` in its request, as the tests send them, and passes them on as options. */
function withInlineOptions<Name extends "check" | "reserve" | "refund">(
  name: Name,
): WorkerCalls[Name] {
  return (asked: object, options?: object) => {
    const call = limiter[name] as (asked: unknown, options: unknown) => never;
    if (Array.isArray(asked)) return call(asked, options);
    const { id, ttl, ...request } = asked as ReserveOptions;
    return call(request, name === "reserve" ? { id, ttl, ...options } : { id, ...options });
  };
}

/** A pending settlement has not reached the store yet. For the race, that is a call without an answer. */
const settle: WorkerCalls["settle"] = async (...args) => {
  const settlement = await limiter.settle(...args);
  if (settlement.pending) throw new TidegateError("STORE_UNAVAILABLE", "the settlement is pending");
  return settlement;
};

const calls: WorkerCalls = {
  peek: (...args) => limiter.peek(...args),
  usage: (request) => limiter.usage(request),
  extend: (...args) => limiter.extend(...args),
  check: withInlineOptions("check"),
  reserve: withInlineOptions("reserve"),
  refund: withInlineOptions("refund"),
  settle,
  release: async (held) => (await settle(held)).settled,
  // Runs a job that holds its permits until endWork() is called ("done"), or until it loses them ("lost").
  beginWork(request, name) {
    return limiter.schedule(request, async (_permit, signal) => {
      const ended = new Promise<"done" | "lost">((resolve) => {
        endWorkByName.set(name, () => resolve("done"));
        signal.addEventListener("abort", () => resolve("lost"), { once: true });
      });
      return ended.finally(() => endWorkByName.delete(name));
    });
  },
  isWorking: async (name) => endWorkByName.has(name),
  endWork: async (name) => endWorkByName.get(name)?.(),
  // A new limiter has no cached denials of the round before.
  async renew() {
    await limiter.close();
    limiter = await connect();
  },
};

/** The answers that have not been sent yet. Those of one turn of the event loop share a message. */
let answers: Answer[] = [];

/** Runs a call of the parent, and queues its result or error for the next message. */
async function answer({ id, method, args }: Ask): Promise<void> {
  const call = calls[method] as (...args: readonly unknown[]) => Promise<unknown>;
  const result = await call(...args).then(
    (value): Answer => ({ id, value }),
    (error: unknown): Answer => ({ id, error: describeError(error) }),
  );

  answers.push(result);
  const isSendScheduled = answers.length > 1;
  if (isSendScheduled) return;
  setImmediate(() => {
    process.send!(answers);
    answers = [];
  });
}

function describeError(error: unknown): NonNullable<Answer["error"]> {
  const code = error instanceof TidegateError ? error.code : "";
  return { code, message: String(error) };
}

process.on("message", (asks: Ask[]) => {
  // All calls start in one tick, so that they share a batch, as in a busy process.
  for (const ask of asks) void answer(ask);
});

// An empty message tells the parent that this worker is ready.
process.send!([]);
// Write Node's compile cache now, so that the next worker starts faster, since a killed process cannot.
flushCompileCache();
