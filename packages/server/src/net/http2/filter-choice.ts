// Chooses the connections whose :authority must be replaced. By default, Envoy sends the name of its cluster there,
// such as Istio's "outbound|8081||ratelimit". Node resets such a call without an event, and has no option to accept it.
//
// The filter costs processor time, and cannot be added to a session that has begun. So the choice rests on the first
// input of a connection, which for Envoy nearly always holds a request, and on earlier connections from its address.

import { AuthorityFilter } from "./authority-filter.ts";

const MAX_ADDRESSES = 4_096;

type Evidence =
  /** A connection began with an invalid :authority. */
  | "seen"
  /** Node has dropped a request of a connection that had no filter, so its first input was misleading. */
  | "missed";

export class FilterChoice {
  /** Oldest first. */
  readonly #evidenceByAddress = new Map<string, Evidence>();

  needsFilter(address: string, firstInput: Buffer): boolean {
    const evidence = this.#evidenceByAddress.get(address);
    if (evidence === "missed") return true;

    const trial = new AuthorityFilter();
    trial.filter(firstInput);
    // Most gRPC libraries wait for our settings before their first request, and Envoy may connect before it has one.
    if (!trial.hasSeenRequest) return evidence === "seen";

    if (trial.hasReplaced) this.#record(address, "seen");
    return trial.hasReplaced;
  }

  /** Gives the filter to all further connections from this address. */
  recordMiss(address: string): void {
    this.#record(address, "missed");
  }

  #record(address: string, evidence: Evidence): void {
    this.#evidenceByAddress.delete(address);
    this.#evidenceByAddress.set(address, evidence);

    const [oldest = address] = this.#evidenceByAddress.keys();
    if (this.#evidenceByAddress.size > MAX_ADDRESSES) this.#evidenceByAddress.delete(oldest);
  }
}
