// The contract of every middleware: one suite, run over an adapter for each framework. It sends requests to
// a real server over loopback, and depends on nothing but fetch.

import { afterAll, describe } from "vitest";
import { describeAddresses } from "./contract-addresses.ts";
import { describeAnswers } from "./contract-answers.ts";
import { describeChanges } from "./contract-changes.ts";
import { describeFaults } from "./contract-faults.ts";
import { describeGrants } from "./contract-grants.ts";
import { describeKeys } from "./contract-keys.ts";
import { describeLists } from "./contract-lists.ts";
import { describeOptions } from "./contract-options.ts";
import { describePermits } from "./contract-permits.ts";
import { describeQueues } from "./contract-queues.ts";
import { describeRefunds } from "./contract-refunds.ts";
import type { MiddlewareAdapter, RunningServer, ServerOptions } from "./contract-setup.ts";

/** Runs the suite. */
export function testMiddleware(adapter: MiddlewareAdapter): void {
  describe(`middleware contract, ${adapter.name}`, () => {
    const cleanups: (() => Promise<void>)[] = [];
    afterAll(async () => {
      for (const cleanup of cleanups) await cleanup();
    });

    async function serve(options: ServerOptions): Promise<RunningServer> {
      let handled = 0;
      const server = await adapter.serve({
        trustProxy: false,
        ...options,
        answer(request) {
          handled += 1;
          return options.answer?.(request) ?? 200;
        },
      });
      cleanups.push(() => server.close());
      return { ...server, handled: () => handled };
    }

    const { problemType = "application/problem+json" } = adapter;
    describeAnswers(serve, problemType);
    describeOptions(serve);
    describeFaults(serve, problemType, adapter.losesHeadersOfErrors);
    describeAddresses(serve, adapter);
    describeKeys(serve);
    describeLists(serve);
    if (!adapter.usesService) {
      describeGrants(serve);
      describeChanges(serve);
    }
    describeQueues(serve);
    describePermits(serve);
    describeRefunds(serve);
  });
}
