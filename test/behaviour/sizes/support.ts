// Runs the command in a heap of a given size.

import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { AS_ADMIN, TOKEN_ENVIRONMENT } from "tidegate-test-support/admin-token";
import type { Scope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { startTidegate, TIDEGATE_COMMAND } from "tidegate-test-support/tidegate-process";

export const SLOW = { tags: "release", timeout: 600_000 };

export const hour = (limit: number) => ({
  algorithm: "fixed-window",
  limit,
  window: "1h",
  name: "hour",
});
export const keyOf = (index: number) => `customer-${String(index).padStart(6, "0")}`;

export const repeat = <Item>(count: number, create: (index: number) => Item) =>
  Array.from({ length: count }, (_, index) => create(index));

export const customers = (rows: number, plan = "pro") =>
  `key,plan\n${repeat(rows, (index) => `${keyOf(index)},${plan}\n`).join("")}`;

/** A configuration whose policy "api" allows 10, and whose plans allow 100 and 200. */
export function configure(options: object = {}, settings: object = {}): string {
  const api = { limits: [hour(10)], plans: { pro: [hour(100)], team: [hour(200)] }, ...options };
  return JSON.stringify({ policies: { api }, ...settings });
}

export function writeTemporary(name: string, content: string): string {
  const path = join(temporaryFolder("sizes"), name);
  writeFileSync(path, content);
  return path;
}

export async function serve(context: Scope, heapMib: number, yaml: string) {
  const service = await startTidegate(yaml, 200, TIDEGATE_COMMAND, [
    `--max-old-space-size=${heapMib}`,
  ]);
  context.onTestFinished(() => service.stop());
  const url = `http://127.0.0.1:${service.adminPort}`;

  async function send(method: string, to: string, body: object) {
    const headers = { ...AS_ADMIN, "content-type": "application/json" };
    const response = await fetch(to, { method, headers, body: JSON.stringify(body) });
    return (await response.json()) as { detail?: string; limit?: number };
  }
  const admin = (method: string, path: string, body: object) =>
    send(method, `${url}/admin/v1/policies/${path}`, { reason: "a test", ...body });

  return {
    ...service,
    url,
    admin,
    async limitOf(key: string, policy = "api") {
      const to = `http://127.0.0.1:${service.httpPort}/v1/check`;
      return (await send("POST", to, { policy, key })).limit;
    },
    /** Charges one unit to each of the first `count` customers. */
    async chargeCustomers(count: number) {
      const to = `http://127.0.0.1:${service.httpPort}/v1/check-each`;
      for (let first = 0; first < count; first += 100) {
        const requests = repeat(100, (index) => ({ policy: "api", key: keyOf(first + index) }));
        await send("POST", to, { requests });
      }
    },
    /** Sets overrides until it has `max`, or the service rejects them. */
    async fill(max: number, create: (index: number) => object) {
      for (let accepted = 0; accepted < max; accepted += 1_000) {
        const set = repeat(1_000, (index) => create(accepted + index));
        const { detail } = await admin("PATCH", "api/overrides", { set });
        if (detail !== undefined) return { accepted, detail };
      }
      return { accepted: max, detail: "" };
    },
  };
}

export function run(heapMib: number, args: readonly string[]) {
  const command = [`--max-old-space-size=${heapMib}`, TIDEGATE_COMMAND, ...args];
  const options = { env: { ...process.env, ...TOKEN_ENVIRONMENT }, maxBuffer: 2 ** 28 };
  return new Promise<{ code: unknown; stdout: string; stderr: string }>((resolve) => {
    execFile(process.execPath, command, options, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : (error.code ?? error.signal), stdout, stderr }),
    );
  });
}
