// Sends the entries of a node's backlog for one limiter, as background calls, and warns about those that are lost.

import { MINUTE_US } from "../../../platform/time-units.ts";
import { nameOfSmallest, partsOf } from "../../../ports/parts.ts";
import type { Command, Outcome, Part } from "../../../ports/store.ts";
import { reportCrossed } from "../../../ports/telemetry.ts";
import { BACKGROUND } from "../../../ports/timer.ts";
import { throwUnavailable } from "../fallback/failure-answers.ts";
import type { GuardContext } from "../guard-context.ts";
import { HEAVY, type QueuedKind } from "../queue/call-queue.ts";
import type { Sender } from "./entries.ts";

const WARNING_CHECK_MS = 1_000;

type SenderContext = Omit<GuardContext, "fallback">;

export class BacklogSender implements Sender {
  readonly isServerless: boolean;
  readonly #context: SenderContext;
  /** The losses since the last warning. */
  #lost = { units: 0, changes: 0 };
  #warnedAt = Number.NEGATIVE_INFINITY;
  #cancelWarning: (() => void) | undefined;

  /** Tells the server's queue how to send a command, and what to do with its answer. */
  readonly #queuedKind: QueuedKind<Command, Outcome> = {
    nameOf: (command) => nameOfSmallest(partsOf(command)),
    purposeOf: () => "charge",
    send: (command) => this.#context.store.run(command),
    arrived: (command, outcome) => this.#recordAnswer(command, outcome),
    late: (command, outcome) => this.#recordAnswer(command, outcome),
    fallback: throwUnavailable,
  };

  constructor(context: SenderContext) {
    this.isServerless = context.store.isServerless;
    this.#context = context;
  }

  serverOf(part: Part): ReturnType<Sender["serverOf"]> {
    const circuit = this.#context.circuits.find(part);
    if (circuit.isUnreachable) return "down";
    if (circuit.channel.queue.isFull) return "busy";
    return circuit.isOpen ? "slow" : "up";
  }

  async send(command: Command): Promise<Outcome> {
    const parts = partsOf(command);
    const { channel } = this.#context.circuits.routeParts(parts);
    return channel.sendInBackground(this.#queuedKind, command, HEAVY * parts.length);
  }

  countLoss({ units, changes }: Parameters<Sender["countLoss"]>[0]): void {
    this.#lost = { units: this.#lost.units + units, changes: this.#lost.changes + changes };
    if (units + changes > 0 && !this.isServerless) this.#planWarning();
  }

  /** Warns once for all losses so far. */
  warnOfLosses(): void {
    const { units, changes } = this.#lost;
    if (units === 0 && changes === 0) return;
    this.#cancelWarning?.();
    this.#cancelWarning = undefined;
    this.#lost = { units: 0, changes: 0 };
    this.#warnedAt = this.#context.clock.steady();

    const lostChanges = changes > 0 ? ` and ${changes} refunds, resets or settlements` : "";
    this.#context.telemetry?.onWarning?.({
      code: "TIDEGATE_UNITS_LOST",
      message:
        `The store has not received ${units} units${lostChanges} from an outage. The backlog was full, the limiter ` +
        "closed, or the store failed again while they were sent. If the backlog was full, raise maxBytes " +
        "(maxMemory in the service).",
    });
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

    // A refund, a reset or a settlement may allow a key that the store has denied.
    if (command.kind === "take") return;
    for (const { policy, key } of partsOf(command)) denials.drop(policy, key, clock.now());
  }
}
