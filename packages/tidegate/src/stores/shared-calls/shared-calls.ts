// See SharedCalls in ports/shared-calls.ts.

import { combineShared } from "../../decisions/combine.ts";
import type { SharedCalls } from "../../ports/shared-calls.ts";
import { groupsOf, runAll, takeAll } from "./groups.ts";
import { createPlaces, keepPlaces } from "./places.ts";

export const SHARED_CALLS: SharedCalls = {
  groupsOf,
  takeAll,
  runAll,
  createPlaces,
  keepPlaces,
  combine: combineShared,
};
