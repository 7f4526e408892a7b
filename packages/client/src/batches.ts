// Sends the calls of one tick of the event loop together, to the first endpoint that is available. The timeout
// bounds the silence of the service. No call is sent again if the service may have carried it out.

import { type CheckRequest, TidegateError } from "tidegate";
import { type CallQueue, fieldsOf, PendingCall, Timeout, type Timing } from "tidegate/internal";
import { requestError } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { CONNECT_MS, type Endpoint, NotExecutedError } from "./endpoint.ts";
import type { Mirror } from "./mirror.ts";
import { type BatchAnswer, type BatchReply, MAX_BYTES, MAX_CALLS } from "./protocol.ts";
import { IS_PROCESS } from "./runtime/platform.ts";

/** If a call's timeout ends, whether it rejects, or waits for a late answer. The latter needs a timeout outside. */
export type AfterTimeout = "reject" | "keep-waiting";

/** Shorter JSON is not encoded to measure it. Each code unit is assumed to have the maximum of three bytes. */
const MIN_MEASURED_LENGTH = 1_000;

/** For `late`: the call was sent, and no answer will arrive. */
const LOST_ANSWER: BatchAnswer = {};

interface Batch {
  /** In JSON. */
  readonly calls: string[];
  requestCount: number;
  bytes: number;
  /** Settles within the timeout. */
  readonly reply: Promise<BatchReply>;
  /** The last HTTP request, which goes on after the timeout. */
  posted?: Promise<BatchReply>;
}

/** No endpoint has answered a batch. */
export class UnavailableError extends TidegateError {
  /** The endpoints that the batch has not tried, with the rest of its timeout. */
  readonly #untried: Batches | undefined;

  constructor(reasons: readonly string[], untried?: Batches) {
    super("STORE_UNAVAILABLE", `the service is unavailable (${reasons.join("; ")})`);
    this.#untried = untried;
  }

  /** Sends a peek to the endpoints that the batch has not tried. Returns undefined if none answers in time. */
  async peek(request: CheckRequest): Promise<BatchAnswer | undefined> {
    return this.#untried
      ?.send({ method: "peek", body: fieldsOf(request) }, 1)
      .catch(() => undefined);
  }
}

/** The parts of a client that all its batches share. */
export interface BatchContext {
  readonly mirror: Mirror;
  readonly timing: Timing;
  /** The queue in front of the batches. Its `busyAnswers` counts the calls that were answered at full load. */
  readonly queue: CallQueue;
}

/** Batches for one order of the endpoints. */
export class Batches {
  readonly endpoints: readonly Endpoint[];
  readonly #context: BatchContext;
  readonly #timeoutMs: number;
  readonly #inFlight = new Set<Promise<BatchReply>>();
  /** The batch that accepts further calls. */
  #open: Batch | undefined;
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
   * @throws TidegateError STORE_UNAVAILABLE without an answer in time; INVALID_REQUEST if the call is too large.
   */
  async send(
    call: object,
    requestCount: number,
    late?: (answer: BatchAnswer) => void,
    afterTimeout: AfterTimeout = "reject",
  ): Promise<BatchAnswer> {
    const json = JSON.stringify(call);
    const bytes = maxBytesOf(json);
    if (bytes > MAX_BYTES) {
      throw requestError("requests", `at most ${MAX_BYTES} bytes in JSON`, bytes);
    }

    const count = Math.max(requestCount, 1);
    const batch = this.#batchWithRoom(count, bytes);
    const index = batch.calls.length;
    batch.calls.push(json);
    batch.requestCount += count;
    batch.bytes += bytes;

    try {
      // An endpoint accepts only a reply with an answer for each call.
      return (await batch.reply).answers[index]!;
    } catch (error) {
      if (batch.posted === undefined) throw error;

      const lateAnswer = batch.posted.then(
        ({ answers }) => answers[index]!,
        (cause) => {
          if (!(cause instanceof NotExecutedError)) late?.(LOST_ANSWER);
          throw error;
        },
      );
      if (afterTimeout === "keep-waiting") return lateAnswer;
      lateAnswer.then(late, () => undefined);
      throw error;
    }
  }

