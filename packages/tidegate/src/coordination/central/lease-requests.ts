// Sends the lease requests of `hybrid` through the queue of their server. They have the long timeout of background
// calls, so a store that is too distant for checks still hands out leases.

import { onceThere } from "../../ports/eventual.ts";
import { nameOfPart, withWait } from "../../ports/parts.ts";
import type { LeaseCommand, Outcome } from "../../ports/store.ts";
import type { QueuedKind } from "./call-queue.ts";
import type { Circuit } from "./circuit.ts";
import { throwUnavailable } from "./failure-answers.ts";
import type { GuardedParts } from "./guarded-changes.ts";

interface QueuedLease {
  readonly command: LeaseCommand;
  readonly circuit: Circuit;
  readonly queuedAtUs: number;
}

export class LeaseRequests {
  readonly #options: GuardedParts;

  constructor(options: GuardedParts) {
    this.#options = options;
  }

  /** Rejects with STORE_UNAVAILABLE within a second. It is not async, which would cost each lease another promise. */
  request(command: LeaseCommand): Promise<Outcome> {
    const { denials, circuits, clock } = this.#options;
    try {
      const { policy, key } = command.part;
      // The units that go back may allow a request that was denied for lack of them.
      if (returnsUnits(command) && !denials.isEmpty) denials.drop(policy, key, clock.now());
      const circuit = circuits.of(policy, key);
      const queued = { command, circuit, queuedAtUs: clock.steady() };
      return circuit.queue.add(circuit.background.timeout, this.#kind, queued, 1);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  readonly #kind: QueuedKind<QueuedLease, Outcome> = {
    nameOf: ({ command }) => nameOfPart(command.part),
    // If the queue shed a request that returns units, those would be lost.
    purposeOf: ({ command }) => (returnsUnits(command) ? "urgent" : "change"),
    send: (queued) => this.#send(queued),
    arrived: ({ command: { part } }, { decision }, startedAt) =>
      this.#options.answers.observe(part.policy, part.key, decision, startedAt),
    late: ({ command }, outcome) => this.#giveBack(command, outcome),
    fallback: throwUnavailable,
  };

  /** A lease begins after its wait in the queue. Otherwise it might have expired when it arrives. */
  #send({ command, circuit, queuedAtUs }: QueuedLease): Outcome | Promise<Outcome> {
    if (circuit.isUnreachable) throw circuit.openError();
    const waitedUs = this.#options.clock.steady() - queuedAtUs;
    const outcome = this.#options.store.run(command);
    return waitedUs < 1_000
      ? outcome
      : onceThere(outcome, (granted) => withWait(granted, waitedUs));
  }

  /** Nobody waits for a lease that comes too late. If returning it fails, its units come back with time. */
  #giveBack(command: LeaseCommand, { lease, receipts: [receipt], at }: Outcome): void {
    if (lease === undefined || receipt === undefined) return;
    const ask = { ...command.ask, want: 0, backs: [{ units: lease.units, takenAt: at, receipt }] };
    Promise.resolve(this.#options.store.run({ kind: "lease", part: command.part, ask })).catch(
      () => undefined,
    );
  }
}

const returnsUnits = ({ ask }: LeaseCommand) => ask.backs.length > 0;
