// The requests of this process that wait in schedule(). Each stands in the FIFO wait queue of one of its keys: the last
// one that denied it. So a key that is exhausted holds up no other key. Only the head of a queue asks the limiter,
// unless the limits have room for more (send-window.ts).
// A list that moves on keeps its position in its earlier queues for a while. Otherwise it might never find all keys
// free.

import { LinkedList } from "../../algorithms/state/linked-list.ts";
import type { Decision } from "../../decisions/decision.ts";
import type { CheckRequest, ScheduleOptions } from "../../limiter.ts";
import { withResolvers } from "../../platform/es2024.ts";
import { IS_WORKER } from "../../platform/node-module.ts";
import type { Timer } from "../../ports/timer.ts";
import { Forecast, type Step } from "./forecast.ts";
import { keyOfQueue } from "./queue-name.ts";
import { type QueuedJob, type Reply, SendWindow } from "./send-window.ts";

/** A forecast visits each waiter, so a queue that moves fast gets the next one only after this time for each. */
const FORECAST_PAUSE_US = 100;
/** A queue follows the pace of its last denial for this long. The next denial then shows a changed rate. */
const PACE_VALID_US = 1_000_000;
/** A shorter round trip costs no slot, because a job may start that early under a fast pace. */
const DISTANT_US = 5_000;

export interface WaitQueue {
  readonly name: string;
  /** In the order of arrival. An array would take quadratic time for a long queue. */
  readonly waiters: LinkedList<Waiter>;
  readonly window: SendWindow;
  /** The last denial at this key; undefined once the first waiter asks again. */
  denial?: Decision | undefined;
  /** Follows from `denial`, and is valid only with it. */
  forecast?: Forecast | undefined;
  nextForecastUs: number;
  /** The time for each unit, from the last denial. */
  pace?: { readonly unitUs: number; readonly untilUs: number };
  /** When to send the call that reaches the store with the next slot. */
  callUs: number;
  /** The round trip of its last call. */
  tripUs: number;
}

export class Waiter implements QueuedJob {
  /** The names of its queues, by request. */
  readonly names: readonly string[];
  readonly arrival: number;
  requests: readonly CheckRequest[] = [];
  isList = false;
  ttl: ScheduleOptions["ttl"];
  /** The start and the end of its `maxWait`. */
  sinceUs = 0;
  untilUs = Number.POSITIVE_INFINITY;
  /** Set if its turn comes after that: the denial of its queue, and its earliest start. */
  late: { readonly denial: Decision; readonly turnUs: number } | undefined;
  queue: WaitQueue | undefined;
  before: Waiter | undefined;
  after: Waiter | undefined;
  /** Whether it has a call in the send window of its queue. */
  isAsking = false;
  /** Whether `wake` was called since the last pause. */
  isWoken = false;
  /** For a list: the milliseconds for which each key has denied it. */
  waitedMs: Map<string, number> | undefined;
  /** Each gives up one of its positions in other queues. */
  releases: (() => void)[] | undefined;
  #resume: (() => void) | undefined;

  constructor(names: readonly string[], arrival: number) {
    this.names = names;
    this.arrival = arrival;
  }

  /** Its positions in other queues share this function. In a Worker, `aliveUs` is the time of its last heartbeat. */
  readonly wake: { (): void; aliveUs?: number } = () => {
    this.isWoken = true;
    this.#resume?.();
  };

  addWait(name: string, ms: number): void {
    this.waitedMs ??= new Map();
    this.waitedMs.set(name, (this.waitedMs.get(name) ?? 0) + Math.max(ms, 0));
  }

  /** Waits for `wake`, but no longer than `ms`. */
  async pause(timer: Timer, ms?: number): Promise<void> {
    if (!this.isWoken) {
      const { promise, resolve } = withResolvers<void>();
      this.#resume = resolve;
      const cancel = ms === undefined ? undefined : timer.after(ms, resolve);
      await promise;
      cancel?.();
    }
    this.isWoken = false;
  }
}

export class WaitQueues {
  readonly #queues = new Map<string, WaitQueue>();
  /** The same queues, by "policy:key". */
  readonly #byKey = new Map<string, WaitQueue[]>();
  /** Number of waiters in all queues. */
  size = 0;

  /** Returns the head of one of the waiter's queues, if that came earlier. */
  ahead({ names, arrival }: Waiter): Waiter | undefined {
    return names.map((name) => this.first(name)).find((head) => head && head.arrival < arrival);
  }

  first(name: string): Waiter | undefined {
    return this.#queues.get(name)?.waiters.first;
  }

