// The order of the calls that wait for a store, and their size.

import { type Linked, LinkedList } from "../../algorithms/linked-list.ts";

/** Heap size of each key of a waiting call, without its characters. */
const KEY_BYTES = 200;
/** A key with fewer open calls is as quiet as a new one. */
const QUIET_CALLS = 4;
const MAX_RANK = 31;

/**
 * The calls of a key compete only within their class. So a flood of checks cannot keep its permits from being released
 * ("change"), or make its finished work free ("charge"). Calls that are "urgent" go before all others.
 */
export type CallClass = "check" | "charge" | "change" | "urgent";

/** The keys of a call. In a Cluster, a list becomes several calls, which share this record and count as one. */
interface Keys {
  readonly names: readonly string[];
  readonly callClass: CallClass;
  rank: number;
  calls: number;
}

/** The record of a call, from its first wait until it is over. */
export interface Position<Call> extends Linked<Position<Call>> {
  readonly call: Call;
  readonly keys: Keys;
  readonly bytes: number;
  /** `sequence` numbers the calls as they are enqueued. `arrival` is the sequence of the first call in its batch. */
  sequence: number;
  arrival: number;
  isWaiting: boolean;
}

/**
 * A priority queue. The rank of a call grows with the logarithm of the open calls of each of its keys, and the lowest
 * rank goes first. Within a rank, calls that arrive together keep their order, and go before all older ones. So a
 * user's request does not wait for a batch, and under lasting overload the answers that are given are still prompt
 * (adaptive LIFO: B. Maurer, "Fail at Scale", 2015).
 */
export class WaitingCalls<Call> {
  /** Number of calls that wait. */
  size = 0;
  /** The heap size of all calls that have a position, including those in flight. */
  bytes = 0;
  readonly #ranks: LinkedList<Position<Call>>[] = [];
  /** By rank: the last of the calls that are arriving together. */
  #newest: (Position<Call> | undefined)[] = [];
  /** Open calls by key. */
  readonly #counts: Record<CallClass, Map<string, number>> = {
    check: new Map(),
    charge: new Map(),
    change: new Map(),
    urgent: new Map(),
  };
  #sequence = 0;
  #arrival = 0;
  #sortedAt = 0;
  #lastKeys: Keys | undefined;

  /** The call whose turn is next. */
  get first(): Position<Call> | undefined {
    return this.#ranks.find(({ first }) => first)?.first;
  }

  /** The call whose turn is last. */
  get last(): Position<Call> | undefined {
    return this.#ranks.findLast(({ last }) => last)?.last;
  }

  /** Counts a call until `close`. @param bytes its heap size, without the keys. */
  open(call: Call, callClass: CallClass, names: readonly string[], bytes: number): Position<Call> {
    let keys = this.#lastKeys;
    if (keys?.names !== names) {
      keys = this.#lastKeys = { names, callClass, rank: 0, calls: 0 };
      this.#count(keys, 1);
      keys.rank = this.#rankOf(keys);
    }
    keys.calls += 1;
    this.bytes += bytes;
    return {
      call,
      keys,
      bytes,
      sequence: 0,
      arrival: 0,
      isWaiting: false,
      before: undefined,
      after: undefined,
    };
  }

  enqueue(position: Position<Call>): void {
    if (this.#newest.length === 0) {
      this.#arrival = this.#sequence;
      Promise.resolve().then(() => (this.#newest = []));
    }
    position.sequence = this.#sequence++;
    position.arrival = this.#arrival;
    const { rank } = position.keys;
    this.#getOrCreateList(rank).insertAfter(this.#newest[rank], position);
    this.#newest[rank] = position;
    position.isWaiting = true;
    this.size += 1;
  }

  dequeue(position: Position<Call>): void {
    const { rank } = position.keys;
    if (this.#newest[rank] === position) this.#newest[rank] = position.before;
    this.#ranks[rank]!.remove(position);
    position.isWaiting = false;
    this.size -= 1;
  }

  close(position: Position<Call>): void {
    if (position.isWaiting) this.dequeue(position);
    const { keys } = position;
    this.bytes -= position.bytes;
    keys.calls -= 1;
    if (keys.calls > 0) return;
    if (this.#lastKeys === keys) this.#lastKeys = undefined;
    this.#count(keys, -1);
  }

  /**
   * Ranks all calls anew, because the first calls of a flood seemed quiet. Does nothing until a quarter of them are
   * new, so that a large batch is sorted only once.
   */
  sort(): void {
    if (4 * (this.#sequence - this.#sortedAt) < this.size) return;
    this.#sortedAt = this.#sequence;
    this.#newest = [];
    const all: Position<Call>[] = [];
    for (const list of this.#ranks.splice(0))
      for (let next = list.first; next; next = next.after) all.push(next);
    all.sort((a, b) => b.arrival - a.arrival || a.sequence - b.sequence);
    for (const [index, position] of all.entries()) {
      const { keys } = position;
      if (keys !== all[index - 1]?.keys) keys.rank = this.#rankOf(keys);
      const list = this.#getOrCreateList(keys.rank);
      list.insertAfter(list.last, position);
    }
  }

  #count({ names, callClass }: Keys, change: 1 | -1): void {
    const counts = this.#counts[callClass];
    for (const name of names) {
      const count = (counts.get(name) ?? 0) + change;
      if (count === 0) counts.delete(name);
      else counts.set(name, count);
      this.bytes += change * bytesOf(name);
    }
  }

  #rankOf({ names, callClass }: Keys): number {
    if (callClass === "urgent") return 0;
    // A long list is as much work as many calls.
    let rank = 1 + magnitudeOf(names.length);
    for (const name of names) rank += magnitudeOf(this.#counts[callClass].get(name)!);
    return Math.min(rank, MAX_RANK);
  }

  #getOrCreateList(rank: number): LinkedList<Position<Call>> {
    while (this.#ranks.length <= rank) this.#ranks.push(new LinkedList());
    return this.#ranks[rank]!;
  }
}

/** 0 below QUIET_CALLS, and one more for each factor of eight. */
function magnitudeOf(calls: number): number {
  return calls < QUIET_CALLS ? 0 : 1 + Math.floor(Math.log2(calls / QUIET_CALLS) / 3);
}

/** The key and its name are two strings, with up to two bytes for a character. */
function bytesOf(name: string): number {
  return KEY_BYTES + 4 * name.length;
}
