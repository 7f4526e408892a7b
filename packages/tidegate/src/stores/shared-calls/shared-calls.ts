// See SharedCalls in ports/store.ts.

import { combineShared } from "../../decisions/combine.ts";
import { compilePolicy } from "../../policy/coordination-rules.ts";
import { withoutUnit } from "../../ports/parts.ts";
import type { SharedCalls } from "../../ports/store.ts";
import { groupsOf, runAll, takeAll } from "./groups.ts";
import { createPlaces, keepPlaces } from "./places.ts";

export const SHARED_CALLS: SharedCalls = {
  compile: compilePolicy,
  groupsOf,
  takeAll,
  runAll,
  denialOf: (parts, count, key) =>
    parts.find(
      (part) =>
        part.decision?.allowed === false &&
        part.key === key &&
        withoutUnit(part.policy.name) === count,
    )?.decision,
  createPlaces,
  keepPlaces,
  combine: combineShared,
};
