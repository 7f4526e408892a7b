// Measures how many overrides one service accepts at run time, and how long a change delays its checks.

import { startTidegate } from "../../../test/support/tidegate-process.ts";
import type { Effort } from "../benchmark.ts";
import { count } from "../report/figures.ts";
import type { Section } from "../report/section.ts";
import { OVERRIDES, POLICIES, send } from "./requests.ts";

const GOAL = 100_000;
const CONTENDER = "one policy";
const WAIT = "slowest check";

/** Adds overrides until the service refuses one, the goal is reached, or the time is over. */
export async function overridesSection({ quick }: Effort): Promise<Section> {
  const seconds = quick ? 3 : 20;
  const service = await startTidegate(POLICIES);
  const check = () => send("POST", service.httpPort, "/v1/check", { policy: "api", key: "other" });
  let end: string | undefined;
  let accepted = 0;
  let slowestMs = 0;
  async function change(): Promise<void> {
    const endMs = performance.now() + 1_000 * seconds;
    while (end === undefined) {
      const override = { key: `user:${accepted}`, blocked: true, reason: "benchmark" };
      try {
        await send("PUT", service.adminPort, OVERRIDES, override);
        accepted += 1;
      } catch (error) {
        // Without a response, the service has not refused the change: it has failed.
        if (error instanceof TypeError) throw error;
        end = "the service refused one";
      }
      if (accepted === GOAL) end = `there were ${count(GOAL)}`;
      if (performance.now() > endMs) end = `${seconds} s were over`;
    }
  }
  async function probe(): Promise<void> {
    while (end === undefined) {
      const startedMs = performance.now();
      await check();
      slowestMs = Math.max(slowestMs, performance.now() - startedMs);
    }
  }
  try {
    for (let warmUp = 0; warmUp < 200; warmUp += 1) await check();
    await Promise.all([change(), probe()]);
  } finally {
    await service.stop();
  }
  const columns = [{ title: WAIT, unit: "ms", value: slowestMs }] as const;
  return {
    title: "Overrides at run time",
    how: `The admin API got one override after another, until ${end}. Meanwhile a client sent checks over HTTP.`,
    valuesTitle: "overrides",
    measurements: [{ contender: CONTENDER, unit: "units", values: [accepted], columns }],
    goals: [
      {
        title: `overrides on one service, added until ${end}`,
        contender: CONTENDER,
        atLeast: GOAL,
      },
      {
        title: "the slowest answer during those changes",
        contender: CONTENDER,
        column: WAIT,
        atMost: 20,
      },
    ],
  };
}
