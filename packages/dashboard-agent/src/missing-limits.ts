// Finds the limits from limitRequests() that count in the Redis of a node, but have not joined its dashboard.

import { type StoreLink, shortFormLimiters } from "tidegate/internal";

export class MissingLimits {
  readonly #link: StoreLink;
  /** The policies that were missing at the previous check. */
  #missingBefore = new Set<string>();

  constructor(link: StoreLink) {
    this.#link = link;
  }

  /**
   * Call it every few seconds. Returns a problem for each limit that is missing twice in a row, because an application
   * that is starting joins its limiters one after the other.
   */
  check(): string[] {
    const missing = new Set<string>();
    for (const [{ node, link }, policy] of shortFormLimiters()) {
      if (node === undefined && mayBeSameRedis(link!, this.#link)) missing.add(policy);
    }

    const stillMissing = [...missing].filter((policy) => this.#missingBefore.has(policy));
    this.#missingBefore = missing;
    return stillMissing.map(describeMissing);
  }
}

/** Only URLs can be compared. A client may be connected to any server, and a warning is better than a silent gap. */
function mayBeSameRedis(first: StoreLink, second: StoreLink): boolean {
  const areUrls = typeof first.server() === "string" && typeof second.server() === "string";
  return first.prefix === second.prefix && (!areUrls || first.server() === second.server());
}

function describeMissing(policy: string): string {
  return (
    `the limit \`${policy}\` from limitRequests() has not joined, so the dashboard can neither show nor change it; ` +
    "keep the result of limitRequests(), and pass its `limiter` to joinDashboard()"
  );
}