  /**
   * Moves a waiter to the queue that holds it up, if there is one.
   * @returns when it may ask: at once, at a later time, or Infinity if it must wait to be woken.
   */
  lineUp(waiter: Waiter, nowUs: number): number {
    const behind = waiter.names
      .map((name) => this.#queues.get(name))
      .filter((queue): queue is WaitQueue => queue !== undefined && hasEarlierHead(queue, waiter));

    for (const queue of behind) {
      const sendUs = findSendTimeUs(queue, waiter);
      if (sendUs > nowUs) {
        this.join(waiter, queue.name);
        return sendUs;
      }
    }

    this.join(waiter, (waiter.queue ?? behind[0])?.name ?? waiter.names[0]!);
    return nowUs;
  }

  /** Makes the call of a waiter, and lets the next one follow if there is room. See SendWindow.ask(). */
  async ask(waiter: Waiter, nowUs: number, call: () => Promise<Reply>): Promise<Reply | undefined> {
    const { queue } = waiter;
    if (queue === undefined) return call();

    queue.denial = undefined;
    // A Worker may cancel the request of any job without notice, so no job may depend on the call of another.
    if (IS_WORKER) return call();

    waiter.isAsking = true;
    const reply = queue.window.ask(waiter, nowUs, call);

    const next = findNextToAsk(queue);
    if (next && findSendTimeUs(queue, next) < Number.POSITIVE_INFINITY) next.wake();

    try {
      return await reply;
    } finally {
      waiter.isAsking = false;
    }
  }

  /** Moves a waiter to its position in a queue. */
  join(waiter: Waiter, name: string): void {
    if (waiter.queue?.name === name) return;
    this.leave(waiter);
    const queue = this.#queues.get(name) ?? this.#open(name);
    let before = queue.waiters.last;
    while (before !== undefined && before.arrival > waiter.arrival) before = before.before;
    queue.waiters.insertAfter(before, waiter);
    this.size += 1;
    waiter.queue = queue;
    if (waiter.after === undefined) {
      // A reset, a refund or a raised limit may have come since the forecast.
      const canRenew =
        waiter.sinceUs >= queue.nextForecastUs && waiter.untilUs - waiter.sinceUs > queue.tripUs;
      wakeIfLate(waiter, canRenew);
    }
  }

  /** Records why a waiter waits in its queue, and wakes the later ones that cannot wait for their turn. */
  recordDenial(first: Waiter, denial: Decision, step: Step, askedUs: number): void {
    const queue = first.queue!;
    const dueUs = askedUs + 1_000 * denial.retryAfterMs!;
    queue.denial = denial;
    queue.forecast = undefined;
    if (step.stepUnits === 1)
      queue.pace = { unitUs: step.stepUs!, untilUs: askedUs + PACE_VALID_US };
    if (denial.onlyHeld || dueUs < queue.nextForecastUs) return;
    queue.forecast = new Forecast({ dueUs, cost: costInQueue(first) }, step);
    queue.forecast.add(first, costInQueue(first));
    queue.nextForecastUs = askedUs;
    for (let waiter = first.after; waiter; waiter = waiter.after) {
      wakeIfLate(waiter);
      queue.nextForecastUs += FORECAST_PAUSE_US;
    }
  }

  /** Passes a denial that ends a wait on to the equal requests right behind. They would get it one by one. */
  shareDenial(first: Waiter, denial: Decision, askedUs: number): void {
    if (denial.onlyHeld || denial.retryAfterMs === null || denial.parts) return;
    const turnUs = askedUs + 1_000 * denial.retryAfterMs;
    for (let waiter = first.after; waiter && waiter.untilUs < turnUs; waiter = waiter.after) {
      if (termsOf(waiter) !== termsOf(first)) return;
      waiter.late = { denial, turnUs };
      waiter.wake();
    }
  }

  /**
   * Times the next call of a queue. A wait counts from the sending of a call, or each gap would grow by a round trip.
   * @returns the milliseconds until that call.
   */
  timeNextCall(first: Waiter, { answer, askedUs, answeredUs: nowUs }: Reply): number {
    const { queue } = first;
    if (!queue) return 0;
    const unitUs = queue.pace && nowUs < queue.pace.untilUs ? queue.pace.unitUs : 0;
    const waitUs = answer.allowed ? costInQueue(first) * unitUs : 1_000 * answer.retryAfterMs!;
    // If this call was slow by chance, its round trip would make the next one early.
    queue.callUs = nowUs + waitUs - Math.min(nowUs - askedUs, queue.tripUs);
    queue.tripUs = nowUs - askedUs;
    return (queue.callUs - nowUs) / 1_000;
  }

  /** Returns the time until the timed call, if the answer to an earlier one would come too late for it; else 0. */
  holdMs(first: Waiter, nowUs: number): number {
    const queue = first.queue!;
    const earlyUs = queue.callUs - nowUs;
    return queue.tripUs > DISTANT_US && earlyUs > 0 && earlyUs < queue.tripUs
      ? Math.ceil(earlyUs / 1_000)
      : 0;
  }

  /** Keeps a position in the other queues of a list, each for as long as it has waited there. */
  keepPositions(waiter: Waiter, timer: Timer): void {
    this.releasePositions(waiter);
    const others = [...(waiter.waitedMs ?? [])].filter(([name]) => name !== waiter.queue!.name);
    waiter.releases = others.map(([name, ms]) => {
      const placeholder = Object.assign(new Waiter([], waiter.arrival), { wake: waiter.wake });
      this.join(placeholder, name);
      const cancel = timer.after(Math.ceil(ms), () => this.leave(placeholder));
      return () => {
        cancel();
        this.leave(placeholder);
      };
    });
  }

  releasePositions({ releases = [] }: Waiter): void {
    for (const release of releases) release();
  }

  leave(waiter: Waiter): void {
    const { queue, before } = waiter;
    if (queue === undefined) return;
    queue.waiters.remove(waiter);
    // The forecast has counted its units.
    if (!waiter.late) queue.forecast = undefined;
    waiter.queue = undefined;
    this.size -= 1;
    if (queue.waiters.first === undefined) this.#close(queue);
    else if (before === undefined) findNextToAsk(queue)?.wake();
  }

  /** Lets the head of each queue of these keys ask again; by default, of all keys. */
  wake(keys: Iterable<string> = this.#byKey.keys()): void {
    for (const key of keys) {
      for (const { waiters } of this.#byKey.get(key) ?? []) {
        waiters.first!.wake();
        // A call in flight may still bring a denial from before the change.
        for (let next = waiters.first!.after; next?.isAsking; next = next.after) next.wake();
      }
    }
  }

  /** Whether one of a waiter's keys has several queues. */
  hasRivals({ names }: Waiter): boolean {
    return names.some((name) =>
      this.#byKey.get(keyOfQueue(name))?.some((queue) => queue.name !== name),
    );
  }

  #open(name: string): WaitQueue {
    const waiters = new LinkedList<Waiter>();
    const window = new SendWindow(name);
    const queue = {
      name,
      waiters,
      window,
      nextForecastUs: 0,
      callUs: 0,
      tripUs: Number.POSITIVE_INFINITY,
    };
    const key = keyOfQueue(name);
    this.#queues.set(name, queue);
    this.#byKey.set(key, [...(this.#byKey.get(key) ?? []), queue]);
    return queue;
  }

