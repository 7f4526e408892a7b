// A map that grows without a long pause. V8 copies a whole Map in one step when it is full, or when enough of its keys
// were deleted: 160 ms for a million. So only the first keys go into one Map, and the others into many, by a hash.

import { fnv1a } from "./fnv1a.ts";

/** Up to this many keys, a lookup needs no hash of ours, and a copy takes about 20 ms at most. */
const MAX_FIRST_KEYS = 131_072;
const SHARDS = 256;

/** Unlike a Map, it keeps the order of insertion only while it is small, and no value may be undefined or null. */
export class LargeMap<Value extends NonNullable<unknown>, Key extends string | number = string> {
  readonly #first = new Map<Key, Value>();
  /** Empty until the first map is full; #shardOf() then creates them all. */
  readonly #shards: Map<Key, Value>[] = [];
  #keysInShards = 0;
  /** The position of nextInTurn(). */
  #sweep = this.entries();

  get size(): number {
    return this.#first.size + this.#keysInShards;
  }

  get(key: Key): Value | undefined {
    if (this.#keysInShards === 0) return this.#first.get(key);

    // Look first where most keys are, because a miss takes as long as a hit.
    return this.#keysInShards > this.#first.size
      ? (this.#shardOf(key).get(key) ?? this.#first.get(key))
      : (this.#first.get(key) ?? this.#shardOf(key).get(key));
  }

  set(key: Key, value: Value): this {
    // Once the shards have keys, the first map takes no new ones, even if it has room: a shard may have this key.
    const firstTakesNewKeys = this.#keysInShards === 0 && this.#first.size < MAX_FIRST_KEYS;
    if (firstTakesNewKeys || this.#first.has(key)) {
      this.#first.set(key, value);
      return this;
    }

    const shard = this.#shardOf(key);
    const sizeBefore = shard.size;
    shard.set(key, value);
    this.#keysInShards += shard.size - sizeBefore;
    return this;
  }

  delete(key: Key): void {
    const wasInFirst = this.#first.delete(key);
    if (wasInFirst || this.#keysInShards === 0) return;

    const wasInShard = this.#shardOf(key).delete(key);
    if (wasInShard) this.#keysInShards -= 1;
  }

  *entries(): Generator<[Key, Value], undefined> {
    yield* this.#first;
    for (const shard of this.#shards) yield* shard;
  }

  *values(): Generator<Value> {
    yield* this.#first.values();
    for (const shard of this.#shards) yield* shard.values();
  }

  /** For a gradual sweep: each call returns the next entry. After the last one: undefined, and it restarts. */
  nextInTurn(): [Key, Value] | undefined {
    const { done, value } = this.#sweep.next();
    if (done) this.#sweep = this.entries();
    return value;
  }

  #shardOf(key: Key): Map<Key, Value> {
    while (this.#shards.length < SHARDS) this.#shards.push(new Map());

    // Shards of equal size would all be copied at the same moment. So the hash, from 0 to 1, is bent by a parabola. Its
    // slope rises from 1/2 to 3/2, so the first shard gets three times as many keys as the last.
    const hash = (fnv1a(String(key), 0) >>> 0) / 2 ** 32;
    const bent = (hash * (1 + hash)) / 2;
    return this.#shards[Math.floor(SHARDS * bent)]!;
  }
}
