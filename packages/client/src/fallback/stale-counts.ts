// A client's count from an outage outlasts that outage, or a flapping service would hand out a whole limit with each
// flap. But the service never sees that count, so a reset or refund through another client cannot reach it. Under a
// yearly quota, it would deny the key in every outage for the rest of the year.
//
// So a count becomes *stale* 15 minutes after its last charge, if the service has answered since that charge.
// Within one outage, it stays however long that lasts. The Go and Python clients follow the same rule.

import type { Clock } from "tidegate";
import { type FailureAnswers, nameOfPart, type Part } from "tidegate/internal";
import { hasFallback } from "tidegate/internal/options";
import { setNewest } from "tidegate/internal/platform";

/** This is the usual window of a limit on logins, so a flapping service cannot weaken such a limit. */
const STALE_AFTER_US = 15 * 60_000_000;
/** A count whose time is forgotten stays until it expires by itself, so no flood of keys clears a count. */
const MAX_COUNTS = 50_000;

export class StaleCounts {
  readonly #answers: FailureAnswers;
  readonly #clock: Clock;
  readonly #answeredAt: () => number;
  /** The time of the last charge, by the name of the part. */
  readonly #chargedAt = new Map<string, number>();

  /** @param answeredAt returns when the service last answered, in microseconds; -Infinity if it never has. */
  constructor(answers: FailureAnswers, clock: Clock, answeredAt: () => number) {
    this.#answers = answers;
    this.#clock = clock;
    this.#answeredAt = answeredAt;
  }

  recordCharge(part: Part): void {
    if (part.cost === 0 || !mayBecomeStale(part)) return;
    setNewest(this.#chargedAt, nameOfPart(part), this.#clock.now(), MAX_COUNTS);
  }

  dropIfStale(part: Part): void {
    const name = nameOfPart(part);
    const chargedAt = this.#chargedAt.get(name);
    if (chargedAt === undefined) return;

    const isOld = this.#clock.now() >= chargedAt + STALE_AFTER_US;
    if (!isOld || this.#answeredAt() <= chargedAt) return;

    this.#chargedAt.delete(name);
    // Blocks and permits have their own ends, and the reset of a whole key would clear them too.
    for (const [only, { algorithm }] of part.policy.limits.entries()) {
      if (algorithm !== "concurrency") this.#answers.mirror({ kind: "reset", part, only });
    }
  }
}

/** Shorter counts expire by themselves in time. A debt lasts for two windows at most. */
function mayBecomeStale({ policy }: Part): boolean {
  const hasLongLimit = policy.limits.some(({ windowUs }) => 2 * windowUs > STALE_AFTER_US);
  return hasLongLimit && hasFallback(policy.onStoreFailure);
}
