// Starts the service of any checkout. Nothing needs to be installed there.

import { fileURLToPath } from "node:url";
import {
  restartTidegate,
  startTidegate,
  type TidegateProcess,
} from "tidegate-test-support/tidegate-process";
import { HERE } from "./checkout.ts";

/** The command `tidegate` of the checkout in the variable BENCH_CHECKOUT. */
export const COMMAND = fileURLToPath(new URL("./service.ts", import.meta.url));

/** Resolves when the service is ready, which is polled every `pollMs`. */
export function startServiceOf(
  checkout: string,
  yaml: string,
  pollMs = 20,
  httpPort?: number,
): Promise<TidegateProcess> {
  process.env.BENCH_CHECKOUT = checkout;
  // The library loads ioredis by require(), which the hooks of service.ts cannot redirect.
  process.env.NODE_PATH = `${HERE}node_modules`;
  return httpPort
    ? restartTidegate(yaml, httpPort, [COMMAND])
    : startTidegate(yaml, pollMs, COMMAND);
}
