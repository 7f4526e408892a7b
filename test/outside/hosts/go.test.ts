// net/http with clients/go, under the race detector.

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
/** The program serves the application once for each of these policies, and under "" without a middleware. */
const KINDS = ["rate", "queue", "permits"];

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
    const app = spawn(join(directory, "hosts"), ["", ...KINDS], {
      env: { ...variables, TMPDIR: uploads },
    });
    scope.onTestFinished(() => app.kill("SIGKILL"));
    app.stderr.on("data", (text) => (log += text));

    const [firstLine] = await once(createInterface(app.stdout), "line");
    urls = JSON.parse(firstLine);
  });

  for (const kind of KINDS) {
    describe(kind, () => {
      compare(
        { upstream, plain: () => urls[""]! },
        { url: () => urls[kind]!, holdsPermits: kind === "permits", notLimited: ["preflight"] },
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
