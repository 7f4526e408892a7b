// Checks regularly whether the store answers, for readiness and the log. Requests never wait for these pings.

import { reasonOf } from "tidegate/internal/options";
import type { Timers } from "tidegate-control/base";

/** Interval between pings. */
export const PING_EVERY_MS = 1_000;
/** The interval while Redis answers the polls of the log. Those only read, so they miss a Redis that is full. */
const POLLED_PING_MS = 10_000;
/** Time after which a ping without an answer marks the store as unavailable. */
export const PING_TIMEOUT_MS = 1_000;
/** Time after which a ping without an answer is abandoned and the next one is sent. */
const PING_ABANDONED_MS = 5_000;
/** Tells reasons apart, such as WRONGPASS, OOM or TLS. Timeouts and errors of the network are one reason. */
const REPLY_CODE = /\b(?!E[A-Z]{3})[A-Z]{3,}\b/;

/** "unknown" until the first ping succeeds, fails or times out. */
export type StoreState = "unknown" | "reachable" | "unavailable";

export type StoreWatch = Readonly<ReturnType<typeof watchStore>>;

export interface StoreWatchOptions {
  /** Resolves if the store can decide; rejects otherwise. */
  readonly ping: () => Promise<void>;
  readonly timers: Timers;
  /** Called on each change of state, and once for each further reason of an outage, with the error of the ping. */
  readonly changed: (state: StoreState, cause: unknown) => void;
}

/** Starts the pings; the first one is sent immediately. */
export function watchStore({ ping, timers, changed }: StoreWatchOptions) {
  const watch = {
    state: "unknown" as StoreState,
    /** Time of the last change of state. */
    since: timers.timestamp(),
    /** Why the last ping failed; undefined if it did not. */
    reason: undefined as string | undefined,
    check,
    relyOn(other: typeof poller) {
      poller = other;
    },
    stop,
  };
  let stopped = false;
  let lastPing = 0;
  let pingedAtMs = 0;
  let poller: { readonly answeredAtMs: number } | undefined;
  /** The codes that were reported since the last change of state. */
  const reported = new Set<string | undefined>();
  let pending: Promise<boolean> | undefined;

  function become(next: StoreState, cause: unknown): void {
    if (stopped) return;
    watch.reason = next === "reachable" ? undefined : reasonOf(cause);
    if (next !== watch.state) {
      watch.state = next;
      watch.since = timers.timestamp();
      reported.clear();
    }
    const code = REPLY_CODE.exec(watch.reason ?? "")?.[0];
    if (reported.has(code)) return;
    reported.add(code);
    changed(next, cause);
  }

  async function send(id: number): Promise<boolean> {
    let cause: unknown;
    let reachable = true;
    try {
      await ping();
    } catch (error) {
      cause = error;
      reachable = false;
    }
    // The result of an abandoned ping is out of date.
    if (id === lastPing) {
      pending = undefined;
      become(reachable ? "reachable" : "unavailable", cause);
    }
    return reachable;
  }

  /** Sends a ping, or joins the one in flight. Resolves to whether the store answers in time. */
  function check(): Promise<boolean> {
    const sentMs = timers.now();
    if (pending !== undefined && sentMs - pingedAtMs < PING_ABANDONED_MS) return pending;
    lastPing += 1;
    pingedAtMs = sentMs;
    pending = withTimeout(send(lastPing), timers, () => {
      become("unavailable", new Error(`no answer within ${PING_TIMEOUT_MS} ms`));
    });
    return pending;
  }

  function stop(): void {
    stopped = true;
    cancel();
  }

  const cancel = timers.every(PING_EVERY_MS, () => {
    const nowMs = timers.now();
    const isAnswering = poller && nowMs - poller.answeredAtMs < PING_EVERY_MS;
    if (!isAnswering || watch.state !== "reachable" || nowMs - pingedAtMs >= POLLED_PING_MS)
      check();
  });
  check();
  return watch;
}

/** Resolves to the answer of a ping; after the timeout, calls `missed` and resolves to false. */
function withTimeout(
  answer: Promise<boolean>,
  timers: Timers,
  missed: () => void,
): Promise<boolean> {
  return new Promise((resolve) => {
    let cancel = timers.after(PING_TIMEOUT_MS, () => {
      // After a pause of the process, the timeout fires before the answer in the socket is read. So read it first.
      cancel = timers.after(1, () => {
        missed();
        resolve(false);
      });
    });
    answer.then((reachable) => {
      cancel();
      resolve(reachable);
    });
  });
}
