// The "handover" check: the times of "denied too early" and "units for another node" in docs/measurements/bounds.md.

import { nameOfPart, type Part } from "tidegate/internal";
import type { Subject } from "../measure/subject.ts";
import type { CheckResult } from "../reports/report.ts";
import type { DecidedRequest } from "../world/simulated-node.ts";
import type { LeaseReturn } from "../world/simulated-store.ts";
import { isCalm, keepsUnits, leaseUs, minRemaining } from "./lease-allowance.ts";
import { type AllowedRequest, unitsInUse } from "./limit-account.ts";

const DEFAULT_SYNC_MS = 100;
/** By default, a node returns its units this long after its last request at most, and another node gets them. */
const RETURNED_US = 750_000;
const RECEIVED_US = 1_000_000;
/** A node backs off for longer if the limit is about to regain units by itself. */
const REGAINING_US = 2_000_000;

/** A part of a request, allowed or not. */
interface AskedPart extends Part, AllowedRequest {
  readonly node: number;
  readonly allowed: boolean;
  readonly askedUs: number;
}

export class HandoverCheck {
  readonly #subject: Subject;
  readonly #asked: AskedPart[] | undefined;

  constructor(subject: Subject) {
    this.#subject = subject;
    if (subject.configuration.coordination === "hybrid" && isCalm(subject)) this.#asked = [];
  }

  answered({ request, decision: { allowed }, node, parts, decidedUs: atUs }: DecidedRequest): void {
    const askedUs = this.#subject.startUs + request.atUs;
    for (const part of parts)
      this.#asked?.push({ ...part, node: node.index, allowed, askedUs, atUs, trueUs: atUs });
  }

  verdict(returns: readonly LeaseReturn[]): CheckResult | undefined {
    if (this.#asked === undefined) return undefined;
    const { policy } = this.#subject.configuration;
    const isDefault = policy.syncIntervalMs === DEFAULT_SYNC_MS;
    const asked = this.#asked.sort((one, other) => one.askedUs - other.askedUs);
    let late = lateReturn(asked, returns, isDefault ? RETURNED_US : leaseUs(policy));
    if (isDefault && keepsUnits(this.#subject))
      for (const asks of Map.groupBy(asked, nameOfPart).values())
        late ??= lateDenial(this.#subject, asks);
    return { check: "handover", held: !late, detail: late ?? "unused units came back in time" };
  }
}

/** Describes a return of units that a node has kept through a pause of more than `maxUs` in the key's requests. */
function lateReturn(asked: readonly AskedPart[], returns: readonly LeaseReturn[], maxUs: number) {
  const leaseOf = (event: AskedPart | LeaseReturn) => `${event.node} ${nameOfPart(event)}`;
  const byLease = Map.groupBy(returns, leaseOf);
  for (const [lease, asks] of Map.groupBy(asked, leaseOf)) {
    for (const [index, { askedUs, node, key }] of asks.entries()) {
      const dueUs = askedUs + maxUs;
      if (index + 1 < asks.length && asks[index + 1]!.askedUs <= dueUs) continue;
      const late = byLease
        .get(lease)
        ?.find(({ takenUs, sentUs }) => takenUs <= dueUs && dueUs < sentUs);
      if (late)
        return `node ${node + 1} kept unused units of "${key}" for ${(late.sentUs - askedUs) / 1_000} ms`;
    }
  }
  return undefined;
}

/** Describes a late denial of units that were unused at the last request of any other node. `asked` is of one key. */
function lateDenial(subject: Subject, asked: readonly AskedPart[]) {
  let first = 0;
  let spent = 0;
  let unused: ReturnType<typeof unusedAfter> | undefined;
  for (const [index, { node, key, cost, allowed, askedUs }] of asked.entries()) {
    if (node !== asked[first]!.node) {
      first = index;
      spent = 0;
      unused = undefined;
    }
    if (allowed) spent += cost;
    const afterUs = askedUs - (asked[first - 1]?.askedUs ?? askedUs);
    if (allowed || afterUs <= RECEIVED_US) continue;
    unused ??= unusedAfter(subject, asked.slice(0, first));
    if (spent + cost <= unused.units && afterUs > unused.withinUs)
      return `node ${node + 1} denied units of "${key}" that were unused for ${afterUs / 1_000} ms`;
  }
  return undefined;
}

/** Returns the units that are left after some requests, and the time within which another node must get them. */
function unusedAfter(subject: Subject, asked: AskedPart[]) {
  const last = asked.sort((one, other) => one.atUs - other.atUs).at(-1)!;
  const allowed = asked.filter(({ allowed }) => allowed);
  const units = minRemaining(subject, last.policy, allowed, last.atUs);
  const all = [...allowed, { ...last, cost: units }];
  const regains = last.policy.limits.some(
    (limit) => unitsInUse(limit, all, last.atUs + REGAINING_US) < unitsInUse(limit, all, last.atUs),
  );
  return { units, withinUs: regains ? REGAINING_US : RECEIVED_US };
}
