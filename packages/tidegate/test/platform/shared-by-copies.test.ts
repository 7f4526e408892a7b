// Copies of the library in one process use each other's objects if they have the same PROTOCOL_VERSION. So an object
// that changes its shape needs a new version, or an older copy beside it would call a method that is gone.
//
// This test compares the shapes with those that were recorded for the present version. A shape is the list of an
// object's fields and methods, and of those of the objects in it. A new meaning under the same name goes unnoticed.

import assert from "node:assert/strict";
import { existsSync, globSync, readFileSync, writeFileSync } from "node:fs";
import { createLimiter, fixedWindow, memoryStore } from "tidegate";
import { limitRequests } from "tidegate/fetch";
import { gossip } from "tidegate/gossip";
import { redisStore } from "tidegate/redis";
import { test } from "vitest";
import { dashboardHandleOf } from "../../src/calls/dashboard-handle.ts";
import type { ProcessNode } from "../../src/coordination/central/nodes/process-node.ts";
import { visitOf } from "../../src/middleware/core/visit.ts";
import type { GrpcCall } from "../../src/middleware/grpc.ts";
import { PROTOCOL_VERSION, sharedSymbol } from "../../src/platform/shared-by-copies.ts";
import { asRecord, isObjectLike } from "../../src/platform/untyped.ts";

const PACKAGES = `${import.meta.dirname}/../../..`;
const RECORD = `${PACKAGES}/../test/fixtures/shared-shapes/version-${PROTOCOL_VERSION}.json`;
/** Deep enough for the limits in the policy in a compiled policy. */
const MAX_DEPTH = 7;
/** A size that no other test uses. It is part of the name of a node. */
const MAX_BYTES = 7_654_321;

const policies = { api: { limits: [fixedWindow({ limit: 10, window: "1h" })] } };
const sharedValue = (name: string) => Reflect.get(globalThis, sharedSymbol(name));

test("the objects that copies of the library share have the shapes of their version", async (t) => {
  const store = redisStore({ send: () => new Promise(() => {}) });
  const limiter = createLimiter({ store, policies, maxBytes: MAX_BYTES });
  t.onTestFinished(() => limiter.close());
  const nodes: [name: string, node: ProcessNode][] = [...sharedValue("nodes")];
  const dashboardHandle = dashboardHandleOf(limiter)!;
  const transport = { address: "a", open() {}, send() {}, members: () => [], close() {} };

  const shapes = listShapes({
    names: listSharedNames(),
    node: nodes.find(([name]) => name.startsWith(`${MAX_BYTES} `))![1],
    compiledPolicy: dashboardHandle.context.entries.named("api")!.compiled,
    dashboardHandle,
    sharedStore: store,
    memoryStore: memoryStore(),
    gossip: gossip({ transport, secret: false }),
    grpcCall: { path: 0, metadata: 0, peer: 0 } satisfies Record<keyof GrpcCall, 0>,
    ...(await collectValuesOfRequest()),
  });

  if (!existsSync(RECORD)) {
    writeFileSync(RECORD, `${JSON.stringify(shapes, undefined, 2)}\n`);
    assert.fail(`Recorded version ${PROTOCOL_VERSION}. Commit that file in place of the old one.`);
  }
  const remedy = "A shared object has changed. Raise PROTOCOL_VERSION, and run this test again.";
  const recorded: string[] = JSON.parse(readFileSync(RECORD, "utf8"));
  const gone = recorded.filter((line) => !shapes.includes(line));
  const added = shapes.filter((line) => !recorded.includes(line));
  assert.deepEqual({ gone, added }, { gone: [], added: [] }, remedy);
});

/** Returns the names that the sources share, as fields. So a new one fails the test too, and can be added above. */
function listSharedNames(): Record<string, true> {
  const sources = globSync(`${PACKAGES}/*/src/**/*.ts`).map((file) => readFileSync(file, "utf8"));
  const calls = sources.join().matchAll(/(?:sharedByCopies|sharedSymbol)\("(\w+)"/g);
  return Object.fromEntries(Array.from(calls, ([, name]) => [name, true]));
}

/** Middlewares share these only while they handle a request. */
async function collectValuesOfRequest(): Promise<object> {
  let values = {};
  function handle(request: Request): Response {
    // The request and the handler's second argument belong to the host.
    const webClient = { ...sharedValue("webClients").get(request), request: 0 };
    values = { visit: visitOf(request), webClient };
    return new Response();
  }

  const limited = limitRequests(handle, { limit: 1, window: "1h", key: () => "ada" });
  await limited(new Request("http://localhost"));
  return values;
}

/** Returns a line for each object, such as "node: addLimiter(0) memory". An object is listed where it first appears. */
function listShapes(roots: object): string[] {
  const lines: string[] = [];
  const seen = new Set<unknown>();

  function visit(path: string, value: unknown, depth: number): void {
    if (typeof value === "function" || !isObjectLike(value)) return;
    if (seen.has(value) || depth > MAX_DEPTH) return;
    seen.add(value);

    // The items of a list have one shape. Other collections of the language have no fields of ours.
    if (Array.isArray(value)) {
      visit(`${path}[]`, value[0], depth + 1);
      return;
    }
    if (Symbol.toStringTag in value) return;

    lines.push(`${path}: ${listMembers(value).join(" ")}`);
    for (const name of Object.keys(value).sort()) {
      visit(`${path}.${name}`, asRecord(value)[name], depth + 1);
    }
  }

  for (const [name, value] of Object.entries(roots)) visit(name, value, 0);
  return lines;
}

/** Returns the fields and methods of an object and its classes. A method has the number of its parameters. */
function listMembers(object: object | null): string[] {
  if (object === null || object === Object.prototype) return [];

  const own = Object.entries(Object.getOwnPropertyDescriptors(object))
    .filter(([name]) => name !== "constructor")
    .map(([name, { value }]) => (typeof value === "function" ? `${name}(${value.length})` : name));
  return [...own, ...listMembers(Object.getPrototypeOf(object))].sort();
}