  #close(queue: WaitQueue): void {
    const key = keyOfQueue(queue.name);
    const others = this.#byKey.get(key)!.filter((other) => other !== queue);
    this.#queues.delete(queue.name);
    if (others.length > 0) this.#byKey.set(key, others);
    else this.#byKey.delete(key);
  }
}

function hasEarlierHead({ waiters }: WaitQueue, { arrival }: Waiter): boolean {
  return waiters.first !== undefined && waiters.first.arrival < arrival;
}

/** Returns the first waiter of a queue that has no call in flight. */
function findNextToAsk({ waiters }: WaitQueue): Waiter | undefined {
  let waiter = waiters.first;
  while (waiter?.isAsking) waiter = waiter.after;
  return waiter;
}

/** Returns when a waiter may ask beside the earlier ones of a queue. It never passes one that has to wait. */
function findSendTimeUs(queue: WaitQueue, waiter: Waiter): number {
  const next = findNextToAsk(queue);
  const isNext = next === undefined || next.arrival >= waiter.arrival;
  if (!isNext || queue.denial !== undefined) return Number.POSITIVE_INFINITY;
  return queue.window.findSendTimeUs(waiter);
}

/** @param canRenew wakes the first waiter instead, whose answer gives a new forecast. */
function wakeIfLate(waiter: Waiter, canRenew = false): void {
  const { denial, forecast, waiters } = waiter.queue!;
  if (!denial || !forecast || waiter.late) return;
  const turnUs = forecast.add(waiter, costInQueue(waiter));
  if (turnUs <= waiter.untilUs) return;
  if (canRenew) waiters.first!.wake();
  else {
    waiter.late = { denial, turnUs };
    waiter.wake();
  }
}

/** Returns the units that a waiter takes from the limits without a unit. */
function costInQueue({ requests, names, queue }: Waiter): number {
  const { cost } = requests[names.indexOf(queue!.name)] ?? { cost: 0 };
  return typeof cost === "number" ? cost : 1;
}

function termsOf({ requests }: Waiter): string {
  return JSON.stringify(requests.map(({ cost, plan, limits }) => [cost, plan, limits]));
}
