// A real process of the service, which saves its counts and blocks in tidegate.data/port-N/tidegate.db, where N is its
// HTTP port. Its clock shows 15 June 2027, unless a test makes the date wrong.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import type { TestContext } from "vitest";
import { start } from "../../cli/support.ts";
import { createAdminClient, createHttpClient } from "../../service-support.ts";

export const DATABASE = "port-0/tidegate.db";
export const LIMIT = 1_000;

export const quotaYaml = (limit = LIMIT) => `policies:
  quota: { limits: [{ algorithm: fixed-window, limit: ${limit}, window: 36500d }] }
`;
/** The policy "quota", and "jobs" with a single permit. */
export const policiesYaml = (
  limit = LIMIT,
) => `${quotaYaml(limit)}  jobs: { limits: [{ algorithm: concurrency, limit: 1, ttl: 1h }] }
`;

export const newDirectory = () => temporaryFolder("saved-counts");

const TO_JUNE_MS = Date.UTC(2027, 5, 15) - Date.now();

/** Returns an option of Node that sets the date of a process. It is `daysAhead` of 15 June, until SIGUSR2 arrives. */
function dateOption(daysAhead: number): string {
  const program = `
    let daysAhead = ${daysAhead};
    const { now } = Date;
    Date.now = () => now() + ${TO_JUNE_MS} + daysAhead * 86_400_000;
    process.on("SIGUSR2", () => { daysAhead = 0; });`;
  return `--import=data:text/javascript,${encodeURIComponent(program)}`;
}

interface ServiceOptions {
  readonly directory: string;
  readonly yaml?: string;
  readonly port?: number;
  readonly daysAhead?: number;
}

export async function serve(
  context: TestContext,
  { directory, yaml = policiesYaml(), port = 0, daysAhead = 0 }: ServiceOptions,
) {
  writeFileSync(
    join(directory, "tidegate.yaml"),
    `ports: { http: ${port}, grpc: 0, admin: 0 }\n${yaml}`,
  );
  const { child, ended, stdout, stderr } = start(["serve", "--banner"], {
    directory,
    nodeOptions: [dateOption(daysAhead)],
  });
  const stop = (signal: NodeJS.Signals) => {
    child.kill(signal);
    return ended;
  };
  context.onTestFinished(async () => {
    await stop("SIGKILL");
  });
  // The banner names the ports, and ends with this hint.
  await eventually(() => assert.match(stdout(), /Ctrl-C/, stderr()));

  const http = createHttpClient(Number(/HTTP +http:.*:(\d+)/.exec(stdout())![1]));
  const call = async (name: string, body: object) =>
    (await http("POST", `/v1/${name}`, body)).json as Record<string, unknown>;
  /** Charges Ann in the policy "quota", and returns the units that are left. */
  const take = async (cost: number, more = {}) =>
    (await call("check", { policy: "quota", key: "ann", cost, ...more })).remaining;

  const admin = createAdminClient(Number(/Admin +http:.*:(\d+)/.exec(stdout())![1]));
  const block = async (key: string, until?: string) => {
    const body = { key, until, blocked: true, reason: "a test" };
    assert.equal((await admin("PUT", "/admin/v1/policies/quota/overrides", body)).status, 200);
  };
  const blockedKeys = async () => {
    const { json } = await admin("GET", "/admin/v1/policies/quota/overrides");
    return (json as { overrides: { key: string }[] }).overrides.map(({ key }) => key);
  };

  const correctDate = () => child.kill("SIGUSR2");
  return { banner: stdout(), log: stderr, correctDate, stop, call, take, block, blockedKeys };
}
