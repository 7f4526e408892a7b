// Detects when a standard Response has been sent, so that its request can release a concurrency permit or be refunded.
//
// A Response has no event for that, so we watch its body, in one of three ways:
// - Pipe it through a stream of ours. That sees the true end, but the runtime no longer finds the length of the body,
//   and Bun loses its default type.
// - Read a clone of it, and send the original unchanged. That suits only bodies that are short and already complete.
// - Read such a body itself, and send a copy.
//
// The runtimes differ in which way works when, so each has its own function below.

import { IS_NODE, IS_WORKER } from "../../../platform/node-module.ts";
import { systemScheduler, systemTimer } from "../../../runtime/system.ts";
import type { RequestOutcome } from "../exchange.ts";
import { createPipe, createWorkerPipe, type Pipe } from "./body-pipes.ts";
import { CloneReader, MAX_CLONED_BYTES } from "./clone-reader.ts";

/** The sending of one response. */
export interface Delivery {
  /** Reports its end. Only the first call has an effect. */
  finish(outcome: RequestOutcome): void;
  /** Calls `listener` at its end, which a disconnect may also cause. */
  onceOver(listener: () => void): void;
  /** In a Cloudflare Worker, keeps the request alive until the promise from `start` has resolved. */
  keepWorkerAlive(start: () => Promise<void>): void;
}

/** A body without a reader after this time was discarded, for example by an outer middleware. */
const MAX_UNREAD_MS = 1_000;

/** A body of more chunks is a stream, which may never end. */
const MAX_COPIED_CHUNKS = 2;

/** Finishes `delivery` when the body of `response` has been sent. Returns the response to send in its place. */
export function watchBody(response: Response, delivery: Delivery): Response | Promise<Response> {
  // Node may cancel a body when its clone is collected, so there we never clone.
  const { body } = IS_NODE ? response : response.clone();
  if (body === null) {
    delivery.finish({ sent: true });
    return response;
  }

  if (IS_NODE) return watchInNode(response, body, delivery);
  if (IS_WORKER) return watchInWorker(response, body, delivery);
  return watchInBunOrDeno(response, body, delivery);
}

/** Copies a body that is already complete, and else pipes. A copy keeps Content-Length, and takes half the time. */
async function watchInNode(
  { status, statusText, headers }: Response,
  body: ReadableStream,
  delivery: Delivery,
): Promise<Response> {
  const reader = body.getReader();
  const chunks: Uint8Array<ArrayBuffer>[] = [];
  const mayBeComplete = !headers.has("transfer-encoding");
  if (mayBeComplete && (await succeedsWithinTick(readShortBody(reader, chunks)))) {
    delivery.finish({ sent: true });
    const copy = chunks.length === 1 ? chunks[0] : new Blob(chunks);
    return new Response(copy, { status, statusText, headers });
  }

  // This cancels the read that is pending. Its chunk stays in the body.
  reader.releaseLock();
  const pipe = createPipe(chunks);
  sendThrough(pipe, body, delivery);
  return new Response(pipe.readable, { status, statusText, headers });
}

/** Appends the first chunks of a body to a list. Returns whether they are all. */
async function readShortBody(
  reader: ReadableStreamDefaultReader,
  chunks: unknown[],
): Promise<boolean> {
  while (chunks.length <= MAX_COPIED_CHUNKS) {
    const { done, value } = await reader.read();
    if (done) return true;
    chunks.push(value);
  }
  return false;
}

/** Uses the clone if the body is already complete, and else pipes. */
async function watchInBunOrDeno(
  response: Response,
  clonedBody: ReadableStream,
  delivery: Delivery,
): Promise<Response> {
  const clone = new CloneReader(clonedBody);
  if (await succeedsWithinTick(clone.reading)) {
    finishAfterClone(clone, delivery);
    return response;
  }
  clone.cancel();

  // Read `headers` before `body`: Bun derives Content-Type from the body only until `body` is accessed.
  const { status, statusText, headers } = response;
  const pipe = createPipe();
  sendThrough(pipe, response.body!, delivery);
  return new Response(pipe.readable, { status, statusText, headers });
}

/**
 * A Worker passes a compressed body on only if nobody reads the original. So a short declared length is reason enough
 * to use the clone, even if the body is still arriving.
 */
async function watchInWorker(
  response: Response,
  clonedBody: ReadableStream,
  delivery: Delivery,
): Promise<Response> {
  const clone = new CloneReader(clonedBody);
  const isDeclaredShort = declaredLength(response) <= MAX_CLONED_BYTES;
  if (isDeclaredShort || (await succeedsWithinTick(clone.reading))) {
    finishAfterClone(clone, delivery);
    return response;
  }
  clone.cancel();

  const body = response.body!;
  const pipe = createWorkerPipe(body);
  sendThrough(pipe, body, delivery);
  // A Worker's response has the hidden option `encodeBody`, which survives only if we pass the response itself.
  return new Response(pipe.readable, response);
}

function finishAfterClone(clone: CloneReader, delivery: Delivery): void {
  const finished = finishAfter(clone.reading, delivery);
  delivery.keepWorkerAlive(() => finished);
}

/** Starts to pipe a body, and finishes `delivery` when all of it has entered the pipe. */
function sendThrough(pipe: Pipe, body: ReadableStream, delivery: Delivery): void {
  finishAfter(body.pipeTo(pipe.writable), delivery);

  const cancelTimer = systemTimer.after(MAX_UNREAD_MS, () => {
    if (!pipe.readable.locked) delivery.finish({ sent: false });
  });
  delivery.onceOver(cancelTimer);
}

function finishAfter(sending: Promise<unknown>, delivery: Delivery): Promise<void> {
  return sending.then(
    () => delivery.finish({ sent: true }),
    () => delivery.finish({ sent: false }),
  );
}

/** Whether the work resolves with true in this tick of the event loop, as the reading of a body in memory does. */
function succeedsWithinTick(work: Promise<boolean>): Promise<boolean> {
  return new Promise((resolve) => {
    work.then(resolve, () => resolve(false));
    systemScheduler.afterTick(() => resolve(false));
  });
}

/** Returns Content-Length, or NaN if it is missing. */
function declaredLength({ headers }: Response): number {
  return Number(headers.get("content-length") ?? Number.NaN);
}
