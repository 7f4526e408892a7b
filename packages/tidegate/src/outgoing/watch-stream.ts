// Passes the body of a response on unchanged, and reports its end, so that the call can release its permit and be
// charged. That must work even if the caller never reads the body: it may need only the status, or drop a model's
// answer that the provider still bills. So we read ahead into a buffer, and give up if that stays full for too long.

import { systemTimer } from "../runtime/system.ts";

/** The size of the buffer. Once it is full, the server has to wait for the caller. */
const READ_AHEAD_BYTES = 2 ** 20;

type Output<Chunk> = ReadableStreamDefaultController<Chunk>;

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
  const watched = new WatchedSource(source, watcher);
  return new ReadableStream<Chunk>(
    {
      start: (output) => watched.failOnAbort(output),
      pull: (output) => watched.passNextChunk(output),
      cancel: (reason) => watched.end({ isComplete: false, reason }),
    },
    { highWaterMark: READ_AHEAD_BYTES, size: watcher.sizeOf },
  );
}

/**
 * Whichever way the stream ends, end() runs first, and the caller learns of it afterwards:
 *
 *   the source is complete      the output closes
 *   the source fails            the output fails, once the caller has read the buffer
 *   an abort, or the timeout    the output fails at once
 *   the caller cancels          the cancellation resolves
 */
class WatchedSource<Chunk> {
  readonly #reader: ReadableStreamDefaultReader<Chunk>;
  readonly #watcher: StreamWatcher<Chunk>;
  #isOver = false;
  #cancelReadTimeout: (() => void) | undefined;
  #ignoreAbort: (() => void) | undefined;

  constructor(source: ReadableStream<Chunk>, watcher: StreamWatcher<Chunk>) {
    this.#reader = source.getReader();
    this.#watcher = watcher;
  }

  failOnAbort(output: Output<Chunk>): void {
    const { signal } = this.#watcher;
    if (!signal) return;

    const onAbort = () => this.#fail(output, signal.reason);
    if (signal.aborted) {
      onAbort();
    } else {
      signal.addEventListener("abort", onAbort);
      this.#ignoreAbort = () => signal.removeEventListener("abort", onAbort);
    }
  }

  /** The output calls this whenever its buffer has room. */
  async passNextChunk(output: Output<Chunk>): Promise<void> {
    this.#cancelReadTimeout?.();
    const next = await this.#reader.read().catch((error: unknown) => ({ error }));

    if ("error" in next) {
      await this.end({ isComplete: false });
      // Failing now would discard the chunks in the buffer. Each one that the caller reads brings us here again, since
      // a failed source repeats its error. So we can wait for the last.
      const isBufferEmpty = output.desiredSize === READ_AHEAD_BYTES;
      if (isBufferEmpty) output.error(next.error);
      return;
    }

    // The stream was cancelled or aborted during the read.
    if (this.#isOver) return;

    if (next.done) {
      this.#watcher.afterLastChunk?.();
      return this.end({ isComplete: true }).then(() => output.close());
    }

    this.#watcher.onChunk?.(next.value);
    output.enqueue(next.value);
    const isBufferFull = output.desiredSize! <= 0;
    if (isBufferFull) this.#failUnlessReadSoon(output);
  }

  /** Frees the source, and tells the watcher. Each step is safe to repeat. */
  end({ isComplete, reason }: { isComplete: boolean; reason?: unknown }): Promise<void> {
    this.#isOver = true;
    this.#cancelReadTimeout?.();
    this.#ignoreAbort?.();
    this.#reader.cancel(reason).catch(() => undefined);
    return this.#watcher.onEnd(isComplete);
  }

  #failUnlessReadSoon(output: Output<Chunk>): void {
    const { timeoutMs } = this.#watcher;
    this.#cancelReadTimeout = systemTimer.after(timeoutMs, () => {
      this.#fail(output, new Error(`The response was not read for ${timeoutMs} ms (readTimeout).`));
    });
  }

  #fail(output: Output<Chunk>, reason: unknown): void {
    this.end({ isComplete: false, reason }).then(() => output.error(reason));
  }
}
