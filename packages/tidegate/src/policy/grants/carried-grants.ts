// The grants that a request carries. A grant gives one key extra units for one period. The application saves it in its
// own database, and passes it with each request, so all its processes agree without sharing anything but the count.

import { isRecord, MAX_UNITS } from "../../options/options.ts";
import { invalid, show } from "../../options/problem.ts";
import { memoize } from "../../platform/memoize.ts";
import { asRecord } from "../../platform/untyped.ts";
import type { Grant } from "./grant-options.ts";
import { type GrantEntry, toEntry } from "./granted-window.ts";

/** Applications keep their grants, so each earlier version must stay readable. See docs/design/formats.md. */
export const GRANT_VERSION = 1;

/** Each request validates all its grants, without a pause. */
export const MAX_CARRIED_GRANTS = 10_000;

const REMEDY =
  "save the whole result of limiter.prepareGrant(), and parse it if you save it as text";

/** Whether a request has any grants. A wrong value counts too, so that it is rejected later. */
export function hasGrants({ grants }: { readonly grants?: readonly Grant[] | undefined }): boolean {
  return grants !== undefined && !(Array.isArray(grants) && grants.length === 0);
}

/**
 * Returns the grants for one policy and key, by their ids.
 * @throws TidegateError INVALID_REQUEST
 */
export function readCarriedGrants(
  { policy, key }: Pick<Grant, "policy" | "key">,
  grants: readonly Grant[],
): Map<string, GrantEntry> {
  if (!Array.isArray(grants)) {
    const problem = {
      path: ["grants"],
      expected: "a list of grants",
      got: show(grants),
      remedy: REMEDY,
    };
    throw invalid(problem, "INVALID_REQUEST");
  }

  if (grants.length > MAX_CARRIED_GRANTS) {
    const problem = {
      path: ["grants"],
      expected: `a list of at most ${MAX_CARRIED_GRANTS} grants`,
      got: `${grants.length}`,
      remedy: "pass only the grants of this key, and leave out those whose periodEnd has passed",
    };
    throw invalid(problem, "INVALID_REQUEST");
  }

  const byId = new Map<string, GrantEntry>();
  for (const [index, grant] of grants.entries()) {
    rejectNewerVersion(grant, index);
    if (!isGrant(grant)) {
      const problem = {
        path: ["grants", index],
        expected: "a grant",
        got: show(grant),
        remedy: REMEDY,
      };
      throw invalid(problem, "INVALID_REQUEST");
    }
    if (grant.policy !== policy || grant.key !== key) continue;

    // A webhook may be delivered again in the next period. The earliest grant counts, as it does in the service.
    const entry = entryOf(grant);
    const other = byId.get(grant.id);
    if (other === undefined || entry.atUs < other.atUs) byId.set(grant.id, entry);
  }
  return byId;
}

/** Peers receive only counts, and look up the limits of a key by themselves, so they would miss a request's grants. */
export function gossipError(): Error {
  const wrong = 'cannot be carried by requests under the coordination "gossip"';
  const remedy = 'raise the limit with an override, or use coordination "central"';
  return invalid({ path: ["grants"], wrong, remedy }, "INVALID_REQUEST");
}

/** An application that caches its customers passes the same objects again, and their windows need no new search. */
const entryOf = memoize((grant: Grant) => toEntry(grant));

/** After a rollback, a grant may be in a newer format. Skipping it would silently take away paid units. */
function rejectNewerVersion(grant: unknown, index: number): void {
  const { version } = asRecord(grant);
  const isNewer = typeof version === "number" && version > GRANT_VERSION;
  if (!isNewer) return;

  const wrong = `has the format ${version}, which needs a newer version of Tidegate`;
  const remedy = "upgrade this process to the version that prepared the grant";
  throw invalid({ path: ["grants", index], wrong, remedy }, "INVALID_REQUEST");
}

/** The grant has been through the application's database, so its type proves nothing. */
function isGrant(value: unknown): value is Grant {
  if (!isRecord(value)) return false;

  // Tidegate 0.1 wrote version 1 without naming it.
  const { version = 1, id, policy, key, limit, units, at, periodEnd, period, ids } = value;
  const { per, end } = asRecord(period);
  const hasNames = [id, policy, key, limit, per].every(isString);
  const hasTimes = [at, periodEnd, end].every(
    (time) => isString(time) && !Number.isNaN(Date.parse(time)),
  );
  const hasUnits =
    typeof units === "number" && Number.isInteger(units) && units > 0 && units <= MAX_UNITS;
  const hasIds = Array.isArray(ids) && ids.length > 0 && ids.every(isPairOfStrings);
  return version === GRANT_VERSION && hasNames && hasTimes && hasUnits && hasIds;
}

function isPairOfStrings(value: unknown): boolean {
  return Array.isArray(value) && value.length === 2 && value.every(isString);
}

function isString(value: unknown): value is string {
  return typeof value === "string";
}
