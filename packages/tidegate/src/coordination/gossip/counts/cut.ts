// How a reset is replicated. Each node reports its units of a key in a register, a running total that only it writes,
// so no other node can set it to 0. A reset publishes a cut instead: the total of each register, as the resetting node
// had it. Only the units after the cut count. If the cut has "A: 30" and A's register grows to 35, the key has 5.
//
// Cuts merge in any order with the same result, so resets commute with each other and with all other writes.
//
// Source: M. Weidner, P. S. Almeida, "An Oblivious Observed-Reset Embeddable Replicated Counter" (PaPoC 2022), which
// describes the semantics: a reset cancels the increments that it has observed.

/** The total of a register at one of its writes. A writer numbers all its writes with one rising version. */
export interface Total {
  /** Identifies the register: the version of its first write. */
  readonly id: number;
  readonly version: number;
  readonly units: number;
}

/** The cleared units of one writer. */
export interface WriterCut {
  /**
   * The resetting node had all writes up to this version. So if an older register has no total here, that node had
   * already counted and removed it, and it is cleared in full.
   */
  readonly version: number;
  readonly totals: readonly Total[];
}

/** The cleared units of each writer, by instance id. */
export type Cut = ReadonlyMap<string, WriterCut>;

/** Whether a received write has made the cut of its key clear more units. The key must then be counted again. */
export type CutChange = "unchanged" | "grown";

/** The last reset of a key by the writer of a register. */
export interface Reset {
  /** The version of the write that published it. */
  readonly version: number;
  readonly cut: Cut;
  /** When the reset was called, by the steady clock. Set only on the node that called it. */
  readonly calledAt?: number;
}

/** A reset that was called on this node. */
export interface LocalReset extends Reset {
  readonly calledAt: number;
}

/** A `WriterCut` with this version clears only the registers that it lists, because versions start at 1. */
const ONLY_LISTED = 0;

export function isLocalReset(reset: Reset | undefined): reset is LocalReset {
  return reset?.calledAt !== undefined;
}

/** Returns the present total of a register, as a copy that later writes do not change. */
export function totalOf({ id, version, units }: Total): Total {
  return { id, version, units };
}

/** Returns a cut that also clears one register of an instance, up to its present total. */
export function extendCut(cut: Cut, instance: string, register: Total): Cut {
  const writerCut = { version: ONLY_LISTED, totals: [totalOf(register)] };
  return mergeCuts(cut, new Map([[instance, writerCut]]));
}

/** Returns the units of a register that a cut has not cleared; below 0 if more were refunded than allowed since. */
export function unitsAfter(cut: Cut | undefined, instance: string, total: Total): number {
  const writerCut = cut?.get(instance);
  if (writerCut === undefined) return total.units;

  const cleared = findCleared(writerCut, total.id);
  if (cleared === "all") return 0;
  if (cleared === "nothing") return total.units;

  const isAfterCut = total.version > cleared.version;
  return isAfterCut ? total.units - cleared.units : 0;
}

/** Returns the cut that clears the units of both. */
export function mergeCuts(first: Cut | undefined, second: Cut): Cut {
  if (first === undefined) return second;

  const merged = new Map(first);
  for (const [instance, writerCut] of second) {
    const other = first.get(instance);
    merged.set(instance, other === undefined ? writerCut : mergeWriterCuts(writerCut, other));
  }
  return merged;
}

/** For each register, the cut that clears more of its writes wins. In a tie, the first one does. */
function mergeWriterCuts(first: WriterCut, second: WriterCut): WriterCut {
  return {
    version: Math.max(first.version, second.version),
    totals: [
      ...first.totals.filter(({ id, version }) => version >= clearedUpTo(second, id)),
      ...second.totals.filter(({ id, version }) => version > clearedUpTo(first, id)),
    ],
  };
}

/** Returns the version up to which the writes of a register are cleared. */
function clearedUpTo(writerCut: WriterCut, id: number): number {
  const cleared = findCleared(writerCut, id);
  if (cleared === "all") return Number.POSITIVE_INFINITY;
  return cleared === "nothing" ? 0 : cleared.version;
}

/** Returns how much of a register is cleared: its units up to a total, all of them, or nothing. */
function findCleared(writerCut: WriterCut, id: number): Total | "all" | "nothing" {
  const total = writerCut.totals.find((total) => total.id === id);
  if (total !== undefined) return total;

  const isOlderThanCut = id <= writerCut.version;
  return isOlderThanCut ? "all" : "nothing";
}
