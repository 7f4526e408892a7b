// Shares a busy store among three classes of waiting calls, by deficit round robin (Shreedhar and Varghese, 1995).
// waiting-calls.ts explains the classes.

export type CallClass = "urgent" | "sparse" | "bulk";

/** The weight that each class may send in its turn. A plain check has a weight of 1. */
const WEIGHT_PER_TURN = { urgent: 16, sparse: 12, bulk: 4 };
const NEXT_CLASS = { urgent: "sparse", sparse: "bulk", bulk: "urgent" } as const;

/** The list of each class. It is empty if it has no first entry. */
type Lists = Readonly<Record<CallClass, { readonly first: object | undefined }>>;

export class ClassTurns {
  readonly #lists: Lists;
  /** The weight that each class may still send. A heavy call can make it negative, which shortens the next turn. */
  readonly #weightLeft = { ...WEIGHT_PER_TURN };
  #turn: CallClass = "urgent";

  constructor(lists: Lists) {
    this.#lists = lists;
  }

  /** Passes the turn on until a class has both calls and weight left, and returns it. A call must be waiting. */
  advance(): CallClass {
    const weightLeft = this.#weightLeft;
    while (weightLeft[this.#turn] <= 0 || this.#lists[this.#turn].first === undefined) {
      // A class cannot save up the rest of a turn that it did not need.
      weightLeft[this.#turn] = Math.min(weightLeft[this.#turn], 0) + WEIGHT_PER_TURN[this.#turn];
      this.#turn = NEXT_CLASS[this.#turn];
    }
    return this.#turn;
  }

  /** Charges a call to the class whose turn it is. */
  charge(weight: number): void {
    this.#weightLeft[this.#turn] -= weight;
  }
}
