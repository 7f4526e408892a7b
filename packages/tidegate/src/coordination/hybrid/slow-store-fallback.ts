// Passes the requests of the coordination "hybrid" to the shared store, and handles a store that is slow but not down.
//
// Such a store answers, only too late for the request, so the policy's `onStoreFailure` decides as in an outage. Unlike
// in an outage, the store is still charged in the background. Its answers then limit the key's next requests.
// A *part* is the cost of a request for one policy and key.

import type { Decision } from "../../decisions/decision.ts";
import { isPlainTake } from "../../ports/parts.ts";
import type { Outcome, Part, TakeCommand } from "../../ports/store.ts";
import type { Circuit } from "../central/breaker/circuit.ts";
import type { CreditContext, LocalDecisions } from "./local-decisions.ts";

export class SlowStoreFallback {
  readonly #context: CreditContext;
  readonly #local: LocalDecisions;

  constructor(context: CreditContext, local: LocalDecisions) {
    this.#context = context;
    this.#local = local;
  }

  check(part: Part): Decision | Promise<Decision> {
    const { store } = this.#context;
    return store.route(part).isOnlySlow
      ? this.#decideAndCharge([part]).decision
      : store.check(part);
  }

  /** Charges several parts or none. A reservation cannot be made in the background, so only a plain take falls back. */
  take(take: TakeCommand): Outcome | Promise<Outcome> {
    const { store } = this.#context;
    const fallsBack = isPlainTake(take) && take.parts.some((part) => store.route(part).isOnlySlow);
    return fallsBack ? this.#decideAndCharge(take.parts) : store.run(take);
  }

  #decideAndCharge(parts: readonly Part[]): Outcome {
    const { store } = this.#context;
    const outcome = store.takeWithoutStore(parts);

    for (const [index, part] of parts.entries()) {
      // In a Cluster, the server of another part may be down altogether.
      const circuit = store.route(part);
      const decision = outcome.decisions[index];
      // Beyond its limits, a shadow policy allows requests but charges nothing.
      const isServed = outcome.decision.allowed && !decision?.shadow;
      if (decision?.source === "cache") {
        if (!circuit.isUnreachable) store.background.recheckIfDue(part, circuit);
      } else if (isServed && part.cost > 0) {
        this.#chargeInBackground(part, circuit);
      }
    }
    return outcome;
  }

  #chargeInBackground(part: Part, circuit: Circuit): void {
    const isDebt = !circuit.isUnreachable && this.#tryAddDebt(part);
    if (!isDebt) this.#context.store.background.report(part, circuit);
  }

  /**
   * Adds an allowed cost to the *debt* of its key: the units that the node has allowed on credit, and later charges
   * with a single call. Returns false if it cannot.
   *
   * A store with a long queue is also late in counting the nodes. Without that number, the nodes give no credit,
   * and the fallback decides every request. A charge for each of these would keep that queue long. So they
   * become debts, as far as they fit into the credit.
   */
  #tryAddDebt(part: Part): boolean {
    const { store, clock, accounts } = this.#context;
    const now = clock.steady();
    if (!this.#local.hasCreditOrWarn(part.policy)) return false;

    store.nodes.wake();
    const isQueueLikely = !store.nodes.isCertain(part.policy, now);
    if (!isQueueLikely) return false;

    const account = accounts.openUpToDate(part, now);
    if (!account?.hasRoom(part.cost, now)) return false;

    accounts.spend(account, part.cost);
    return true;
  }
}
