// Whichever frontend denies a request, the denial must be once in the history of traffic and once in the log of
// denials. The history has only hashes of the keys here, but the id in the log must still lead to its entry.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { countedKey } from "tidegate/internal/options";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { openFrontends } from "../../../../test/behaviour/combinations/service-frontends.ts";
import { ACCESS, TOKEN } from "../../../../test/behaviour/combinations/service-world.ts";
import { createConfiguration } from "../../../server/src/configuration.ts";
import type { History } from "../../../server/src/node/history-resources.ts";
import { adminOf, bucket, startNode } from "../../../server/test/frontends/admin/support.ts";

const ports = { http: 0, grpc: 0, admin: 0 };

/** Every frontend leads to the policy "web", which holds 2 units. Denials are logged to `file`. */
function configureAllFrontends(file: string) {
  const rule = { key: "rule", value: "own", descriptors: [{ key: "caller", policy: "web" }] };
  return createConfiguration({
    ports,
    resp: { port: 0 },
    access: ACCESS,
    policies: { web: { limits: bucket(2) } },
    forwardAuth: { "cost-3": { policy: "web", key: "header:X-Caller", cost: 3 } },
    envoy: { domains: { edge: { descriptors: [rule] } } },
    history: { keys: "hashed", secret: "sixteen characters" },
    log: { denials: { file } },
  });
}

/** Returns the text of a file as soon as it has `count` complete lines. */
function waitForLines(file: string, count: number) {
  return eventually(() => {
    const text = readFileSync(file, "utf8");
    assert.equal(text.split("\n").length, count + 1);
    return text;
  });
}

/** This is more than the bucket holds. */
const TOO_COSTLY = 3;
const LONG_KEY = "k".repeat(300);
const KEY_WITH_CONTROLS = "k\u009b\u2028\n";

type Frontend = ReturnType<typeof openFrontends>["frontends"][number];
/** Returns a request that will be denied, with a new key that begins with `prefix`. */
type NextDenied = (prefix: string) => { policy: string; key: string; cost: number };

const isProxy = ({ name }: Frontend) => name === "forward auth" || name === "Envoy";
const isApi = ({ name }: Frontend) =>
  name === "HTTP" || name === "gRPC" || name.startsWith("Redis");

/** Causes a denial with each kind of call that the API has. */
async function denyThroughApi(frontend: Frontend, nextDenied: NextDenied) {
  await frontend.check!(nextDenied(KEY_WITH_CONTROLS), {});
  await frontend.check!([{ policy: "web", key: "fits", cost: 1 }, nextDenied(LONG_KEY)], {});
  await frontend.reserve?.(nextDenied(LONG_KEY), { id: frontend.name, ttl: "1000ms" });
  // A peek is no denial, and must not be recorded.
  await frontend.peek!({ policy: "web", key: "peek", cost: TOO_COSTLY });
}

test("a denial at each frontend is once in the log, and once in a hashed history", async (context) => {
  const file = join(temporaryFolder("admin"), "denials.jsonl");
  const { service, http } = await startNode(context, await configureAllFrontends(file));
  const { frontends, close: disconnectClients } = openFrontends(service, TOKEN);
  context.onTestFinished(disconnectClients);
  const deniedKeys: string[] = [];
  const nextDenied: NextDenied = (prefix) => {
    const key = `${prefix}${deniedKeys.length}`;
    deniedKeys.push(key);
    return { policy: "web", key, cost: TOO_COSTLY };
  };

  for (const frontend of frontends) {
    if (isApi(frontend)) await denyThroughApi(frontend, nextDenied);
    if (isProxy(frontend)) await frontend.check!(nextDenied("k"), {});
  }
  disconnectClients();
  const requests = [nextDenied("k"), nextDenied(LONG_KEY)];
  await http(
    "POST",
    "/v1/check-each",
    { requests },
    { headers: { authorization: `Bearer ${TOKEN}` } },
  );

  // HTTP and gRPC had three each, the Redis protocol and check-each two each, and the proxies one each.
  const admin = adminOf(service.addresses.admin.port, TOKEN);
  assert.equal((await admin.call<History>("GET", "/history")).policies[0]!.denied, 2 * (3 + 2 + 1));
  const text = await waitForLines(file, deniedKeys.length);
  assert.match(text, /^[\n -~]*$/, "the log has only printable ASCII");
  for (const [index, line] of text.trim().split("\n").entries()) {
    const { key, cost, id } = JSON.parse(line);
    assert.deepEqual({ key, cost }, { key: countedKey(deniedKeys[index]!), cost: TOO_COSTLY });
    assert.partialDeepStrictEqual(await admin.explain({ id }), {
      recent: { denied: 1, cost: TOO_COSTLY },
    });
  }
});
