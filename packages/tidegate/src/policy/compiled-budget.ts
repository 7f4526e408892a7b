// Bounds the memory of compiled limits that belong to single customers: those of overrides, and the lists that requests
// bring. They take a few kilobytes each, several times their written form, and a policy may have 100,000. So a process
// keeps only as many as fit into a part of its heap. The others are compiled again by their next request.

import { CacheBudget } from "../platform/budgeted-cache.ts";
import { HEAP_BYTES } from "../platform/heap.ts";

const HEAP_SHARE = 1 / 16;

/** For all policies of the process. */
export const compiledBudget = new CacheBudget(HEAP_SHARE * HEAP_BYTES);
