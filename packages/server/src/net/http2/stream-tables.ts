// The two collections in which a connection remembers its streams: the open ones, and those that it has reset.

import { PIECE_BYTES } from "../connection.ts";

const REMOVALS_PER_MAP = 256;
const MAX_RESET_IDS = 1_000;
/** So many remembered ids take about the memory of one Buffer object. */
const RESET_IDS_PER_PIECE = 8;

/**
 * A map by stream id, for values that live only briefly.
 *
 * Once a Map is in V8's old generation, so are its later tables, which keep removed values alive. With a million keys
 * in the limiter, that caused a full garbage collection each second. So the Map is often replaced by a young copy.
 */
export class OpenStreams<Stream> {
  #byId = new Map<number, Stream>();
  #removals = 0;

  get size(): number {
    return this.#byId.size;
  }

  get(id: number): Stream | undefined {
    return this.#byId.get(id);
  }

  values(): Iterable<Stream> {
    return this.#byId.values();
  }

  set(id: number, stream: Stream): void {
    this.#byId.set(id, stream);
  }

  delete(id: number): void {
    this.#byId.delete(id);

    this.#removals += 1;
    if (this.#removals === REMOVALS_PER_MAP) {
      this.#byId = new Map(this.#byId);
      this.#removals = 0;
    }
  }
}

/** The latest streams that this server has reset. Frames in flight may still arrive on them (RFC 9113, section 5.1). */
export class ResetStreams {
  /** Oldest first. */
  readonly #ids = new Set<number>();

  get heldBytes(): number {
    return Math.floor(this.#ids.size / RESET_IDS_PER_PIECE) * PIECE_BYTES;
  }

  has(id: number): boolean {
    return this.#ids.has(id);
  }

  add(id: number): void {
    this.#ids.add(id);
    if (this.#ids.size <= MAX_RESET_IDS) return;

    const [oldest] = this.#ids;
    this.#ids.delete(oldest!);
  }
}
