// A list of waiting calls that serves the newest first (adaptive LIFO: B. Maurer, "Fail at Scale", 2015). Under
// overload, the oldest calls have the least time left, and serving them first would make every call late.
//
// There are two exceptions. Calls that arrived together are a group, and keep their order. And once the oldest call has
// outlasted its timeout, it gets every fourth turn, because some workers of a pool would otherwise starve.
//
// For example, if a1 and a2 arrive together, and later b1 and b2, the order is b1, b2, a1, a2.

import { type Linked, LinkedList } from "../../../algorithms/state/linked-list.ts";

const OLDEST_EVERY = 4;

export interface WaitingCall {
  /** Its work for the store, as a number of plain checks. */
  readonly weight: number;
  /** Whether it has waited for longer than its timeout. */
  readonly isOverdue: boolean;
}

export interface Entry<Call> extends Linked<Entry<Call>> {
  readonly call: Call;
  readonly group: Group<Call>;
}

interface Group<Call> {
  readonly id: number;
  /** The oldest entry of the group that still waits. It has no meaning once the group is empty. */
  first: Entry<Call> | undefined;
}

/** Extends the list instead of holding one, which saves an object for each key that has waiting calls. */
export class Arrivals<Call extends WaitingCall> extends LinkedList<Entry<Call>> {
  #turns = 0;

  /** @param groupId is equal for calls that arrive together, and never decreases. */
  push(call: Call, groupId: number): Entry<Call> {
    const { last } = this;
    const group = last?.group.id === groupId ? last.group : { id: groupId, first: undefined };
    const entry = { call, group, before: undefined, after: undefined };

    group.first ??= entry;
    this.insertAfter(last, entry);
    return entry;
  }

  /** Uses up a turn, and returns the call that gets it without removing it. The list must not be empty. */
  pickNext(): Call {
    this.#turns += 1;

    const oldest = this.first!.call;
    if (this.#turns % OLDEST_EVERY === 0 && oldest.isOverdue) return oldest;

    const newestGroup = this.last!.group;
    return newestGroup.first!.call;
  }

  override remove(entry: Entry<Call>): void {
    if (entry.group.first === entry) entry.group.first = entry.after;
    super.remove(entry);
  }
}
