// Sends the entries of a node's backlog for one limiter, as background calls, and warns about those that are lost.

import { MINUTE_US } from "../../../platform/time-units.ts";
import { scaleTimeout } from "../../../platform/timeout-scale.ts";
import type { DroppedUnits } from "../../../ports/backlog.ts";
import { nameOfSmallest, partsOf, withoutUnit } from "../../../ports/parts.ts";
import type { Command, Outcome, Part } from "../../../ports/store.ts";
import { reportCrossed } from "../../../ports/telemetry.ts";
import { BACKGROUND, waitAtMost } from "../../../ports/timer.ts";
import { throwUnavailable } from "../fallback/failure-answers.ts";
import type { GuardContext } from "../guard-context.ts";
import type { QueuedKind } from "../queue/call-queue.ts";
import type { BacklogCall, Loss, Sender } from "./entries.ts";

const WARNING_CHECK_MS = 1_000;
const PING_MS = 400;
const NO_LOSS: Loss = { units: 0, refunds: 0, settlements: 0 };

/** The rounds of the backlog have their own bound, so they take no room from requests in the server's send window. */
const WEIGHT = 0;

type SenderContext = Omit<GuardContext, "fallback" | "settlements" | "backlog">;

export class BacklogSender implements Sender {
  readonly isServerless: boolean;
  readonly #context: SenderContext;
  /** The losses since the last warning. */
  #lost = NO_LOSS;
  /** By policy, so their number has a bound even if nobody takes them. */
  readonly #unbilled = new Map<string, DroppedUnits>();
  #warnedAt = Number.NEGATIVE_INFINITY;
  #cancelWarning: (() => void) | undefined;

  /** Tells the server's queue how to send a command, and what to do with its answer. */
  readonly #queuedKind: QueuedKind<BacklogCall, Outcome> = {
    nameOf: ({ command }) => nameOfSmallest(partsOf(command)),
    purposeOf: () => "charge",
    send: ({ command }) => this.#context.store.run(command),
    arrived: ({ command }, outcome) => this.#recordAnswer(command, outcome),
    late: (call, outcome) => {
      call.onLateAnswer(outcome);
      this.#recordAnswer(call.command, outcome);
    },
    neverRan: (call) => call.onNeverRan(),
    fallback: throwUnavailable,
  };

  constructor(context: SenderContext) {
    this.isServerless = context.store.isServerless;
    this.#context = context;
  }

  get isClosed(): boolean {
    return !this.#context.isAttached();
  }

  serverOf(part: Part): ReturnType<Sender["serverOf"]> {
    const circuit = this.#context.circuits.find(part);
    if (circuit.isUnreachable) return "down";
    return circuit.isOpen ? "slow" : "up";
  }

  async send(call: BacklogCall): Promise<Outcome> {
    const { channel } = this.#context.circuits.routeParts(partsOf(call.command));
    return channel.sendInBackground(this.#queuedKind, call, WEIGHT);
  }

  /** Whether the store answers a ping, whatever its circuits say. */
  async isAnswering(): Promise<boolean> {
    const { store, timer } = this.#context;
    const ping = async () => {
      await store.ping();
      return true;
    };
    return (await waitAtMost(scaleTimeout(PING_MS), timer, ping()).catch(() => false)) === true;
  }

  countLoss({ units = 0, refunds = 0, settlements = 0 }: Partial<Loss>): void {
    if (units + refunds + settlements === 0) return;

    const lost = this.#lost;
    this.#lost = {
      units: lost.units + units,
      refunds: lost.refunds + refunds,
      settlements: lost.settlements + settlements,
    };
    if (!this.isServerless) this.#planWarning();
  }

  countUnbilled(policyWithUnit: string, units: number, since: number): void {
    if (units === 0) return;

    const policy = withoutUnit(policyWithUnit);
    const { units: earlier = 0, from = since } = this.#unbilled.get(policy) ?? {};
    const times = { from: Math.min(from, since), to: this.#context.clock.now() };
    this.#unbilled.set(policy, { policy, units: earlier + units, ...times });
  }

  takeUnbilled(): DroppedUnits[] {
    const unbilled = [...this.#unbilled.values()];
    this.#unbilled.clear();
    return unbilled;
  }

  /** Warns once for all losses so far. */
  warnOfLosses(): void {
    if (this.#lost === NO_LOSS) return;

    const { telemetry, clock } = this.#context;
    const { units, refunds, settlements } = this.#lost;
    this.#cancelWarning?.();
    this.#cancelWarning = undefined;
    this.#lost = NO_LOSS;
    this.#warnedAt = clock.steady();

    const causes =
      "The backlog was full, the limiter closed, a unit was removed, or the store stayed down for too long. If the " +
      "backlog was full, raise maxBytes (maxMemory in the service).";
    if (units + refunds > 0) {
      const lostRefunds = refunds > 0 ? ` and ${refunds} refunds or resets` : "";
      const message = `The store has not received ${units} units${lostRefunds} from an outage. ${causes}`;
      telemetry?.onWarning?.({ code: "TIDEGATE_UNITS_LOST", message });
    }
    if (settlements > 0) {
      const message = `${settlements} settlements were lost, so their estimates stay charged. ${causes}`;
      telemetry?.onWarning?.({ code: "TIDEGATE_SETTLEMENT_LOST", message });
    }
  }

  /** Call it when the store answers. An outage then has one warning, and a store that keeps failing one a minute. */
  warnOfLossesIfDue(): void {
    if (this.#context.clock.steady() - this.#warnedAt >= MINUTE_US) this.warnOfLosses();
  }

  /** No other entry may be left whose answer would cause the warning. */
  #planWarning(): void {
    const { timer, circuits, isAttached } = this.#context;
    const tryWarning = () => {
      this.#cancelWarning = undefined;
      this.#planWarning();
      if (!circuits.isUnreachable || !isAttached()) this.warnOfLossesIfDue();
    };
    this.#cancelWarning ??= timer.after(WARNING_CHECK_MS, tryWarning, BACKGROUND);
  }

  #recordAnswer(command: Command, { decisions }: Outcome): void {
    const { denials, clock, telemetry } = this.#context;
    for (const decision of decisions) reportCrossed(telemetry, decision ?? {});
    this.warnOfLossesIfDue();

    // A refund or a settlement may allow a key that the store has denied.
    if (command.kind === "take") return;
    for (const { policy, key } of partsOf(command)) denials.drop(policy, key, clock.now());
  }
}
