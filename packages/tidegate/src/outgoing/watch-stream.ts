// Passes the body of a response on unchanged, and reports its end, so that the call can release its permit and be
// charged. That must work even if the caller never reads the body: it may need only the status, or drop a model's
// answer that the provider still bills. So we read ahead into a buffer, and give up if that stays full for too long.

import { systemTimer } from "../runtime/system.ts";

/** The size of the buffer. Once it is full, the server has to wait for the caller. */
const READ_AHEAD_BYTES = 2 ** 20;

export interface StreamWatcher<Chunk> {
  readonly signal: AbortSignal | undefined;
  /** How long the buffer may stay full before the stream is cancelled. */
  readonly timeoutMs: number;
  /** Returns the bytes that a chunk takes in the buffer. */
  sizeOf(chunk: Chunk): number;
  /** Must not throw. */
  onChunk?(chunk: Chunk): void;
  /** Called after the last chunk of a complete stream, before `onEnd`. Must not throw. */
  afterLastChunk?(): void;
  /** May be called several times. Must not reject. The caller sees the end of the stream only after this resolves. */
  onEnd(isComplete: boolean): Promise<void>;
}

/** Returns a stream with the same chunks as `source`. */
export function watchStream<Chunk>(
  source: ReadableStream<Chunk>,
  watcher: StreamWatcher<Chunk>,
): ReadableStream<Chunk> {
  const { signal, timeoutMs } = watcher;
  const reader = source.getReader();
  let output: ReadableStreamDefaultController<Chunk>;
  /** Set by `end`, whichever way the stream ends: completely, by an error, an abort, a timeout or a cancellation. */
  let isOver = false;
  let cancelReadTimeout = () => {};

  function start(controller: typeof output): void {
    output = controller;
    if (signal?.aborted) {
      onAbort();
    } else {
      signal?.addEventListener("abort", onAbort);
    }
  }

  /** The stream calls this whenever its buffer has room. */
  async function pull(): Promise<void> {
    cancelReadTimeout();
    const next = await reader.read().catch((error: unknown) => ({ error }));

    if ("error" in next) {
      await end({ isComplete: false });
      // Passing the error on would discard the buffer, so wait until the caller has emptied it. Each further pull
      // reads the same error again.
      const isBufferEmpty = output.desiredSize === READ_AHEAD_BYTES;
      if (isBufferEmpty) output.error(next.error);
      return;
    }

    // The stream was cancelled or aborted during the read.
    if (isOver) return;

    if (next.done) {
      watcher.afterLastChunk?.();
      return end({ isComplete: true }).then(() => output.close());
    }

    watcher.onChunk?.(next.value);
    output.enqueue(next.value);
    const isBufferFull = output.desiredSize! <= 0;
    if (isBufferFull) cancelReadTimeout = systemTimer.after(timeoutMs, onTimeout);
  }

  function onAbort(): void {
    endWithError(signal?.reason);
  }

  function onTimeout(): void {
    endWithError(new Error(`The response was not read for ${timeoutMs} ms (readTimeout).`));
  }

  function endWithError(reason: unknown): void {
    void end({ isComplete: false, reason }).then(() => output.error(reason));
  }

  function end({ isComplete, reason }: { isComplete: boolean; reason?: unknown }): Promise<void> {
    isOver = true;
    cancelReadTimeout();
    signal?.removeEventListener("abort", onAbort);
    reader.cancel(reason).catch(() => undefined);
    return watcher.onEnd(isComplete);
  }

  return new ReadableStream(
    { start, pull, cancel: (reason) => end({ isComplete: false, reason }) },
    { highWaterMark: READ_AHEAD_BYTES, size: watcher.sizeOf },
  );
}
