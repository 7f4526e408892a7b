// A node whose clock stands on 20 January 2040, and the command `usage` against it.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { calendarWindow, manualClock, type PolicyOptions } from "tidegate";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import type { TestContext } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import type { Service } from "../../../src/service.ts";
import { startNode } from "../../frontends/admin/support.ts";
import { runHere } from "../support.ts";

export const ACCESS = { anonymous: { permissions: ["check", "choose"] } };
export const DAY_MS = 86_400_000;
export const FINAL_AFTER_MS = 120_000;

export const month = (limit: number, more = {}) =>
  calendarWindow({ name: "month", limit, per: "month", ...more });

export const api: PolicyOptions = {
  limits: [month(100)],
  plans: { pro: [month(1_000)], berlin: [month(50, { startsOn: 15, timeZone: "Europe/Berlin" })] },
  overrides: [
    { key: "ada", plan: "pro" },
    { key: "=1+1", plan: "pro" },
    { key: "staff", unlimited: true },
    { key: "trial-*", plan: "pro" },
  ],
};

/** @param keys the content of a file for --keys. */
export function runUsage(
  { addresses }: Service,
  line: string,
  keys?: string | Buffer,
  environment = {},
) {
  const args = ["usage", ...line.split(" "), "--url", `http://127.0.0.1:${addresses.admin.port}`];
  if (keys === undefined) return runHere(args, environment);

  const folder = temporaryFolder("usage");
  writeFileSync(join(folder, "keys.csv"), keys);
  return runHere([...args, "--keys", "keys.csv"], environment, folder);
}

export async function startInJanuary(t: TestContext, policy = api) {
  const clock = manualClock(Date.UTC(2040, 0, 20));
  const { access, policies } = await createConfiguration({
    policies: { api: policy },
    access: ACCESS,
  });
  return { clock, ...(await startNode(t, { access: access!, policies }, { clock })) };
}
