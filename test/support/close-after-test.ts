import { onTestFinished } from "vitest";

/** Returns a limiter or client, and closes it when the running test ends. That test must not be concurrent. */
export function closeAfterTest<Limiter extends { close(): Promise<void> }>(
  limiter: Limiter,
): Limiter {
  onTestFinished(() => limiter.close());
  return limiter;
}
