// Runs each example as a process of its own, as users do, and checks its output.

import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { eventually } from "tidegate-test-support/eventually";
import { type TestContext, test } from "vitest";

interface Started {
  readonly child: ChildProcess;
  /** The output so far. */
  readonly said: () => { readonly stdout: string; readonly stderr: string };
}

function start(context: TestContext, name: string, ...args: readonly string[]): Started {
  const file = fileURLToPath(new URL(`../../../examples/${name}.ts`, import.meta.url));
  const child = spawn(process.execPath, ["--conditions=@tidegate/source", file, ...args]);
  context.onTestFinished(() => {
    child.kill("SIGKILL");
  });
  const said = { stdout: "", stderr: "" };
  for (const stream of ["stdout", "stderr"] as const) {
    child[stream].setEncoding("utf8").on("data", (text: string) => {
      said[stream] += text;
    });
  }
  return { child, said: () => said };
}

/** Runs an example to its end, and returns its lines of output. */
async function run(context: TestContext, name: string): Promise<readonly string[]> {
  const { child, said } = start(context, `${name}/main`);
  const [code] = await once(child, "close");
  const { stdout, stderr } = said();
  assert.deepEqual({ code, stderr }, { code: 0, stderr: "" });
  return stdout.trimEnd().split("\n");
}

test("cluster: four processes share one exact limit through a Unix socket", {
  tags: "long",
}, async (context) => {
  assert.deepEqual(await run(context, "cluster-workers"), [
    "4 workers made 400 requests; 150 were allowed",
  ]);
});

test("gossip: three limiters in one process share their counts", async (context) => {
  assert.deepEqual(await run(context, "custom-transport"), [
    "a received three requests; 27 units are left on every node",
    "b received three requests; 24 units are left on every node",
    "c received three requests; 21 units are left on every node",
  ]);
});

test("simulation: prints a line for each configuration, and no broken promise", {
  tags: "long",
}, async (context) => {
  const lines = await run(context, "simulation");
  const figures = lines.slice(lines.indexOf("") + 1).map((line) => {
    const found = /^(\w+) +allows (\d\.\d{3}) times .* calls Redis (\d\.\d\d) times/.exec(line);
    assert.ok(found !== null, line);
    return { name: found[1]!, timesLimit: Number(found[2]), redisCalls: Number(found[3]) };
  });

  assert.deepEqual(
    figures.map(({ name }) => name),
    ["allow", "deny", "local", "share", "hybrid"],
  );
  const [allow, deny, local, share, hybrid] = figures;
  assert.ok(
    local!.timesLimit > 1.25 * share!.timesLimit,
    "the whole limit on each node allows more than a share",
  );
  assert.ok(
    allow!.timesLimit > 1.25 * local!.timesLimit,
    "fail-open allows more than counting in memory",
  );
  assert.ok(share!.timesLimit > deny!.timesLimit, "a share allows more than deny");
  assert.ok(deny!.timesLimit > 1, "units lost by the failover are allowed again");
  assert.ok(hybrid!.redisCalls < deny!.redisCalls / 2, "credit needs few calls");
});

test("express: responds with the tightest limit, and limits logins, mails and exports", async (context) => {
  const { said } = start(context, "express/main", "0");
  const url = await eventually(() => {
    const found = /curl -i (http:\/\/127\.0\.0\.1:\d+)\/\n/.exec(said().stdout);
    assert.ok(found !== null, said().stderr);
    return found[1]!;
  });

  const answer = await fetch(url);
  assert.equal(answer.status, 200);
  assert.deepEqual(await answer.json(), { hello: "world", remaining: 9 });

  const statuses: number[] = [];
  for (let turn = 0; turn < 4; turn += 1) {
    const { status } = await fetch(`${url}/login`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ account: "ada" }),
    });
    statuses.push(status);
  }
  assert.deepEqual(statuses, [200, 200, 200, 429]);

  const exporting = [1, 2, 3].map(() => fetch(`${url}/export`));
  const startMs = performance.now();
  const mails = await Promise.all([1, 2].map(() => fetch(`${url}/mail`, { method: "POST" })));
  assert.ok(mails.every(({ ok }) => ok));
  assert.ok(performance.now() - startMs > 900, "the second mail waits for its turn");
  const exported = await Promise.all(exporting);
  await Promise.all(exported.map(({ body }) => body?.cancel()));
  assert.deepEqual(exported.map(({ status }) => status).sort(), [200, 200, 429]);
});

test("ai-gateway: streams the call that it prints, and denies a second one meanwhile", async (context) => {
  const { said } = start(context, "ai-gateway/server", "0");
  const [, url, key, body] = await eventually(() => {
    const found = /curl -iN (\S+) -H "x-api-key: (\S+)" -d '(.+)'/.exec(said().stdout);
    assert.ok(found !== null, said().stderr);
    return found;
  });
  const call = (apiKey: string, to = url!) =>
    fetch(to, { method: "POST", headers: { "x-api-key": apiKey }, body: body! });

  const first = await call(key!);
  const second = await call(key!);
  const unknownKey = await call("unknown");
  const unknownPath = await call(key!, new URL("/v1/batches", url).href);
  await first.body?.cancel();

  assert.equal(first.status, 200);
  assert.equal(second.status, 429);
  assert.equal(unknownKey.status, 401);
  assert.equal(unknownPath.status, 404);
});
