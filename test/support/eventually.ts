import { setTimeout as sleep } from "node:timers/promises";

/**
 * Calls `attempt` every `everyMs` until it does not throw. After `withinMs` it throws the last error. The default is so
 * long that a busy machine passes; a test that fails takes that long.
 * @param pause waits between two attempts. By default on real time, even under fake timers.
 */
export async function eventually<T>(
  attempt: () => T | Promise<T>,
  withinMs = 60_000,
  everyMs = 20,
  pause: (ms: number) => Promise<unknown> = sleep,
): Promise<T> {
  const deadline = performance.now() + withinMs;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
    await pause(everyMs);
  }
}
