// `tidegate load` as its user runs it, against real services.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { eventually } from "../../../../../test/support/eventually.ts";
import { freePort } from "../../../../../test/support/free-port.ts";
import { onlyLong } from "../../../../../test/support/size.ts";
import { startTestService } from "../../service-support.ts";
import { type Outcome, runHere, start } from "../support.ts";

async function startService(t: TestContext) {
  const { service } = await startTestService(t);
  const { grpc, http } = service.addresses;
  return {
    service,
    grpc: `grpc://127.0.0.1:${grpc.port}`,
    http: `http://127.0.0.1:${http.port}`,
  };
}

/** Runs a load test with a JSON summary. */
async function runJson(...args: string[]): Promise<Outcome & { report: Record<string, unknown> }> {
  const outcome = await runHere(["load", "--json", ...args]);
  return { ...outcome, report: JSON.parse(outcome.stdout) };
}

const counts = ({ allowed, denied, errors }: Record<string, unknown>) => [allowed, denied, errors];

for (const protocol of ["grpc", "http"] as const) {
  test(`over ${protocol} the answers are those of the limit`, async (t) => {
    const url = (await startService(t))[protocol];
    const args = ["--url", url, "--requests", "300", "--keys", "1"];
    const { code, stdout, stderr } = await runHere(["load", ...args]);
    assert.deepEqual([code, stderr], [0, ""], stdout);
    assert.match(stdout, /^\n {2}1,000 requests per second of policy api to (grpc|http):/);
    assert.match(
      stdout,
      /\n +time +req\/s +allowed +denied +errors +p50 ms +p95 ms +p99 ms\n +\d+ s /,
    );
    assert.match(stdout, /\n {2}Requests {2}300 in /);
    assert.match(
      stdout,
      /\n {2}Allowed {3}100 \(33\.3 %\)\n {2}Denied {4}200 \(66\.7 %\)\n {2}Errors {4}0\n/,
    );
    assert.match(
      stdout,
      /\n {2}Latency {3}average \S+ ms, p50 \S+ ms, p95 \S+ ms, p99 \S+ ms, max \S+ ms\n/,
    );
    assert.match(stdout, /\n {2}Goals {5}errors=0 met\n/);
  });
}

test("several services take turns, over several connections, whatever they speak", async (t) => {
  const [one, other] = [await startService(t), await startService(t)];
  const shared = ["--requests", "300", "--keys", "1"];
  const both = await runJson(...shared, "--url", one.grpc, "--url", other.http);
  assert.deepEqual(counts(both.report), [200, 100, 0], "each admits 100");
  const again = ["--url", one.grpc, "--url", other.grpc, "--connections", "3"];
  assert.deepEqual(counts((await runJson(...shared, ...again)).report), [0, 300, 0]);
});

test("cost, keys and the hot key are as asked for", async (t) => {
  const { grpc } = await startService(t);
  const costly = await runJson("--url", grpc, "--requests", "30", "--keys", "1", "--cost", "10");
  assert.deepEqual(counts(costly.report), [10, 20, 0]);
  const hot = await runJson("--url", grpc, "--requests", "30", "--keys", "1000000", "--hot", "100");
  assert.deepEqual(counts(hot.report), [0, 30, 0], "all have the key that is used up");
  const spread = await runJson("--url", grpc, "--requests", "300", "--keys", "1000000");
  assert.deepEqual(counts(spread.report), [300, 0, 0]);
});

test("a missed goal ends with 1, and the summary still comes", async (t) => {
  const { grpc } = await startService(t);
  const args = [
    "--url",
    grpc,
    "--requests",
    "101",
    "--keys",
    "1",
    "--goal",
    "denied=0",
    "--goal",
    "max=1h",
  ];
  const wrong = await runHere(["load", ...args]);
  assert.equal(wrong.code, 2, "an hour is no unit of a goal");
  const { code, report } = await runJson(...args.slice(0, -1), "max=1000000s");
  assert.equal(code, 1);
  assert.deepEqual(report.goals, [
    { goal: "errors=0", met: true },
    { goal: "denied=0", met: false },
    { goal: "max=1000000s", met: true },
  ]);
});

