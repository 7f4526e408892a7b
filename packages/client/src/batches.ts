// Sends the calls of one tick of the event loop together, to the first endpoint that is available. The timeout
// bounds the silence of the service. No call is sent again if the service may have carried it out.

import { type CheckRequest, TidegateError } from "tidegate";
import { fieldsOf, PendingCall, Timeout, type Timing } from "tidegate/internal";
import { requestError } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { CONNECT_MS, type Endpoint, RejectedError } from "./endpoint.ts";
import type { Mirror } from "./mirror.ts";
import { type BatchAnswer, type BatchReply, MAX_BYTES, MAX_CALLS } from "./protocol.ts";
import { IS_PROCESS } from "./runtime/platform.ts";

interface OpenBatch {
  /** In JSON. */
  readonly calls: string[];
  requests: number;
  bytes: number;
  readonly reply: Promise<BatchReply>;
  /** The last request, which goes on after the timeout. */
  posted?: Promise<BatchReply>;
}

/** No endpoint has answered a batch. */
export class UnavailableError extends TidegateError {
  readonly #rest: Batches | undefined;

  constructor(reasons: readonly string[], rest?: Batches) {
    super("STORE_UNAVAILABLE", `the service is unavailable (${reasons.join("; ")})`);
    this.#rest = rest;
  }

  /** Sends a peek to the endpoints that the batch has not tried. Returns undefined if none answers in time. */
  async peek(request: CheckRequest): Promise<BatchAnswer | undefined> {
    return this.#rest?.send({ method: "peek", body: fieldsOf(request) }, 1).catch(() => undefined);
  }
}

/** The parts of a client that all its batches share. */
export interface BatchContext {
  readonly mirror: Mirror;
  readonly timing: Timing;
  /** Returns the number of calls that were answered at full load. */
  busyAnswers(): number;
}

export class Batches {
  readonly endpoints: readonly Endpoint[];
  readonly #context: BatchContext;
  readonly #timeoutMs: number;
  readonly #inFlight = new Set<Promise<BatchReply>>();
  /** The batch that accepts further calls. */
  #open: OpenBatch | undefined;
  /** By endpoint: the batches that try it first. */
  readonly #preferring = new Map<string, Batches>();

