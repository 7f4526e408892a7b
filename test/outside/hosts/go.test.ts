// The middleware of clients/go must not change how an application on net/http behaves (see compare.ts). The application
// is go/app.go, built with the race detector. One process serves it on a port for each policy, and on one more without
// the middleware.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { eventually } from "tidegate-test-support/eventually";
import { runInModule } from "tidegate-test-support/go";
import { suiteScope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { afterAll, beforeAll, describe, test } from "vitest";
import { compare, POLICIES } from "./compare.ts";
import { startUpstream } from "./upstream.ts";

const MODULE = "test/outside/hosts/go";
/** The name under which the program serves the application without a middleware. */
const NO_POLICY = "";
const POLICY_NAMES = ["rate", "queue", "permits"];

const directory = temporaryFolder("go");
const [upstream, service] = await Promise.all([startUpstream(), startTidegate(POLICIES)]);
afterAll(() => Promise.all([upstream.stop(), service.stop()]));
const variables = {
  UPSTREAM_URL: upstream.url,
  TIDEGATE_URL: `http://127.0.0.1:${service.httpPort}`,
};

describe("net/http", () => {
  const scope = suiteScope();
  const uploads = join(directory, "uploads");
  let urls: Record<string, string>;
  let log = "";

  beforeAll(async () => {
    await runInModule(MODULE, `go build -race -o ${directory} .`);
    mkdirSync(uploads);
    const app = spawn(join(directory, "hosts"), [NO_POLICY, ...POLICY_NAMES], {
      // Go keeps a large upload in a temporary file, which must be gone after the request.
      env: { ...variables, TMPDIR: uploads },
    });
    scope.onTestFinished(() => app.kill("SIGKILL"));
    app.stderr.on("data", (text) => (log += text));

    // The program prints its URLs by policy.
    const [firstLine] = await once(createInterface(app.stdout), "line");
    urls = JSON.parse(firstLine);
  });

  for (const policy of POLICY_NAMES) {
    describe(policy, () => {
      compare(
        { upstream, plain: () => urls[NO_POLICY]! },
        { url: () => urls[policy]!, holdsPermits: policy === "permits", notLimited: ["preflight"] },
      );
    });
  }

  test("no file of an upload stays", () =>
    eventually(async () => assert.deepEqual(readdirSync(uploads), [])));

  test("the race detector has found nothing", () => {
    assert.doesNotMatch(log, /DATA RACE/);
  });
});

test("httptest, and the optional interfaces of a ResponseWriter", async () => {
  await runInModule(MODULE, "go test -race -count=1 -vet=off .", variables);
});