  /** Returns batches that try this endpoint before the others. */
  preferring(url: string | undefined): Batches {
    if (url === undefined || url === this.endpoints[0]?.url) return this;

    let batches = this.#preferring.get(url);
    if (batches === undefined) {
      const preferred = this.endpoints.filter((endpoint) => endpoint.url === url);
      const others = this.endpoints.filter((endpoint) => endpoint.url !== url);
      batches = new Batches([...preferred, ...others], this.#context, this.#timeoutMs);
      this.#preferring.set(url, batches);
    }
    return batches;
  }

  /** Resolves when the service has answered the batch of this tick, which may be empty. Rejects like `send`. */
  async ping(): Promise<void> {
    await (this.#open ?? this.#begin()).reply;
  }

  /** If the endpoint in use is new, and so has more time: returns a promise for the end of the batches in flight. */
  connecting(): Promise<void> | undefined {
    const inUse = this.endpoints.find(({ circuit }) => !circuit.isOpen);
    if (!inUse?.isNew) return undefined;
    return Promise.allSettled(this.#inFlight).then(() => undefined);
  }

  async close(): Promise<void> {
    const all = [this, ...this.#preferring.values()];
    await Promise.allSettled(all.flatMap((batches) => [...batches.#inFlight]));
    for (const endpoint of this.endpoints) endpoint.close();
  }

  #batchWithRoom(requestCount: number, bytes: number): Batch {
    const open = this.#open;
    if (open === undefined) return this.#begin();

    const fits = open.requestCount + requestCount <= MAX_CALLS && open.bytes + bytes <= MAX_BYTES;
    return fits ? open : this.#begin();
  }

  /** Opens a batch, which is sent at the end of this tick. */
  #begin(): Batch {
    const reply = new Promise<BatchReply>((resolve) => {
      this.#context.timing.scheduler.afterTick(() => {
        if (this.#open === batch) this.#open = undefined;
        resolve(this.#exchange(batch).finally(() => this.#inFlight.delete(reply)));
      });
    });
    const batch: Batch = { calls: [], requestCount: 0, bytes: 0, reply };
    // A batch that an edge runtime cancels would stay in the set.
    if (IS_PROCESS) this.#inFlight.add(reply);
    this.#open = batch;
    return batch;
  }

  /** Tries the endpoints in order, within one timeout. */
  async #exchange(batch: Batch): Promise<BatchReply> {
    const { timing, queue } = this.#context;
    const { clock } = timing;
    const answersBefore = queue.busyAnswers;
    const reasons: string[] = [];
    let spentMs = 0;

    for (const [index, endpoint] of this.endpoints.entries()) {
      const leftMs = Math.max(this.#timeoutMs, endpoint.isNew ? CONNECT_MS : 0) - spentMs;
      if (leftMs <= 0) break;

      const { generation, reason } = endpoint.circuit;
      if (!endpoint.requestSend()) {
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
        const isOnlyBusy =
          !(error instanceof NotExecutedError) && queue.busyAnswers !== answersBefore;
        if (!isOnlyBusy) endpoint.failed(generation, messageOf(error));

        reasons.push(`${endpoint.url}: ${messageOf(error)}`);
        spentMs += Math.max(Math.ceil((clock.now() - startedAt) / 1_000), 0);
        if (error instanceof NotExecutedError || batch.calls.length === 0) continue;

        // The endpoint may have carried the calls out, so they are not sent again.
        const restMs = this.#timeoutMs - spentMs;
        if (restMs <= 0) break;
        const later = this.endpoints.slice(index + 1);
        throw new UnavailableError(reasons, new Batches(later, this.#context, restMs));
      }
    }
    throw new UnavailableError(reasons);
  }

  #post(endpoint: Endpoint, batch: Batch, timeoutMs: number): Promise<BatchReply> {
    const { mirror, timing } = this.#context;
    const timeout = new Timeout(timeoutMs, { ...timing, store: { connecting: () => undefined } });
    batch.posted = endpoint.post(batch.calls, mirror.version).then((reply) => {
      if (endpoint !== this.endpoints[0]) {
        for (const answer of reply.answers) answer.url = endpoint.url;
      }
      if (reply.catalog !== undefined) mirror.update(reply.catalog);
      return reply;
    });
    return new PendingCall(timeout, RETHROW, batch).wait(batch.posted);
  }
}

/** Makes a PendingCall reject at its timeout, instead of falling back. */
const RETHROW = {
  fallback(_batch: Batch, error: Error): BatchReply {
    throw error;
  },
};

function maxBytesOf(json: string): number {
  if (json.length < MIN_MEASURED_LENGTH) return 3 * json.length;
  return new TextEncoder().encode(json).length;
}
