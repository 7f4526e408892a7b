// The Go client, apart from the shared cases of cases.test.ts: its pages, and its own tests in Go.
//
// A page is followed in a fresh terminal, as a reader would. `block(text)` returns the first code block of the page
// that contains the text, which may be a file, a command or the expected output.

import assert from "node:assert/strict";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { followPage } from "tidegate-test-support/follow-page";
import { runInModule } from "tidegate-test-support/go";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";

/** The policies that the tests in clients/go expect of the service at TIDEGATE_URL. */
const CONFIGURATION = `
access: { anonymous: { permissions: [check, hold, choose, reset] } }
policies:
  api:
    limits: [{ name: api, algorithm: token-bucket, capacity: 3, refill: 1/d }]
    plans: { pro: [{ algorithm: token-bucket, capacity: 10, refill: 1/d }] }
  llm: { limits: [{ algorithm: token-bucket, capacity: 1000, refill: 1/d, unit: tokens }] }
  jobs: { onStoreFailure: deny, limits: [{ algorithm: concurrency, limit: 1, ttl: 1h }] }
  brief: { limits: [{ algorithm: concurrency, limit: 1, ttl: 3s }] }
  queue: { limits: [{ algorithm: leaky-bucket, queue: 2, rate: 1/h }] }
`;

const runInClient = (command: string, variables = {}) =>
  runInModule("clients/go", command, variables);

test("docs/start/go.md leads to a 429, without gRPC", { tags: "release" }, () =>
  followPage("docs/start/go.md", async (terminal, block) => {
    // The page expects a clone of the repository in the folder "tidegate".
    symlinkSync(ROOT, join(terminal.directory, "tidegate"));
    await terminal.write("tidegate.yaml", block("policies:"));
    await terminal.write("main.go", block("package main"));
    await terminal.run(block("go mod init"));

    assert.doesNotMatch(await terminal.run("cat go.mod go.sum"), /grpc/);

    await terminal.start(block("tidegate serve").replace("npx ", ""));
    await terminal.start(block("go run"), "3000");

    assert.equal(await terminal.run(block("curl")), block("429\n"));
  }),
);

test(
  "the recipes print their results, and the admin commands still work",
  { tags: "release" },
  () =>
    followPage("docs/recipes/go.md", async (terminal, block) => {
      await terminal.write("tidegate.yaml", block("policies:"));
      // The page's block has three lines. The token goes to a file, for the admin command below.
      const [newToken, printToken, serve] = block("tidegate serve")
        .replaceAll("npx ", "")
        .split("\n");
      await terminal.start(`${newToken}; ${printToken} > token\n${serve}`);

      for (const { program, output } of [
        { program: "func logIn", output: "429 429" },
        { program: "spend :=", output: "pro 801" },
        { program: "func callCRM", output: "1m0s" },
      ]) {
        await terminal.write("main.go", block(program));
        assert.equal(await runInClient(`go run ${terminal.directory}/main.go`), block(output));
      }

      // The busiest keys belong to the policies that the recipes have used.
      assert.match(await terminal.run("TIDEGATE_TOKEN=$(cat token) tidegate top"), /pair|api/);
    }),
);

// gRPC takes long to compile, and the race detector compiles everything again. So it leaves out the interceptors.
for (const { target, tags } of [
  { target: ". ./internal/...", tags: [] },
  { target: "./tidegategrpc", tags: ["release"] },
  { target: "-race .", tags: ["release"] },
]) {
  test(`the Go client passes go test ${target}`, { tags }, async (context) => {
    const service = await startTidegate(CONFIGURATION);
    context.onTestFinished(() => service.stop());

    const variables = { TIDEGATE_URL: `http://127.0.0.1:${service.httpPort}` };
    await runInClient(`go test -count=1 -vet=off ${target}`, variables);
  });
}
