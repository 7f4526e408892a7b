// One address of the service, behind a circuit breaker.

import type { CircuitChange, Telemetry } from "tidegate";
import { Circuit, systemRandom, type Timing } from "tidegate/internal";
import { messageOf } from "tidegate/validation";
import type { ClientSettings } from "./client-options.ts";
import { type BatchReply, isRefusal, type ServiceProblem } from "./protocol.ts";
import { IS_PROCESS } from "./runtime/platform.ts";
import { type BatchTransport, createTransport, isUnsent } from "./transport.ts";

/** Time to open a connection. A request goes on this long after its deadline, to keep its connection for the next. */
export const CONNECT_MS = 1_000;
/** In an edge runtime: time from the opening of a circuit to the next attempt. */
const RETRY_US = 1_000_000;

/** The service has not carried out the batch, so another address may receive it. */
export class RefusedError extends Error {}

export class Endpoint {
  /** Whether no batch has succeeded or failed yet. */
  isNew = true;
  /** The message of the last response with status 401. */
  rejection: string | undefined;
  circuit: Circuit;
  readonly url: string;
  readonly #deadlineMs: number;
  readonly #timing: Timing;
  readonly #telemetry: Telemetry;
  readonly #transport: BatchTransport;
  readonly #inFlight = new Set<AbortController>();
  /** In an edge runtime, while the circuit is open: when a call may try the address again. */
  #retryAtUs = Number.POSITIVE_INFINITY;

  constructor(url: string, settings: ClientSettings, timing: Timing, telemetry: Telemetry) {
    this.url = url;
    this.#deadlineMs = settings.deadlineMs;
    this.#timing = timing;
    this.#telemetry = telemetry;
    this.#transport = createTransport(url, settings);
    this.circuit = this.#createCircuit();
  }

  /** Returns whether a batch may be sent now. */
  admit(): boolean {
    if (this.circuit.state === "closed") return true;
    const now = this.#timing.clock.now();
    if (now < this.#retryAtUs) return false;
    this.#retryAtUs = now + RETRY_US;
    return true;
  }

  /** Counts a batch that was answered in time. */
  succeeded(generation: number): void {
    this.isNew = false;
    this.circuit.succeeded(generation);
    if (IS_PROCESS || this.circuit.state === "closed") return;
    this.circuit = this.#createCircuit();
    this.#changed({
      node: this.url,
      deadlineMs: this.#deadlineMs,
      state: "closed",
      reason: undefined,
    });
  }

  /** Counts a batch that failed. If it is the first, the address is probably wrong: the circuit opens at once. */
  failed(generation: number, reason: string): void {
    // An edge runtime would cancel the timer of the report.
    if (IS_PROCESS) this.circuit.report(new Error(reason));
    if (this.isNew) this.circuit.unreachable(reason);
    else this.circuit.failed(generation, reason);
    this.isNew = false;
  }

  /**
   * Sends calls, each in JSON.
   * @throws RefusedError, or another Error if the service may have carried them out.
   */
  async post(calls: readonly string[], catalogVersion = ""): Promise<BatchReply> {
    const body = `{"calls":[${calls.join()}],"catalogVersion":${JSON.stringify(catalogVersion)}}`;
    const { status, text } = await this.#request(body);
    const reply = parse(text);
    if (status === 200 && reply?.answers?.length === calls.length) return reply as BatchReply;
    const message = `HTTP ${status}: ${reply?.detail ?? "the response is not from Tidegate"}`;
    if (status === 401) this.rejection = message;
    throw status === 401 || isRefusal(reply) ? new RefusedError(message) : new Error(message);
  }

  close(): void {
    if (IS_PROCESS) {
      this.circuit.stop();
      for (const request of this.#inFlight) request.abort();
    }
    this.#transport.close();
  }

  async #request(body: string): ReturnType<BatchTransport["post"]> {
    const request = new AbortController();
    const timeoutMs = this.#deadlineMs + CONNECT_MS;
    const cancel = this.#timing.timer.after(timeoutMs, () => request.abort());
    // A request that an edge runtime cancels would stay in the set.
    if (IS_PROCESS) this.#inFlight.add(request);
    try {
      return await this.#transport.post(body, request.signal);
    } catch (error) {
      if (request.signal.aborted) throw new Error(`no answer within ${timeoutMs} ms`);
      // The message of fetch is "fetch failed". If a name has several addresses, that of node:http is empty.
      const cause = Object(error).cause ?? error;
      const reason = messageOf(cause) || cause.code;
      throw isUnsent(error) ? new RefusedError(reason) : new Error(reason);
    } finally {
      cancel();
      this.#inFlight.delete(request);
    }
  }

  #createCircuit(): Circuit {
    return new Circuit(this.url, this.#deadlineMs, {
      ...this.#timing,
      random: systemRandom,
      store: { ping: async () => void (await this.post([])) },
      telemetry: {
        circuitChanged: (change) => this.#changed(change),
        warned: (warning) => this.#telemetry.warned?.(warning),
      },
    });
  }

  #changed(change: CircuitChange): void {
    // An edge runtime would cancel the probes, and the circuit would stay open. There, one call a second is the probe.
    if (!IS_PROCESS && change.state === "open") {
      this.circuit.stop();
      this.#retryAtUs = this.#timing.clock.now() + RETRY_US;
    }
    this.#telemetry.circuitChanged?.(change);
  }
}

function parse(text: string): Partial<BatchReply & ServiceProblem> | undefined {
  try {
    return JSON.parse(text) ?? undefined;
  } catch {
    return undefined;
  }
}
