// The Python client, apart from the shared cases of cases.test.ts: its start page, and its own tests.
//
// Most of those are written in Python, in the files python-*.py beside this one. They share the service that starts
// here, and find it through the variable URL. Its limits hardly refill, so the counts are exact.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { eventually } from "tidegate-test-support/eventually";
import { followPage } from "tidegate-test-support/follow-page";
import { freePort } from "tidegate-test-support/free-port";
import { runAtMost } from "tidegate-test-support/run-at-most";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { afterAll, describe, test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";
import { PYTHON } from "./drivers.ts";

const service = await startTidegate(`
access: { anonymous: { permissions: [check, hold, choose, reset] } }
policies:
  api:
    limits: [{ algorithm: token-bucket, capacity: 3, refill: 1/d }]
    plans: { pro: [{ algorithm: token-bucket, capacity: 10, refill: 1/d }] }
  llm: { limits: [{ algorithm: token-bucket, capacity: 1000, refill: 1/d, unit: tokens }] }
  jobs: { limits: [{ algorithm: concurrency, limit: 1, ttl: 1h }] }
  queue: { limits: [{ algorithm: leaky-bucket, queue: 2, rate: 1/h }] }
`);
afterAll(() => service.stop());

const [program, ...pythonArgs] = PYTHON as [string, ...string[]];
const env = { ...process.env, URL: `http://127.0.0.1:${service.httpPort}` };

/** Runs a Python file of this folder, and fails with its output. */
async function runTestFile(file: string): Promise<void> {
  const options = { cwd: import.meta.dirname, env };
  await promisify(execFile)(program, [...pythonArgs, file], options).catch((error) =>
    assert.fail(error.stdout + error.stderr),
  );
}

// The first test mostly waits for pip. With two places, the others run one at a time beside it.
describe("the Python client", { concurrent: true }, () => {
  runAtMost(2);

  test("docs/start/python.md leads to a 429", { tags: "release" }, () =>
    followPage("docs/start/python.md", async (terminal, block) => {
      // Use only the packages that the page installs, and save the time to compile their modules.
      const isolate = "unset PYTHONPATH; export PIP_COMPILE=0\n";
      // The page expects a clone of the repository in the folder "tidegate".
      symlinkSync(ROOT, join(terminal.directory, "tidegate"));
      await terminal.run(isolate + block("pip install"));
      await terminal.run("ls .venv/lib/*/site-packages/tidegate_client/py.typed");

      await terminal.write("tidegate.yaml", block("policies:"));
      await terminal.write("main.py", block("add_middleware"));
      await terminal.start(block("tidegate serve").replace("npx ", ""));
      await terminal.start(isolate + block("main:app").replace("--port ", "--port="), "3000");

      assert.equal(await terminal.run(block("curl")), block("429\n"));
    }),
  );

  test("has no circle of imports", () => runTestFile("python-imports.py"));

  test("has the habits of Python", () => runTestFile("python-habits.py"));

  test("keeps its reservations right if a call is interrupted or wrong", () =>
    runTestFile("python-mishaps.py"));

  test("probes in the background, as long as the client and its process run", () =>
    runTestFile("python-probes.py"));

  test("keeps limits apart in a full fallback, and ends its stale counts", () =>
    runTestFile("python-fallback.py"));

  test("sends concurrent calls together", { tags: "release" }, () =>
    runTestFile("python-batches.py"),
  );

  test("keeps the order and the permits of jobs that call at once", () =>
    runTestFile("python-send-window.py"));

  test("leaves the features of Flask and Django alone", { tags: "release" }, () =>
    runTestFile("python-frameworks.py"),
  );

  test("counts the right caller, and warns about set-ups that do not", () =>
    runTestFile("python-callers.py"));

  test("finds the visitor behind each usual proxy", () => runTestFile("python-visitors.py"));

  test("shares one limit among the workers that gunicorn forks", { tags: "release" }, async (t) => {
    const address = `127.0.0.1:${await freePort()}`;
    // Each request ends its worker, so the next one meets a new fork.
    const options = `-m gunicorn --preload --max-requests=1 --no-control-socket -b ${address} flask-app:app`;
    const server = spawn(program, [...pythonArgs, ...options.split(" ")], {
      cwd: import.meta.dirname,
      env,
    });
    t.onTestFinished(() => {
      server.kill();
    });

    let log = "";
    server.stderr.on("data", (text) => (log += text));
    await eventually(() => assert.match(log, /Listening/));

    // Four workers share the 3 units. An allowed response has the id of its worker's process, so all bodies differ.
    const bodies = new Set<string>();
    for (const status of [200, 200, 200, 429]) {
      const response = await fetch(`http://${address}`);
      assert.equal(response.status, status);
      bodies.add(await response.text());
    }
    assert.equal(bodies.size, 4);

    server.kill();
    await once(server, "close");
    assert.doesNotMatch(log, /Traceback|Unclosed|unavailable/);
  });
});
