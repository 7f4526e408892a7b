// A cut names the units of a key that a reset has cleared: the total of each register, as the resetting node had it.
// Only the units after the cut count. Cuts merge in any order with the same result, so resets commute with each other
// and with all other writes.
//
// Source: M. Weidner, P. S. Almeida, "An Oblivious Observed-Reset Embeddable Replicated Counter" (PaPoC 2022), which
// describes the semantics: a reset cancels the increments that it has observed.

/** The total of a register at one of its writes. */
export interface Total {
  readonly id: number;
  readonly version: number;
  readonly units: number;
}

/** The cleared units of one writer. */
export interface WriterCut {
  /** A register that was created up to this version, and has no total here, was compacted. It is cleared in full. */
  readonly version: number;
  readonly totals: readonly Total[];
}

/** The cleared units of each writer, by instance id. */
export type Cut = ReadonlyMap<string, WriterCut>;

/** The last reset of a key by the writer of a register. */
export interface Reset {
  /** The version of the write that published it. */
  readonly version: number;
  readonly cut: Cut;
  /** When the reset was called, by the steady clock. Set only on the node that called it. */
  readonly calledAt?: number;
}

/** Returns the units of a register that a cut has not cleared; below 0 if more were refunded than allowed since. */
export function unitsAfter(cut: Cut | undefined, instance: string, total: Total): number {
  const writer = cut?.get(instance);
  if (writer === undefined) return total.units;
  const cleared = writer.totals.find(({ id }) => id === total.id);
  if (cleared === undefined) return total.id <= writer.version ? 0 : total.units;
  return total.version <= cleared.version ? 0 : total.units - cleared.units;
}

/** Returns the cut that clears the units of both. */
export function mergeCuts(first: Cut | undefined, second: Cut): Cut {
  if (first === undefined) return second;
  const merged = new Map(first);
  for (const [instance, writer] of second) {
    const other = first.get(instance);
    merged.set(instance, other === undefined ? writer : mergeWriters(writer, other));
  }
  return merged;
}

function mergeWriters(first: WriterCut, second: WriterCut): WriterCut {
  return {
    version: Math.max(first.version, second.version),
    totals: [
      ...first.totals.filter(({ id, version }) => version >= clearedUpTo(second, id)),
      ...second.totals.filter(({ id, version }) => version > clearedUpTo(first, id)),
    ],
  };
}

/** Returns the version up to which the writes of a register are cleared. */
function clearedUpTo({ version, totals }: WriterCut, id: number): number {
  const total = totals.find((total) => total.id === id);
  return total?.version ?? (id <= version ? Number.POSITIVE_INFINITY : 0);
}
