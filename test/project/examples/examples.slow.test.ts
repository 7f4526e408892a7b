// Runs examples of examples/ as processes of their own, as users do. Those that end by themselves are judged by their
// output. Those that serve HTTP print a curl command, from which the test reads their address.

import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { eventually } from "tidegate-test-support/eventually";
import { type TestContext, test } from "vitest";

interface Started {
  readonly child: ChildProcess;
  /** Grows while the example runs. */
  readonly output: { readonly stdout: string; readonly stderr: string };
}

const ANY_FREE_PORT = "0";

function start(context: TestContext, name: string, ...args: readonly string[]): Started {
  const file = fileURLToPath(new URL(`../../../examples/${name}.ts`, import.meta.url));
  const child = spawn(process.execPath, ["--conditions=@tidegate/source", file, ...args]);
  context.onTestFinished(() => {
    child.kill("SIGKILL");
  });

  const output = { stdout: "", stderr: "" };
  for (const stream of ["stdout", "stderr"] as const) {
    child[stream].setEncoding("utf8").on("data", (text: string) => {
      output[stream] += text;
    });
  }
  return { child, output };
}

function untilPrinted({ output }: Started, pattern: RegExp) {
  return eventually(() => {
    const match = pattern.exec(output.stdout);
    assert.ok(match !== null, output.stderr);
    return match;
  });
}

/** Runs an example to its end, and returns its lines of output. */
async function runToEnd(context: TestContext, name: string): Promise<readonly string[]> {
  const { child, output } = start(context, `${name}/main`);
  const [code] = await once(child, "close");
  const { stdout, stderr } = output;
  assert.deepEqual({ code, stderr }, { code: 0, stderr: "" });
  return stdout.trimEnd().split("\n");
}

test("cluster: four processes share one exact limit through a Unix socket", {
  tags: "release",
}, async (context) => {
  // The limit is 150.
  assert.deepEqual(await runToEnd(context, "cluster-workers"), [
    "4 workers made 400 requests; 150 were allowed",
  ]);
});

test("gossip: three limiters in one process share their counts", async (context) => {
  // The limit is 30.
  assert.deepEqual(await runToEnd(context, "custom-transport"), [
    "a received three requests; 27 units are left on every node",
    "b received three requests; 24 units are left on every node",
    "c received three requests; 21 units are left on every node",
  ]);
});

/** Reads the line of a configuration: how many times the limit it allowed, and how often it called Redis. */
function parseFigures(line: string) {
  const found = /^(\w+) +allows (\d\.\d{3}) times .* calls Redis (\d\.\d\d) times/.exec(line);
  assert.ok(found !== null, line);
  return { name: found[1]!, timesLimit: Number(found[2]), redisCalls: Number(found[3]) };
}

test("simulation: prints a line for each configuration, and no broken promise", {
  tags: "release",
}, async (context) => {
  const lines = await runToEnd(context, "simulation");
  const figures = lines.slice(lines.indexOf("") + 1).map(parseFigures);

  assert.deepEqual(
    figures.map(({ name }) => name),
    ["allow", "deny", "local", "share", "hybrid"],
  );
  const [allow, deny, local, share, hybrid] = figures;
  // Three further nodes refill at 5/s for 3 s. That is at most 45 units beyond the ideal's 170.
  const excess = local!.timesLimit - share!.timesLimit;
  assert.ok(
    excess > 0.2 && excess < 45 / 170,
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

/** An account may log in three times a minute. */
async function assertFourthLoginIsDenied(url: string): Promise<void> {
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
}

/** Mails leave at one a second, and two exports may run at once. */
async function assertMailsWaitAndThirdExportIsDenied(url: string): Promise<void> {
  const exporting = [1, 2, 3].map(() => fetch(`${url}/export`));
  const startMs = performance.now();
  const mails = await Promise.all([1, 2].map(() => fetch(`${url}/mail`, { method: "POST" })));
  assert.ok(mails.every(({ ok }) => ok));
  assert.ok(performance.now() - startMs > 900, "the second mail waits for its turn");

  const exported = await Promise.all(exporting);
  await Promise.all(exported.map(({ body }) => body?.cancel()));
  assert.deepEqual(exported.map(({ status }) => status).sort(), [200, 200, 429]);
}

test("express: responds with the tightest limit, and limits logins, mails and exports", async (context) => {
  const example = start(context, "express/main", ANY_FREE_PORT);
  const url = (await untilPrinted(example, /curl -i (http:\/\/127\.0\.0\.1:\d+)\/\n/))[1]!;

  // Of a burst of 10 and 1,000 an hour, the burst has less left.
  const answer = await fetch(url);
  assert.equal(answer.status, 200);
  assert.deepEqual(await answer.json(), { hello: "world", remaining: 9 });

  await assertFourthLoginIsDenied(url);
  await assertMailsWaitAndThirdExportIsDenied(url);
});

test("ai-gateway: streams the call that it prints, and denies a second one meanwhile", async (context) => {
  const example = start(context, "ai-gateway/server", ANY_FREE_PORT);
  const curlCommand = /curl -iN (\S+) -H "x-api-key: (\S+)" -d '(.+)'/;
  const [, url, key, body] = await untilPrinted(example, curlCommand);
  const call = (apiKey: string, to = url!) =>
    fetch(to, { method: "POST", headers: { "x-api-key": apiKey }, body: body! });

  const streaming = await call(key!);
  const meanwhile = await call(key!);
  const unknownKey = await call("unknown");
  const unknownPath = await call(key!, new URL("/v1/batches", url).href);
  await streaming.body?.cancel();

  assert.equal(streaming.status, 200);
  assert.equal(meanwhile.status, 429);
  assert.equal(unknownKey.status, 401);
  assert.equal(unknownPath.status, 404);
});