  constructor(endpoints: readonly Endpoint[], context: BatchContext, timeoutMs: number) {
    this.endpoints = endpoints;
    this.#context = context;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Sends a call with this number of requests.
   * @param late receives the answer if it arrives after the timeout, or an empty one if it is lost.
   * @param waitsOn whether to return a late answer instead. The caller then needs a timeout of its own.
   * @throws TidegateError STORE_UNAVAILABLE without an answer in time; INVALID_REQUEST if the call is too large.
   */
  async send(
    call: object,
    requests: number,
    late?: (answer: BatchAnswer) => void,
    waitsOn = false,
  ): Promise<BatchAnswer> {
    const json = JSON.stringify(call);
    // A code unit has at most three bytes.
    const bytes = json.length < 1_000 ? 3 * json.length : new TextEncoder().encode(json).length;
    if (bytes > MAX_BYTES)
      throw requestError("requests", `at most ${MAX_BYTES} bytes in JSON`, bytes);
    const count = Math.max(requests, 1);
    let batch = this.#open;
    if (
      batch === undefined ||
      batch.requests + count > MAX_CALLS ||
      batch.bytes + bytes > MAX_BYTES
    ) {
      batch = this.#begin();
    }
    batch.requests += count;
    batch.bytes += bytes;
    const index = batch.calls.push(json) - 1;
    try {
      return (await batch.reply).answers[index]!;
    } catch (error) {
      const lateAnswer = batch.posted?.then(
        ({ answers }) => answers[index]!,
        (cause) => {
          if (!(cause instanceof RejectedError)) late?.({});
          throw error;
        },
      );
      if (waitsOn && lateAnswer) return lateAnswer;
      lateAnswer?.then(late, () => undefined);
      throw error;
    }
  }

  /** Returns batches that try this endpoint before the others. */
  preferring(url: string | undefined): Batches {
    if (url === undefined || url === this.endpoints[0]!.url) return this;
    const order = this.endpoints.toSorted((a, b) => Number(b.url === url) - Number(a.url === url));
    const batches = this.#preferring.get(url) ?? new Batches(order, this.#context, this.#timeoutMs);
    this.#preferring.set(url, batches);
    return batches;
  }

  /** Resolves when the service has answered the batch of this tick, which may be empty. Rejects like `send`. */
  async ping(): Promise<void> {
    await (this.#open ?? this.#begin()).reply;
  }

  /** If the endpoint in use is new, and so has more time: returns a promise for the end of the batches in flight. */
  connecting(): Promise<void> | undefined {
    if (!this.endpoints.find(({ circuit }) => !circuit.isOpen)?.isNew) return undefined;
    return Promise.allSettled(this.#inFlight).then(() => undefined);
  }

  async close(): Promise<void> {
    const all = [this, ...this.#preferring.values()];
    await Promise.allSettled(all.flatMap((batches) => [...batches.#inFlight]));
    for (const endpoint of this.endpoints) endpoint.close();
  }

  #begin(): OpenBatch {
    const reply = new Promise<BatchReply>((resolve) => {
      this.#context.timing.scheduler.afterTick(() => {
        if (this.#open === batch) this.#open = undefined;
        resolve(this.#exchange(batch).finally(() => this.#inFlight.delete(reply)));
      });
    });
    const batch: OpenBatch = { calls: [], requests: 0, bytes: 0, reply };
    // A batch that an edge runtime cancels would stay in the set.
    if (IS_PROCESS) this.#inFlight.add(reply);
    this.#open = batch;
    return batch;
  }

  async #exchange(batch: OpenBatch): Promise<BatchReply> {
    const { timing, busyAnswers } = this.#context;
    const { clock } = timing;
    const answersBefore = busyAnswers();
    const reasons: string[] = [];
    let spentMs = 0;
    for (const [index, endpoint] of this.endpoints.entries()) {
      const leftMs = Math.max(this.#timeoutMs, endpoint.isNew ? CONNECT_MS : 0) - spentMs;
      if (leftMs <= 0) break;
      const { generation, reason } = endpoint.circuit;
      if (!endpoint.maySend()) {
        reasons.push(`${endpoint.url}: ${reason}`);
        continue;
      }
      const startedAt = clock.now();
      try {
        const reply = await this.#post(endpoint, batch, leftMs);
        endpoint.succeeded(generation);
        return reply;
      } catch (error) {
        // If other calls of its burst were answered, the service is only busy, and the circuit must stay closed.
        if (error instanceof RejectedError || busyAnswers() === answersBefore)
          endpoint.failed(generation, messageOf(error));
        reasons.push(`${endpoint.url}: ${messageOf(error)}`);
        spentMs += Math.max(Math.ceil((clock.now() - startedAt) / 1_000), 0);
        if (error instanceof RejectedError || batch.calls.length === 0) continue;
        // The endpoint may have carried the calls out, so they are not sent again.
        const restMs = this.#timeoutMs - spentMs;
        if (restMs <= 0) break;
        const later = this.endpoints.slice(index + 1);
        throw new UnavailableError(reasons, new Batches(later, this.#context, restMs));
      }
    }
    throw new UnavailableError(reasons);
  }

  #post(endpoint: Endpoint, batch: OpenBatch, timeoutMs: number): Promise<BatchReply> {
    const { mirror, timing } = this.#context;
    const timeout = new Timeout(timeoutMs, { ...timing, store: { connecting: () => undefined } });
    batch.posted = endpoint.post(batch.calls, mirror.version).then((reply) => {
      if (endpoint !== this.endpoints[0])
        for (const answer of reply.answers) answer.url = endpoint.url;
      if (reply.catalog !== undefined) mirror.update(reply.catalog);
      return reply;
    });
    return new PendingCall(timeout, BATCHES, batch).wait(batch.posted);
  }
}

const BATCHES = {
  fallback(_batch: OpenBatch, error: Error): BatchReply {
    throw error;
  },
};
