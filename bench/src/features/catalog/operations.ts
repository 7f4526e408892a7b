// What operators call: the pages of the admin API, and commands.

import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { Agent } from "node:http";
import { join } from "node:path";
import { promisify } from "node:util";
import { COMMAND } from "../../against/start-service.ts";
import type { Case, Input, Open, Setting, Subject, Via } from "../case.ts";
import { sendHttp } from "../interfaces/http.ts";
import { CLIENT } from "../interfaces/service.ts";
import { CUSTOMERS_POLICY, customerOf, OVERRIDES } from "../server.ts";
import type { Target } from "../table.ts";
import { PLAIN_CHECK, toCase } from "./call-case.ts";
import { FEW } from "./inputs.ts";

const PAGE_SIZE = 50;
const OVERRIDES_PATH = `policies/${CUSTOMERS_POLICY}/overrides`;
const PAGE_TARGET: Target = { atMost: 3, of: "plain" };

const sized = (size: number, noun: string): Input => ({ size, noun, keys: 1 });

/** These calls decide nothing. Each verifies its own answer, so one call is the trial. */
function verified(call: () => Promise<boolean>, keysPerCall = 1): Subject {
  async function trial(): Promise<void> {
    if (!(await call())) throw new Error("the answer of the trial is wrong");
  }
  return { call, trial, keysPerCall };
}

/** A page with many overrides is divided by the same page with few. */
function page(
  feature: string,
  path: string,
  isRight: (text: string) => boolean,
  target?: Target,
): Case[] {
  const open: Open = async ({ server }) => {
    const url = `http://127.0.0.1:${server.ports!.admin}/admin/v1/${path}`;
    const headers = { authorization: `Bearer ${server.token}` };
    const options = { agent: new Agent({ keepAlive: true }), headers };
    return verified(async () => {
      const { status, text } = await sendHttp(url, options);
      return status === 200 && isRight(text);
    });
  };
  const caseOf = (server: keyof typeof OVERRIDES): Case => {
    const via: Via = { name: "admin API", inFlight: 1, server, timed: "server" };
    return { feature, via, input: sized(OVERRIDES[server], "overrides"), open };
  };
  const few = caseOf("fewOverrides");
  return [few, { ...caseOf("manyOverrides"), plain: few, target }];
}

/** Runs `tidegate` of the setting's checkout, and returns its output. */
async function runCommand({ checkout, server }: Setting, args: readonly string[]): Promise<string> {
  const env = {
    ...process.env,
    BENCH_CHECKOUT: checkout,
    TIDEGATE_ADMIN_URL: `http://127.0.0.1:${server.ports!.admin}`,
    TIDEGATE_URL: server.url,
    TIDEGATE_TOKEN: server.token,
  };
  const options = { env, maxBuffer: Number.POSITIVE_INFINITY };
  return (await promisify(execFile)(process.execPath, [COMMAND, ...args], options)).stdout;
}

const openUsage: Open = async (setting) => {
  const { size } = setting.input;
  const file = join(setting.server.folder!, `${setting.id}.txt`);
  writeFileSync(file, Array.from({ length: size }, (_, index) => customerOf(index)).join("\n"));
  const call = async () => {
    const csv = await runCommand(setting, ["usage", CUSTOMERS_POLICY, "--keys", file]);
    return csv.split("\norg:").length - 1 === size;
  };
  return verified(call, size);
};

const COMMAND_LINE: Via = { name: "command", inFlight: 1, server: "fewOverrides", timed: "both" };

const hasFullPage = (list: string) => (text: string) => JSON.parse(text)[list].length === PAGE_SIZE;

export const OPERATION_CASES: readonly Case[] = [
  ...page(
    "a page of overrides",
    `${OVERRIDES_PATH}?limit=${PAGE_SIZE}`,
    hasFullPage("overrides"),
    PAGE_TARGET,
  ),
  ...page("a page of changes", `changes?limit=${PAGE_SIZE}`, hasFullPage("changes"), PAGE_TARGET),
  ...page("`explain`", `explain?policy=${CUSTOMERS_POLICY}&key=${customerOf(7)}`, (text) =>
    text.includes('"pro"'),
  ),
  ...[1_000, 10_000].map((size) => ({
    feature: "`tidegate usage`, for each key",
    via: COMMAND_LINE,
    input: sized(size, "keys"),
    open: openUsage,
    plain: toCase(PLAIN_CHECK, CLIENT, FEW),
  })),
];
