// Passes a stream on unchanged, and ends its turn however the stream ends. It reads ahead, because a caller may leave
// without any sign: it needs only the status, or drops a model's answer that the provider still sends and bills.

import { systemTimer } from "../runtime/system.ts";

/** The most that is read ahead, in bytes. Beyond that, the provider waits for the reader. */
const AHEAD_BYTES = 2 ** 20;

export interface Watcher<Chunk> {
  readonly signal: AbortSignal | undefined;
  readonly timeoutMs: number;
  size(chunk: Chunk): number;
  /** Receives each chunk, and undefined after the last. Must not throw. */
  see?(chunk?: Chunk): void;
  /** May be called several times. Must not reject. */
  end(isComplete: boolean): Promise<void>;
}

export const isWebStream = (body: unknown): boolean => "getReader" in Object(body);

/** Returns a response with another body, and with the fields that the constructor of Response cannot set. */
export function withBody(response: Response, body: ReadableStream<Uint8Array>): Response {
  const fields = (["status", "statusText", "ok", "url", "redirected", "type"] as const).map(
    (name) => [name, { value: response[name] }],
  );
  const complete = (copy: Response): Response =>
    Object.defineProperties(copy, {
      ...Object.fromEntries(fields),
      clone: { value: () => complete(Response.prototype.clone.call(copy)), writable: true },
    });
  // A server may send a status that the constructor rejects.
  const init = { status: Math.min(response.status, 599), headers: response.headers };
  return complete(new Response(body, init));
}

export function watch<Chunk>(
  source: ReadableStream<Chunk>,
  watcher: Watcher<Chunk>,
): ReadableStream<Chunk> {
  const { signal, timeoutMs } = watcher;
  const reader = source.getReader();
  let output: ReadableStreamDefaultController<Chunk>;
  let isOver = false;
  let cancelTimeout = () => {};
  const end = (isComplete: boolean, reason?: unknown) => {
    isOver = true;
    cancelTimeout();
    signal?.removeEventListener("abort", abort);
    reader.cancel(reason).catch(() => undefined);
    return watcher.end(isComplete);
  };
  const stop = (reason: unknown) => end(false, reason).then(() => output.error(reason));
  const abort = () => stop(signal!.reason);
  const timeOut = () =>
    stop(new Error(`The response was not read for ${timeoutMs} ms (readTimeout).`));

  async function pull(): Promise<void> {
    cancelTimeout();
    const next = await reader.read().catch((error: unknown) => ({ error }));
    if ("error" in next) {
      await end(false);
      // An error discards the chunks that were read ahead, so it waits until the caller has them.
      if (output.desiredSize === AHEAD_BYTES) output.error(next.error);
      return;
    }
    if (isOver) return;
    watcher.see?.(next.value);
    if (next.done) return end(true).then(() => output.close());
    output.enqueue(next.value);
    if (output.desiredSize! <= 0) cancelTimeout = systemTimer.after(timeoutMs, timeOut);
  }

  const start = (controller: typeof output) => {
    output = controller;
    if (signal?.aborted) void abort();
    else signal?.addEventListener("abort", abort);
  };
  const cancel = (reason: unknown) => end(false, reason);
  return new ReadableStream(
    { start, pull, cancel },
    { highWaterMark: AHEAD_BYTES, size: watcher.size },
  );
}
