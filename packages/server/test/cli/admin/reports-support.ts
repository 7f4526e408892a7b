// A service on a manual clock, for tests of the commands that report on its traffic.

import type { Limit } from "tidegate";
import type { TestContext } from "vitest";
import { at, createClock, startRecording } from "../../../../control/test/history/support.ts";
import type { Configuration } from "../../../src/configuration.ts";
import type { Explanation } from "../../../src/node/reports/explanation-resources.ts";
import { runHere } from "../support.ts";

/** Of six requests of cost 5, this allows two and denies four. A cost of 13 never fits. */
export const YEARLY: Limit = {
  algorithm: "calendar-window",
  limit: 12,
  per: "year",
  name: "yearly",
};

/** The options for a range around 03:00, when each test starts. */
export const AROUND_THREE = `--from ${at("02:55")} --to ${at("03:10")}`;

/** Starts a service at 03:00, by default with YEARLY as the policy "api". `outputOf` returns what a command prints. */
export async function start(context: TestContext, settings: Partial<Configuration> = {}) {
  const clock = createClock(at("03:00"));
  const policies = { api: { limits: [YEARLY] } };
  const node = await startRecording(context, { policies, ...settings }, clock.timers);
  const url = `http://127.0.0.1:${node.service.addresses.admin.port}`;

  const outputOf = async (line: string) => {
    const { stdout, stderr } = await runHere([...line.split(" "), "--url", url]);
    return stdout + stderr;
  };
  const send = async (key: string, { times, cost = 1 }: { times: number; cost?: number }) => {
    for (let sent = 0; sent < times; sent += 1) await node.check(key, cost);
  };
  const explain = (key: string) =>
    node.call<Explanation>(
      "GET",
      `/explain?${new URLSearchParams({ policy: "api", key, from: at("02:55") })}`,
    );

  return { ...node, ...clock, outputOf, send, explain };
}
