// A map that grows without a long pause. V8 copies a whole Map in one step when it is full, or when enough of its keys
// were deleted: 160 ms for a million. So only the first keys go into one Map, and the others into many, by a hash.

import { fnv1a } from "./fnv1a.ts";

/** Up to here, a lookup needs no hash of ours, and a copy takes at most an eighth of that time. */
const FIRST_KEYS = 131_072;
const SHARDS = 256;

/** It keeps the order of insertion only while it is small. No value may be undefined. */
export class LargeMap<Value, Key extends string | number = string> {
  readonly #first = new Map<Key, Value>();
  readonly #shards: Map<Key, Value>[] = [];
  #inShards = 0;
  #round = this.entries();

  get size(): number {
    return this.#first.size + this.#inShards;
  }

  get(key: Key): Value | undefined {
    // Look first where most keys are, because a miss takes as long as a hit.
    if (this.#inShards > this.#first.size)
      return this.#shardOf(key).get(key) ?? this.#first.get(key);
    return this.#first.get(key) ?? (this.#inShards > 0 ? this.#shardOf(key).get(key) : undefined);
  }

  set(key: Key, value: Value): this {
    const first = this.#first;
    if ((this.#inShards === 0 && first.size < FIRST_KEYS) || first.has(key)) first.set(key, value);
    else {
      const shard = this.#shardOf(key);
      const { size } = shard;
      this.#inShards += shard.set(key, value).size - size;
    }
    return this;
  }

  delete(key: Key): void {
    if (this.#first.delete(key) || this.#inShards === 0) return;
    if (this.#shardOf(key).delete(key)) this.#inShards -= 1;
  }

  *entries(): Generator<[Key, Value], undefined> {
    yield* this.#first;
    for (const shard of this.#shards) yield* shard;
  }

  /** For a sweep: returns one entry after the other, and undefined between two rounds. */
  nextInTurn(): [Key, Value] | undefined {
    const { done, value } = this.#round.next();
    if (done) this.#round = this.entries();
    return value;
  }

  *values(): Generator<Value> {
    yield* this.#first.values();
    for (const shard of this.#shards) yield* shard.values();
  }

  #shardOf(key: Key): Map<Key, Value> {
    while (this.#shards.length < SHARDS) this.#shards.push(new Map());
    const place = (fnv1a(String(key), 0) >>> 0) / 2 ** 32;
    // The first shard gets three times as many keys as the last, so that they do not all grow at the same moment.
    return this.#shards[Math.floor((SHARDS * place * (1 + place)) / 2)]!;
  }
}
