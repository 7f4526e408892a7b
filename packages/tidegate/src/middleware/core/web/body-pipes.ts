// Creates the streams through which the body of a response is piped, so that a middleware sees its end.

export type Pipe = Pick<TransformStream, "readable" | "writable">;

/** @param firstChunks the beginning of the body, if that has been read already. */
export function createPipe(firstChunks: readonly unknown[] = []): Pipe {
  const start = (controller: TransformStreamDefaultController) => {
    for (const chunk of firstChunks) controller.enqueue(chunk);
  };
  // With room for two chunks, a body that is no stream ends at once, even if nobody reads it.
  return new TransformStream({ start }, undefined, { highWaterMark: 2 });
}

/** A global of Cloudflare Workers, which take Content-Length from such a stream. */
declare const FixedLengthStream: new (length: bigint) => TransformStream;

/** Creates a pipe that keeps the length of a body, if that is known. */
export function createWorkerPipe(body: ReadableStream): Pipe {
  const pipe = createPipe();
  const length = findLengthInWorker(body);
  if (length === undefined) return pipe;

  // A Worker cannot pipe one of its own transforms directly into another, so ours stays in between.
  const readable = pipe.readable.pipeThrough(new FixedLengthStream(length));
  return { readable, writable: pipe.writable };
}

/**
 * A Worker shows the length of a stream only under a symbol that is meant for `inspect`. The header Content-Length is
 * no substitute, because it stays if a handler has changed the body.
 */
function findLengthInWorker(body: ReadableStream): bigint | undefined {
  const symbols = Object.getOwnPropertySymbols(ReadableStream.prototype);
  const symbol = symbols.find(({ description }) => description === "length");
  if (symbol === undefined) return undefined;

  const length: unknown = Reflect.get(body, symbol);
  return typeof length === "bigint" ? length : undefined;
}
