// Parses the body of a model's response into JSON events, while its chunks pass through to the application. A stream
// has one event a line, either as server-sent events ("data: {...}") or as NDJSON. Any other body is a single event.

import { type Json, parseObject } from "../json.ts";

/** The longest event that is parsed, in characters. The usage in a longer one counts as missing. */
const MAX_EVENT_LENGTH = 2 ** 24;

/** The last line of OpenAI's streams. */
const DONE = "[DONE]";

interface EventListener {
  onEvent(event: Json): void;
  /** Called if the body itself marks its end. */
  onDone(): void;
}

export class EventParser {
  readonly #isStream: boolean;
  readonly #listener: EventListener;
  readonly #decoder = new TextDecoder();
  /** The text of the unfinished event; undefined if it has become too long. */
  #pending: string | undefined = "";

  constructor({ isStream }: { readonly isStream: boolean }, listener: EventListener) {
    this.#isStream = isStream;
    this.#listener = listener;
  }

  push(chunk: Uint8Array): void {
    const text = this.#decoder.decode(chunk, { stream: true });
    const pieces = this.#isStream ? text.split(/[\r\n]/) : [text];
    for (const [index, piece] of pieces.entries()) {
      // The first piece continues the line of the previous chunk. Each further one follows a line break.
      if (index > 0) this.#finishEvent();
      this.#append(piece);
    }
  }

  /** Call it after the last chunk. */
  end(): void {
    this.#finishEvent();
  }

  #append(piece: string): void {
    if (this.#pending === undefined) return;

    const isTooLong = this.#pending.length + piece.length > MAX_EVENT_LENGTH;
    this.#pending = isTooLong ? undefined : this.#pending + piece;
  }

  #finishEvent(): void {
    const data = this.#isStream ? this.#pending?.replace(/^data:/, "").trim() : this.#pending;
    this.#pending = "";
    if (data === DONE) {
      this.#listener.onDone();
      return;
    }

    // Other lines, such as "event: ..." and empty ones, are skipped.
    const event = parseObject(data);
    if (event !== undefined) this.#listener.onEvent(event);
  }
}
