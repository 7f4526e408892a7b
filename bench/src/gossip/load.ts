// The load on services with gossip, in a process of its own. Requests are sent when they are due; those of a few
// milliseconds share one CheckLimits call. A killed service gets no requests until the parent reports that it is back.

import { setTimeout as sleep } from "node:timers/promises";
import { encodeHeaders, Http2Connection } from "../grpc/http2-connection.ts";
import { encodeBatch, framed, readAllowed } from "../grpc/messages.ts";
import { createSchedule } from "../traffic/schedule.ts";
import type { LoadOrder, LoadReport } from "./load-orders.ts";
import { BATCH_MS, PER_SECOND, USER_NAMES, USERS } from "./scenario.ts";

const HEADERS = encodeHeaders("/tidegate.v1.RateLimiter/CheckLimits");
/** Highest number of requests in one call if the machine was busy. The service accepts up to 1,000. */
const MAX_IN_A_CALL = 500;
/** Outcome of an unanswered request. */
const NONE = 2;

/** One service and its requests. */
class Target {
  readonly askedUs: Uint32Array;
  readonly outcomes: Uint8Array;
  readonly keys: Uint32Array;
  readonly #dueUs: Uint32Array;
  readonly #host: string;
  readonly #port: number;
  #connection: Http2Connection | undefined;
  #next = 0;
  #latest = 0;
  readonly #open = new Set<Promise<void>>();

  constructor(order: LoadOrder, place: number) {
    const { targets, seed, durationMs } = order;
    const { host, port } = targets[place]!;
    const { dueUs, keys } = createSchedule({
      seed: seed * targets.length + place,
      perSecond: PER_SECOND / targets.length,
      durationMs,
      keys: USERS.keys,
      zipf: 0,
    });
    this.#host = host;
    this.#port = port;
    this.#dueUs = dueUs;
    this.keys = keys;
    this.askedUs = new Uint32Array(dueUs.length);
    this.outcomes = new Uint8Array(dueUs.length).fill(NONE);
  }

  /** Longest delay of a request, in milliseconds. */
  get latestMs(): number {
    return this.#latest / 1_000;
  }

  async connect(): Promise<void> {
    this.#connection = await Http2Connection.open(this.#port, this.#host);
  }

  /** Sends the requests that are due. */
  ask(nowUs: number): void {
    while (this.#dueUs[this.#next]! <= nowUs) {
      const from = this.#next;
      while (this.#dueUs[this.#next]! <= nowUs && this.#next - from < MAX_IN_A_CALL)
        this.#next += 1;
      if (this.#connection === undefined) continue;
      this.#latest = Math.max(this.#latest, nowUs - this.#dueUs[from]!);
      this.#call(this.#connection, from, nowUs);
    }
  }

  #call(connection: Http2Connection, from: number, nowUs: number): void {
    this.askedUs.fill(nowUs, from, this.#next);
    const keys = Array.from(this.keys.subarray(from, this.#next), (key) => USER_NAMES[key]!);
    const answered = connection.ask(HEADERS, framed(encodeBatch("users", keys))).then(
      (message) => void readAllowed(message, this.outcomes, from),
      () => {
        // The connection is closed, and its open requests stay unanswered.
        if (this.#connection === connection) this.#connection = undefined;
      },
    );
    this.#open.add(answered);
    void answered.then(() => this.#open.delete(answered));
  }

  async settled(): Promise<void> {
    await Promise.race([Promise.all(this.#open), sleep(1_000)]);
    this.#connection?.close();
  }
}

let targets: readonly Target[] = [];
process.on("disconnect", () => process.exit());
process.on("message", (message: LoadOrder | { readonly back: number }) => {
  if ("back" in message) void targets[message.back]!.connect();
  else void run(message);
});
process.send!("ready");

async function run(order: LoadOrder): Promise<void> {
  targets = order.targets.map((_, place) => new Target(order, place));
  await Promise.all(targets.map((target) => target.connect()));
  process.send!("started");
  const startedMs = performance.now();
  for (;;) {
    const nowMs = performance.now() - startedMs;
    if (nowMs >= order.durationMs) break;
    for (const target of targets) target.ask(Math.round(1_000 * nowMs));
    await sleep(BATCH_MS);
  }
  await Promise.all(targets.map((target) => target.settled()));
  const report: LoadReport = {
    answers: targets.map(({ askedUs, keys, outcomes }) => {
      const isAnswered = (_: number, index: number) => outcomes[index] !== NONE;
      return {
        askedUs: askedUs.filter(isAnswered),
        keys: keys.filter(isAnswered),
        allowed: outcomes.filter(isAnswered),
      };
    }),
    latestMs: Math.max(...targets.map(({ latestMs }) => latestMs)),
  };
  process.send!(report);
}
