// Allows checks on a row that other nodes keep locked, if its key is far below the limit. They are charged as soon as
// this node gets the lock. See docs/decisions/0120-credit-on-a-locked-row.md.

import { type Decision, withCrossed } from "../../decisions/decision.ts";
import { MAX_UNITS } from "../../options/options.ts";
import type { Policy } from "../../policy/policy.ts";
import { isPlainTake, nameOfPart } from "../../ports/parts.ts";
import type { Command, Outcome, Part } from "../../ports/store.ts";
import { RowBatch, type RowCall, type RowResult, writtenBy } from "../rows/row-batch.ts";

/** For each unit that a node owes, the key must have this many left. */
const ROOM_FACTOR = 10_000;
/** While this many debts are open, there is no further credit. */
const MAX_DEBTS = 256;

export interface RowCreditOptions {
  /** The calls that have waited long enough for their rows. */
  readonly late: ReadonlySet<RowCall>;
  /** The debts of earlier transactions. */
  readonly unpaid: ReadonlySet<Command>;
  readonly skipped: ReadonlySet<string>;
  readonly stored: ReadonlyMap<string, string>;
  readonly now: number;
}

/** The credit of one transaction. */
export class RowCredit {
  readonly #options: RowCreditOptions;
  /** By key: the units that may still be allowed under a policy, and those that were. */
  readonly #accounts = new Map<
    string,
    { policy: Policy; key: string; left: number; cost: number }
  >();
  readonly #returns: Command[] = [];

  constructor(options: RowCreditOptions) {
    this.#options = options;
  }

  /** The commands that write the changes which this transaction could not write. */
  get debts(): Command[] {
    const owed = [...this.#accounts.values()].filter(({ cost }) => cost > 0);
    return this.#returns.concat(
      owed.map((part) => ({ kind: "take", parts: [part], chargeDenied: true })),
    );
  }

  /** Returns the call to run on the last committed rows in place of this one; undefined if it must wait. */
  cover(call: RowCall): RowCall | undefined {
    const { late, unpaid } = this.#options;
    if (!late.has(call) || unpaid.size >= MAX_DEBTS) return undefined;
    if (call.kind === "decide") return this.#reserve(call.part) ? call : undefined;
    if (call.kind === "take") {
      const fits = (part: Part) => !this.#isSkipped(part) || this.#reserve(part);
      return isPlainTake(call) && call.parts.every(fits) ? call : undefined;
    }
    if (call.kind !== "lease") return undefined;
    // Only for the checks that wait, because these units cannot be returned.
    const { waiting = 0, held = 0, want } = call.ask;
    const part = { ...call.part, cost: Math.min(Math.max(waiting - held, 0), want) };
    const ask = { ...call.ask, want: part.cost, spare: 0, smallest: 0, backs: [] };
    return this.#reserve(part) ? { kind: "lease", part, ask } : undefined;
  }

  /** Records the debts of a covered call, and returns the result for its caller. */
  book(call: RowCall, result: RowResult): RowResult {
    if ("error" in result) return result;
    if (call.kind === "decide") return { value: this.#owe(call.part, result.value as Decision) };
    const outcome = result.value as Outcome;
    if (call.kind === "lease") {
      if (call.ask.backs.length > 0)
        this.#returns.push({ ...call, ask: { ...call.ask, want: 0, waiting: 0 } });
      const decision = this.#owe({ ...call.part, cost: outcome.lease!.units }, outcome.decision);
      return { value: { ...outcome, decision, decisions: [decision], receipts: [] } };
    }
    if (call.kind !== "take" || !outcome.decision.allowed) return result;
    const decisions = call.parts.map((part, at) => this.#owe(part, outcome.decisions[at]!));
    return { value: { ...outcome, decision: decisions[0], decisions } };
  }

  #owe(part: Part, decision: Decision): Decision {
    const account = this.#accounts.get(nameOfPart(part));
    if (account !== undefined) account.cost += part.cost;
    // Several nodes may read the same row, so only the payment can tell which of them crosses a threshold.
    return { ...(account ? withCrossed(decision) : decision), source: "lease" };
  }

  #isSkipped(part: Part): boolean {
    return writtenBy({ kind: "take", parts: [part] }).some((name) =>
      this.#options.skipped.has(name),
    );
  }

  #reserve({ policy, key, cost }: Part): boolean {
    const name = nameOfPart({ policy, key });
    const account = this.#accounts.get(name) ?? {
      policy,
      key,
      left: this.#creditOf(policy, key),
      cost: 0,
    };
    this.#accounts.set(name, account);
    if (account.policy.identity !== policy.identity || account.left < Math.max(cost, 1))
      return false;
    account.left -= cost;
    return true;
  }

  #creditOf(policy: Policy, key: string): number {
    // Under these, a check does more than add its cost to a count.
    if (
      policy.hasPermits ||
      policy.delays ||
      policy.fairShare ||
      policy.shadow ||
      policy.blockUs > 0
    )
      return 0;
    // A drop-in store only counts under this limit. Its library compares the count, which must then be exact.
    if (policy.limits.some(({ limit }) => limit === MAX_UNITS)) return 0;
    const { stored, now, unpaid } = this.#options;
    const peek = new RowBatch();
    peek.add({ kind: "decide", part: { policy, key, cost: 1 }, consume: false });
    const [row] = peek.names;
    const text = stored.get(row!);
    const [result] = peek.run(new Map(text ? [[row!, text]] : []), now).results;
    const decision = "value" in result! ? (result.value as Decision) : undefined;
    if (!decision?.allowed) return 0;
    let credit = Math.min(...decision.limits!.map(({ remaining }) => remaining)) / ROOM_FACTOR;
    for (const debt of unpaid) {
      const part = debt.kind === "take" ? debt.parts[0] : undefined;
      if (part?.key === key && part.policy.name === policy.name) credit -= part.cost;
    }
    return credit;
  }
}
