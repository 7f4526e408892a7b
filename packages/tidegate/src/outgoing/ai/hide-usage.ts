// Removes the traces of `include_usage` from a stream of Chat Completions whose caller has not set it: a last event
// without choices, on which code such as `chunk.choices[0].delta` would fail, and `"usage": null` in all the others.

import { objectsIn, parseObject } from "./json.ts";

/** A line is buffered up to this many characters. A longer one is no report of the usage, and passes in pieces. */
const MAX_LINE_LENGTH = 2 ** 16;

/** Inside a JSON string, the quotes would be escaped. */
const NULL_USAGE = /,\s*"usage":\s*null/;

/** Unlike a TransformStream, the result reads nothing ahead, so that a failure of `source` loses no event. */
export function hideUsage(source: ReadableStream<Uint8Array>): ReadableStream<Uint8Array> {
  const reader = source.getReader();
  const decoder = new TextDecoder();
  const encoder = new TextEncoder();
  const filter = new UsageFilter();

  async function pull(output: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    while (true) {
      const { done, value } = await reader.read();
      const text = filter.push(decoder.decode(value, { stream: !done }), { isLast: done });
      if (text !== "") output.enqueue(encoder.encode(text));
      if (done) output.close();
      if (done || text !== "") return;
    }
  }
  return new ReadableStream(
    { pull, cancel: (reason) => reader.cancel(reason) },
    { highWaterMark: 0 },
  );
}

class UsageFilter {
  #unfinishedLine = "";
  /** Set from a removed line until the next one with text, so that the empty line after an event goes with it. */
  #isRemoving = false;

  /** Returns the text that can be passed on now. */
  push(text: string, { isLast }: { readonly isLast: boolean }): string {
    // Each line keeps its line break.
    const lines = (this.#unfinishedLine + text).split(/(?<=[\r\n])/);
    const lastLine = lines.at(-1) ?? "";
    const mustWait = !isLast && !/[\r\n]$/.test(lastLine) && lastLine.length <= MAX_LINE_LENGTH;

    this.#unfinishedLine = mustWait ? lastLine : "";
    if (mustWait) lines.pop();
    return lines.map((line) => this.#filterLine(line)).join("");
  }

  #filterLine(line: string): string {
    if (line.trim() !== "") this.#isRemoving = isUsageEvent(line);
    return this.#isRemoving ? "" : line.replace(NULL_USAGE, "");
  }
}

function isUsageEvent(line: string): boolean {
  // For speed: most lines need not be parsed.
  if (!/"usage":\s*\{/.test(line)) return false;

  const event = parseObject(line.replace(/^data:/, ""));
  return Boolean(event?.usage) && !event.error && objectsIn(event.choices).length === 0;
}
