// Reads the states of this node's keys, to send them to a peer or to save them in a file. A state is the key's exact
// count in the store, together with the registers (the nodes' running totals) that this count includes.
// apply-states.ts is the receiving side.

import { CountedKey, type Register, registersOf } from "../counts/counted-key.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { Writer } from "../counts/register.ts";
import type { Replica } from "../replication/replica.ts";
import type { IncludedRegister, KeyState } from "../wire/state-page.ts";

/** The names of keys at one moment, by policy. A policy may occur more than once. */
export type Listing = readonly { readonly policy: string; readonly names: readonly string[] }[];

export class KeyStates {
  readonly #context: NodeContext;
  readonly #replica: Replica;

  constructor(context: NodeContext, replica: Replica) {
    this.#context = context;
    this.#replica = replica;
  }

  /** Lists the keys that have a count or registers. */
  list(): Listing {
    return [...this.#listKeysWithCount(), ...this.#listKeysWithoutCount()];
  }

  /** Lists the keys whose count this node shares with a peer. A regional policy has its own count in each region. */
  listSharedWith(peerRegion: string): Listing {
    const { region, basePolicyOf } = this.#context;
    if (peerRegion === region) return this.list();
    return this.list().filter(({ policy }) => !basePolicyOf(policy)?.isRegional);
  }

  /**
   * Returns the states of a listing from an offset on. They refer to nodes by their index in the digest, the list of
   * nodes at the start of a message. So write them at once, before that list can change.
   */
  *read(listing: Listing, from = 0): Generator<KeyState> {
    const stateOf = this.#createReader();
    const records = this.#context.keys;
    let toSkip = from;
    for (const { policy, names } of listing) {
      for (let index = toSkip; index < names.length; index += 1) {
        const name = names[index]!;
        // Gossip has a record only for a key with recent traffic. For the others, an empty one stands in.
        yield stateOf(records.find(policy, name) ?? new CountedKey(policy, name));
      }
      toSkip = Math.max(toSkip - names.length, 0);
    }
  }

  /** Like `read()`, for keys whose records are at hand. */
  readRecords(records: readonly CountedKey[]): Iterator<KeyState> {
    return records.map(this.#createReader()).values();
  }

  #listKeysWithCount(): Listing {
    return Array.from(this.#context.store.keys.tables(), ({ name: policy, table }) => {
      // A slot without a name is free, or has a count that several keys share because the store was full.
      return { policy, names: table.keys.filter((name) => typeof name === "string") };
    });
  }

  /** After a reset, a key has only registers. */
  #listKeysWithoutCount(): Listing {
    const { store, keys: records } = this.#context;
    return Array.from(records.byPolicy, ([policy, recordsOfPolicy]) => {
      const names = Array.from(recordsOfPolicy.values(), ({ name }) => name);
      return { policy, names: names.filter((name) => !store.counts.has(policy, name)) };
    });
  }

  /** Returns a function that reads states as of now. */
  #createReader(): (record: CountedKey) => KeyState {
    const { store } = this.#context;
    const now = store.now();
    const digestNodes: readonly Writer[] = this.#replica.listed();

    const describe = ({ node, id, version, units, reset }: Register): IncludedRegister => {
      return { node: digestNodes.indexOf(node), id, version, units, hasReset: reset !== undefined };
    };

    return (record) => {
      const { policyName: policy, name: key, slot, active } = record;
      const registers = registersOf(record).map(describe);
      const count = store.counts.get(policy, key, now, slot);
      return { policy, key, count, unpublished: active?.unpublished ?? 0, registers };
    };
  }
}
