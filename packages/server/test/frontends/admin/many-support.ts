// A service with plans, for the tests of many overrides.

import type { Scope } from "tidegate-test-support/suite-scope";
import { createConfiguration } from "../../../src/configuration.ts";
import { createManualTimers } from "../../service-support.ts";
import { bucket, startNode } from "./support.ts";

export const api = { limits: bucket(1), plans: { pro: bucket(5), team: bucket(9) } };
export const keysOf = (count: number) => Array.from({ length: count }, (_, index) => `c${index}`);
export const onPlan = (plan: string, keys: readonly string[]) => keys.map((key) => ({ key, plan }));

/** Starts a node whose policy "api" also has the options `own`. Unless it has a store, its timers are manual. */
export async function start(context: Scope, own: object = {}, settings: object = {}) {
  const timers = createManualTimers();
  const { policies } = await createConfiguration({
    policies: { api: { ...api, ...own } },
    ...settings,
  });
  const ports = "store" in settings ? {} : { timers };
  const node = await startNode(context, { policies, ...settings }, ports);

  const limitOf = async (key: string) => (await node.check(key, 0)).limit;
  return { ...node, timers, limitOf };
}
