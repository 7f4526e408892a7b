// Lets Limiter.usage() read thousands of keys without holding up checks. The client of the service shares this code.

import type { CallOptions, KeyRequest } from "../../limiter.ts";
import { invalid } from "../../options/problem.ts";
import { HEAP_BYTES } from "../../platform/heap.ts";
import { isList, validateRequests } from "../../policy/request.ts";
import type { Scheduler } from "../../ports/scheduler.ts";
import { runCall } from "../abort.ts";

/** The number of keys that are read at once. */
const BATCH_SIZE = 100;

/** A request with its result, beside the limits in that. `npm run bench -- heap` measures both. */
const KEY_BYTES = 410;
const LIMIT_BYTES = 190;
/** The rest is for the application and the garbage collector. */
const HEAP_SHARE = 0.8;

/** Estimates the bytes that one key of a list takes. */
export function weighUsage(limitsPerKey: number): number {
  return KEY_BYTES + LIMIT_BYTES * limitsPerKey;
}

export function maxUsageKeys(heapBytes = HEAP_BYTES, limitsPerKey = 1): number {
  return Math.floor((HEAP_SHARE * heapBytes) / weighUsage(limitsPerKey));
}

function requireRoom(
  { length }: readonly KeyRequest[],
  read: { keys: number; limits: number },
): void {
  // A key counts as one limit until it has been read.
  const limits = read.limits + length - read.keys;
  if (length <= maxUsageKeys(HEAP_BYTES, limits / length)) return;

  const maxKeys = maxUsageKeys(HEAP_BYTES, read.keys === 0 ? 1 : read.limits / read.keys);
  const problem = {
    path: ["requests"],
    expected: `a list of at most ${maxKeys} requests`,
    got: `${length}`,
    remark: "all results must fit into the heap",
    remedy: "read the list in parts",
  };
  throw invalid(problem, "INVALID_REQUEST");
}

type Read<Result> = () => Promise<Result>;

/**
 * Returns a call that reads one key, or a list of them in batches. Other work runs between two batches.
 * @param prepare validates a request, and returns a function that reads its key.
 */
export function createReadAll<Result extends { readonly limits: readonly unknown[] }>(
  scheduler: Scheduler,
  prepare: (request: KeyRequest) => Read<Result>,
) {
  async function readList(requests: readonly KeyRequest[], signal?: AbortSignal) {
    let limits = 0;
    const results: Result[] = [];
    for (let start = 0; start < requests.length; start += BATCH_SIZE) {
      if (start > 0) await new Promise<void>((resolve) => scheduler.afterTick(resolve));
      signal?.throwIfAborted();
      requireRoom(requests, { keys: start, limits });

      const reads = prepareBatch(requests, start);
      const batchResults = await Promise.all(reads.map((read) => read()));
      results.push(...batchResults);
      for (const result of batchResults) limits += result.limits.length;
    }
    return results;
  }

  function prepareBatch(requests: readonly KeyRequest[], start: number): Read<Result>[] {
    // validateRequests() adds the index of an invalid request to its error.
    const reads: Read<Result>[] = [];
    validateRequests(
      requests,
      (request) => reads.push(prepare(request)),
      start,
      start + BATCH_SIZE,
    );
    return reads;
  }

  return (requests: KeyRequest | readonly KeyRequest[], options?: CallOptions) =>
    runCall<Result | Result[]>("usage", options, () => {
      if (isList(requests)) return readList(requests, options?.signal);

      const read = prepare(requests);
      return read();
    });
}
