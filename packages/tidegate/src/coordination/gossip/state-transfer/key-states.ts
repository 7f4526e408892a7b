// Reads the states of this node's keys, to send them to a peer or to save them in a file. A state is the key's exact
// count in the store, together with the registers (the nodes' running totals) that this count includes.
// apply-states.ts is the receiving side.

import { CountedKey, type Register, registersOf } from "../counts/counted-key.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { Writer } from "../counts/register.ts";
import type { Replica } from "../replication/replica.ts";
import type { IncludedRegister, KeyState } from "../wire/state-page.ts";

/** The names of keys at one moment, by policy. A policy may occur more than once. */
export type Listing = readonly { readonly policy: string; readonly keys: readonly string[] }[];

export class KeyStates {
  readonly #context: NodeContext;
  readonly #replica: Replica;

  constructor(context: NodeContext, replica: Replica) {
    this.#context = context;
    this.#replica = replica;
  }

  /** Lists the keys that have a count or registers. */
  list(): Listing {
    const { store, keys } = this.#context;
    const withCount = Array.from(store.keys.tables(), ({ name, table }) => {
      return { policy: name, keys: table.keys.filter((key) => typeof key === "string") };
    });

    // After a reset, a key has only registers.
    const withoutCount = Array.from(keys.byPolicy, ([policy, countedKeys]) => {
      const names = Array.from(countedKeys.values(), ({ name }) => name);
      return { policy, keys: names.filter((name) => !store.counts.has(policy, name)) };
    });
    return [...withCount, ...withoutCount];
  }

  /** Lists the keys whose count this node shares with a peer. A regional policy has its own count in each region. */
  listSharedWith(peerRegion: string): Listing {
    const { region, basePolicyOf } = this.#context;
    if (peerRegion === region) return this.list();
    return this.list().filter(({ policy }) => !basePolicyOf(policy)?.isRegional);
  }

  /**
   * Returns the states of a listing from an offset on. They refer to nodes by their index in the digest, so write them
   * at once, into a message with the present digest.
   */
  *read(listing: Listing, from = 0): Generator<KeyState> {
    const stateOf = this.#createReader();
    let toSkip = from;
    for (const { policy, keys } of listing) {
      for (let index = toSkip; index < keys.length; index += 1) {
        const name = keys[index]!;
        // Most keys exist only in the store. An empty record stands in for them.
        yield stateOf(this.#context.keys.find(policy, name) ?? new CountedKey(policy, name));
      }
      toSkip = Math.max(toSkip - keys.length, 0);
    }
  }

  /** Like `read()`, for keys whose records are at hand. */
  readCounted(keys: readonly CountedKey[]): Iterator<KeyState> {
    return keys.map(this.#createReader()).values();
  }

  /** Returns a function that reads states as of now. */
  #createReader(): (key: CountedKey) => KeyState {
    const { store } = this.#context;
    const now = store.now();
    const digestNodes: readonly Writer[] = this.#replica.listed();

    const describe = ({ node, id, version, units, reset }: Register): IncludedRegister => {
      return { node: digestNodes.indexOf(node), id, version, units, hasReset: reset !== undefined };
    };

    return (counted) => {
      const { policyName: policy, name: key, slot, active } = counted;
      const registers = registersOf(counted).map(describe);
      const count = store.counts.get(policy, key, now, slot);
      return { policy, key, count, unpublished: active?.unpublished ?? 0, registers };
    };
  }
}
