// Runs the trial of a subject, warms it up, and measures it.

import { setImmediate as nextTick } from "node:timers/promises";
import { RateLimiterRes } from "rate-limiter-flexible";
import { endedChildrenCpuMs, startCpuMeter } from "../process/cpu-time.ts";
import { IS_TRIAL } from "../process/trial.ts";
import { isAllowed, isDenial, TRIAL_LIMIT, verifyLimiter } from "../verify.ts";
import { AMPLE, type Case, inFlightOf, type Outcome, type Subject } from "./case.ts";
import type { Server } from "./server.ts";

/** A warm-up ends after this multiple of its processor time, because some callers mostly wait. */
const WARM_UP_PATIENCE = 6;
const WARM_UP_STEP_MS = 10;
/** V8 optimizes a function after some thousand calls. Until then, a reservation takes three times as long. */
const WARM_UP_REQUESTS = 20_000;
const MIN_WARM_UP_MS = 100;
/** The event loop gets a turn about this often, so that a limiter's timers run as in an application. */
const BATCH_MS = 2;

export class Load {
  readonly #case: Case;
  readonly #subject: Subject;
  readonly #serverPids: readonly number[];
  #sent = 0;
  #batch: number;

  static async open(
    measured: Case,
    { isPeer, checkout, server }: { isPeer: boolean; checkout: string; server: Server },
  ): Promise<Load> {
    const { input, expects = "allowed" } = measured;
    const id = `s${crypto.randomUUID().slice(0, 8)}`;
    const keys = Array.from({ length: input.keys }, (_, index) => `${id}:${1_000_000 + index}`);
    const limit = IS_TRIAL || expects !== "allowed" ? TRIAL_LIMIT : AMPLE;
    const { open } = isPeer ? measured.peer! : measured;
    return new Load(measured, await open({ checkout, input, limit, keys, id, server }), server);
  }

  private constructor(measured: Case, subject: Subject, server: Server | undefined) {
    this.#case = measured;
    this.#subject = subject;
    this.#serverPids = subject.serverPid === undefined ? (server?.pids ?? []) : [subject.serverPid];
    this.#batch = inFlightOf(measured);
  }

  async verify(name: string): Promise<void> {
    await (this.#subject.trial?.() ?? verifyLimiter(name, () => this.#isAllowed(0)));
  }

  /** Visits each key, and sends requests until the code is warm, or this process or its server has spent `cpuMs`. */
  async warmUp(cpuMs: number): Promise<void> {
    const { input, expects } = this.#case;
    if (expects === "denied" && this.#sent === 0) {
      await Promise.all(Array.from({ length: input.keys }, (_, index) => this.#exhaust(index)));
    }

    const readTimes = this.#startMeter();
    const deadline = unhinderedMs() + WARM_UP_PATIENCE * cpuMs;
    const lastRequest = this.#sent + WARM_UP_REQUESTS;
    const isCold = () => {
      const spentMs = Math.max(...readTimes()) / 1_000;
      const isEnough = this.#sent >= lastRequest && spentMs >= MIN_WARM_UP_MS;
      return !isEnough && spentMs < cpuMs && unhinderedMs() < deadline;
    };
    while (this.#sent < input.keys || isCold()) await this.#sendFor(WARM_UP_STEP_MS);
  }

  /** Returns the processor time of a request, and its scripts. */
  async measure(sliceMs: number): Promise<{ us: number; scripts: number }> {
    const { timed } = this.#case.via;
    const { keysPerCall = 1, countScripts = () => 0 } = this.#subject;
    const [firstRequest, firstScript] = [this.#sent, countScripts()];

    const readTimes = this.#startMeter();
    await this.#sendFor(sliceMs);
    const [callerUs, serverUs] = readTimes();
    const us = (timed === "server" ? 0 : callerUs) + (timed === "caller" ? 0 : serverUs);

    const requests = this.#sent - firstRequest;
    return { us: us / requests / keysPerCall, scripts: (countScripts() - firstScript) / requests };
  }

  /** Returns a function that reads the microseconds since this call. Reading them is not part of the caller's. */
  #startMeter(): () => [callerUs: number, serverUs: number] {
    const readServerUs = startCpuMeter(this.#serverPids);
    const startUs = 1_000 * endedChildrenCpuMs() + ownCpuUs();
    return () => [ownCpuUs() + 1_000 * endedChildrenCpuMs() - startUs, readServerUs()];
  }

  async #sendFor(durationMs: number): Promise<void> {
    const inFlight = inFlightOf(this.#case);
    const deadline = unhinderedMs() + durationMs;
    while (unhinderedMs() < deadline) {
      const end = this.#sent + this.#batch;
      const startMs = performance.now();
      await Promise.all(Array.from({ length: inFlight }, () => this.#sendUntil(end)));
      if (performance.now() - startMs < BATCH_MS) this.#batch *= 2;
      await nextTick();
    }
  }

  /** Does not use #isAllowed, whose extra promise would be a large part of a check in memory. */
  async #sendUntil(end: number): Promise<void> {
    const { call } = this.#subject;
    const { keys } = this.#case.input;
    const expected = this.#case.expects !== "denied";
    while (this.#sent < end) {
      let allowed: boolean;
      try {
        allowed = readOutcome(await call(this.#sent++ % keys));
      } catch (reason) {
        allowed = readRejection(reason);
      }
      if (allowed !== expected) throw new Error(`a request was ${allowed ? "allowed" : "denied"}`);
    }
  }

  #isAllowed(index: number): Promise<boolean> {
    return this.#subject.call(index).then(readOutcome, readRejection);
  }

  async #exhaust(index: number): Promise<void> {
    for (let sent = 0; sent <= TRIAL_LIMIT; sent += 1) await this.#isAllowed(index);
  }
}

function readOutcome(outcome: Outcome): boolean {
  if (typeof outcome === "boolean") return outcome;
  return outcome instanceof RateLimiterRes || isAllowed(outcome);
}

function readRejection(reason: unknown): false {
  if (isDenial(reason)) return false;
  throw reason;
}

/** A clock that stops while this process waits for a core, so that a busy machine shortens no warm-up. */
function unhinderedMs(): number {
  return ownCpuUs() / 1_000 + performance.eventLoopUtilization().idle;
}

function ownCpuUs(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}
