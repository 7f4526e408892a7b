// Reads the usage of many keys in batches. It needs only the read of one key, so the client of the service shares it.

import type { CallOptions, KeyRequest } from "../../limiter.ts";
import { isList, validateRequests } from "../../policy/request.ts";
import type { Scheduler } from "../../ports/scheduler.ts";
import { runCall } from "../abort.ts";

const BATCH = 100;

/**
 * Returns a call for one request or a list. Other work runs between two batches.
 * @param prepare validates a request, and returns its read.
 */
export function createReadAll<Result>(
  scheduler: Scheduler,
  prepare: (request: KeyRequest) => () => Promise<Result>,
) {
  async function readList(requests: readonly KeyRequest[], signal?: AbortSignal) {
    const results: Result[] = [];
    for (let from = 0; from < requests.length; from += BATCH) {
      if (from > 0) await new Promise<void>((resolve) => scheduler.afterTick(resolve));
      signal?.throwIfAborted();
      const reads: (() => Promise<Result>)[] = [];
      validateRequests(requests, (request) => reads.push(prepare(request)), from, from + BATCH);
      results.push(...(await Promise.all(reads.map((read) => read()))));
    }
    return results;
  }
  return (requests: KeyRequest | readonly KeyRequest[], options?: CallOptions) =>
    runCall<Result | Result[]>("usage", options, () =>
      isList(requests) ? readList(requests, options?.signal) : prepare(requests)(),
    );
}