test("a service that cannot be tested ends with 2, before any load", async (t) => {
  const { grpc, http, service } = await startService(t);
  const admin = `http://127.0.0.1:${service.addresses.admin.port}`;
  const free = `127.0.0.1:${await freePort()}`;
  const cases: readonly (readonly [readonly string[], RegExp])[] = [
    [["--url", `grpc://${free}`], /^tidegate: nothing answers at grpc:\S+ \(connect ECONNREFUSED/],
    [["--url", `http://${free}`], /^tidegate: nothing answers at http:\S+ \(connect ECONNREFUSED/],
    [["--url", grpc, "--url", `grpc://${free}`], /^tidegate: nothing answers at grpc:/],
    [["--url", http.replace("http", "grpc")], /speaks another protocol .*\nWrite grpc:\/\/ before/],
    [["--url", grpc.replace("grpc", "http")], /speaks another protocol .*\nWrite grpc:\/\/ before/],
    [["--url", admin], /gave no decision: Unknown path; this port has \/metrics/],
    [["nope", "--url", grpc], /unknown policy "nope" .* known are api, login/],
    [["nope", "--url", http], /unknown policy "nope" .* known are api, login/],
  ];
  for (const [args, expected] of cases) {
    const { code, stdout, stderr } = await runHere(["load", ...args]);
    assert.match(stderr, expected);
    assert.deepEqual([code, stdout], [2, ""], args.join(" "));
  }
});

const mistakes: readonly (readonly [readonly string[], RegExp])[] = [
  [["--rate", "0"], /It must be a whole number from 1 to/],
  [["--duration", "10"], /--duration must be a duration such as/],
  [["--url", "127.0.0.1:8081"], /--url must be an address such as grpc:/],
  [["--url", "ftp://127.0.0.1:8080"], /--url must be an address such as grpc:/],
  [["--url", "grpc://me:hunter2@127.0.0.1"], /got "grpc:\/\/\*\*\*@127\.0\.0\.1"/],
  [["--url", "http://127.0.0.1", "--connections", "2"], /--connections is for gRPC/],
  [["--goal", "p99=5"], /--goal must be average, .* got "p99=5"/],
  [["--hot", "101"], /from 0 to 100/],
];

for (const [args, expected] of mistakes) {
  test(`a wrong option ends with 2: ${args.join(" ")}`, async () => {
    const { code, stdout, stderr } = await runHere(["load", ...args]);
    assert.match(stderr, expected);
    assert.deepEqual([code, stdout], [2, ""]);
  });
}

test("Ctrl-C ends it early with a summary", { skip: onlyLong }, async (t) => {
  const { grpc } = await startService(t);
  const running = start(["load", "--url", grpc, "--rate", "10", "--duration", "1h"]);
  await eventually(() => assert.match(running.stdout(), /\n +\d+ s /, running.stderr()));
  running.child.kill("SIGINT");
  const { code, stdout, stderr } = await running.ended;
  assert.deepEqual([code, stderr], [0, ""]);
  assert.match(stdout, /\n {2}Requests {2}\d+ in \d/);
});

test("a service that dies under load is counted as errors, with the reason", {
  skip: onlyLong,
}, async (t) => {
  const { grpc, service } = await startService(t);
  const running = start(["load", "--url", grpc, "--rate", "100", "--duration", "1h", "--json"]);
  const lines = (pattern: RegExp) =>
    eventually(() => assert.match(running.stderr(), pattern, running.stdout()));
  await lines(/\n +\d+ s +[1-9]\d* /);
  await service.drain();
  // A second in which all requests failed.
  await lines(/\n +\d+ s +[1-9]\d* +0 +0 +[1-9]\d* +– /);
  running.child.kill("SIGINT");
  const { code, stdout } = await running.ended;
  const report = JSON.parse(stdout);
  assert.equal(code, 1);
  assert.ok(report.allowed > 0 && report.errors > 0, stdout);
  assert.match(Object.keys(report.reasons).join(), /ECONNREFUSED/);
});
