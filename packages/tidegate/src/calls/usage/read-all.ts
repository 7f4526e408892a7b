// Lets Limiter.usage() read thousands of keys without holding up checks. The client of the service shares this code.

import type { CallOptions, KeyRequest } from "../../limiter.ts";
import { invalid } from "../../options/problem.ts";
import { HEAP_BYTES } from "../../platform/heap.ts";
import { isList, validateRequests } from "../../policy/request.ts";
import type { Scheduler } from "../../ports/scheduler.ts";
import { runCall } from "../abort.ts";

/** The number of keys that are read at once. */
const BATCH_SIZE = 100;

/** The heap for each key of a list. A result takes about 200 bytes per limit, and the application needs room too. */
const HEAP_PER_KEY = 2_048;

export function maxUsageKeys(heapBytes = HEAP_BYTES): number {
  return Math.floor(heapBytes / HEAP_PER_KEY);
}

function requireRoom({ length }: readonly KeyRequest[]): void {
  if (length <= maxUsageKeys()) return;
  const problem = {
    path: ["requests"],
    expected: `a list of at most ${maxUsageKeys()} requests`,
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
export function createReadAll<Result>(
  scheduler: Scheduler,
  prepare: (request: KeyRequest) => Read<Result>,
) {
  async function readList(requests: readonly KeyRequest[], signal?: AbortSignal) {
    requireRoom(requests);
    const results: Result[] = [];
    for (let start = 0; start < requests.length; start += BATCH_SIZE) {
      if (start > 0) await new Promise<void>((resolve) => scheduler.afterTick(resolve));
      signal?.throwIfAborted();

      const reads = prepareBatch(requests, start);
      const batchResults = await Promise.all(reads.map((read) => read()));
      results.push(...batchResults);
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
