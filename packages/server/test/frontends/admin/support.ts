// Helpers for tests of the admin API. startNode() starts a service, and adminOf() is a client for any admin port. The
// client validates each successful call against the OpenAPI document, so every test also checks that document. Its
// shortcuts act on the policy "api", and it adds the `reason` that each change needs.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { Ajv2020 } from "ajv/dist/2020.js";
import type { Decision } from "tidegate";
import { ADMIN_TOKEN } from "tidegate-test-support/admin-token";
import type { Explanation } from "../../../src/node/reports/explanation-resources.ts";
import type { ServiceStatus } from "../../../src/node/reports/status-resources.ts";
import type {
  BatchResult,
  ChangeEntry,
  ChangeList,
  OverridePage,
  PolicyList,
} from "../../../src/node/resources.ts";
import { createHttpClient, startTestService } from "../../service-support.ts";

/** A request or response body in the OpenAPI document. */
type Content = { content: Record<string, { schema: { $ref: string } }> };
export const OPENAPI: {
  paths: Record<string, Record<string, { responses: { 200: Content }; requestBody?: Content }>>;
} = JSON.parse(readFileSync(new URL("../../../admin-openapi.json", import.meta.url), "utf8"));

// Many test files compile these schemas and use each only a few times, so the options favour quick compiling.
const ajv = new Ajv2020({
  strict: false,
  validateFormats: false,
  validateSchema: false,
  inlineRefs: false,
  code: { optimize: false },
}).addSchema(OPENAPI, "admin");

/** In the test of an upgrade, earlier versions answer too. They lack the fields that were added since. */
const isUpgrade = () => process.env.TIDEGATE_TEST_UPGRADE_FROM !== undefined;

/** Asserts that a request or response body matches its schema. */
export function assertValid({ content }: Content, value: unknown): void {
  assert.ok(
    ajv.validate(`admin${content["application/json"]!.schema.$ref}`, value),
    ajv.errorsText(),
  );
}

/** Returns the entry of the OpenAPI document for a call. */
function findOperation(method: string, path: string) {
  // For example, /policies/api/reset?x=1 becomes /policies/{policy}/reset.
  const template = path
    .split("?")[0]!
    .replace(/(?<=policies\/)[^/]+/, "{policy}")
    .replace(/(?<=changes\/)[^/]+/, "{id}");
  return OPENAPI.paths[template]![method.toLowerCase()]!;
}

/** Returns a client that resolves to the body, or rejects with the status and the detail. `null` sends no token. */
export function adminOf(port: number, token: string | null = ADMIN_TOKEN) {
  const http = createHttpClient(port);
  const headers = token === null ? {} : { authorization: `Bearer ${token}` };

  async function call<Body = ChangeEntry>(
    method: string,
    path: string,
    fields?: object,
  ): Promise<Body> {
    const body = fields && { reason: "a test", ...fields };
    // Node does not add the length for the body of a DELETE.
    const lengthHeader = body && { "content-length": Buffer.byteLength(JSON.stringify(body)) };
    const { status, json, text } = await http(method, `/admin/v1${path}`, body, {
      headers: { ...headers, ...lengthHeader },
    });
    if (status !== 200) throw new Error(`${status} ${(json as { detail: string }).detail}`);

    const { responses, requestBody } = findOperation(method, path);
    if (json !== undefined && !isUpgrade()) assertValid(responses[200], json);
    if (body !== undefined) assertValid(requestBody!, JSON.parse(JSON.stringify(body)));
    return (json ?? text) as Body;
  }

  return {
    call,
    status: () => call<ServiceStatus>("GET", "/status"),
    policies: async () => (await call<PolicyList>("GET", "/policies")).policies,
    changes: async () => (await call<ChangeList>("GET", "/changes")).changes,
    explain: (query: Record<string, string>) =>
      call<Explanation>("GET", `/explain?${new URLSearchParams(query)}`),
    override: (fields: object, policy = "api") =>
      call("PUT", `/policies/${policy}/overrides`, fields),
    overrides: (query: Record<string, string> = {}) =>
      call<OverridePage>("GET", `/policies/api/overrides?${new URLSearchParams(query)}`),
    batch: (fields: object) => call<BatchResult>("PATCH", "/policies/api/overrides", fields),
    undo: ({ id }: { id: string }) => call("POST", `/changes/${id}/undo`, {}),
  };
}

/** Starts a service and waits until it is ready. Returns it with its admin client, and a `check` over HTTP. */
export async function startNode(...args: Parameters<typeof startTestService>) {
  const started = await startTestService(...args);
  await started.service.ready();
  const check = async (key: string, cost = 1, policy = "api") => {
    const { json } = await started.http("POST", "/v1/check", { policy, key, cost });
    return json as Decision & { problem: { instance: string; status: number }; status?: number };
  };
  return { ...started, ...adminOf(started.service.addresses.admin.port), check };
}

/** Returns a list of limits with one token bucket, which does not refill during a test. */
export const bucket = (capacity: number) => [
  { algorithm: "token-bucket", capacity, refill: "1/d" },
];
