// A running service watches tidegate.yaml, and applies a change without losing its counts. What it cannot apply, it
// lists among the problems of its status. Each test starts a real process, whose policy "api" is a token bucket that
// does not refill during the test, and edits the file under it.

import assert from "node:assert/strict";
import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Decision } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { start } from "./cli/support.ts";
import { adminOf, bucket } from "./frontends/admin/support.ts";
import { createHttpClient } from "./service-support.ts";

const fileWithCapacity = (capacity: unknown) =>
  `policies:\n  api:\n    limits:\n      - { algorithm: token-bucket, capacity: ${capacity}, refill: 1/d }\n`;

/** Starts `tidegate serve` in `directory`. Returns the process, its admin client, and helpers that wait for it. */
async function serve(context: TestContext, directory: string) {
  const environment = {
    TIDEGATE_HTTP_PORT: "0",
    TIDEGATE_GRPC_PORT: "0",
    TIDEGATE_ADMIN_PORT: "0",
  };
  const running = start(["serve"], { directory, environment });
  context.onTestFinished(() => {
    running.child.kill("SIGKILL");
  });

  // The ports are in the JSON line that logs the start.
  const { addresses } = await eventually(() => {
    const startedLine = /.*"started".*/.exec(running.stderr())![0];
    return JSON.parse(startedLine);
  });
  const admin = adminOf(addresses.admin.port);
  const http = createHttpClient(addresses.http.port);
  const take = async (cost: number, key = "a") =>
    (await http("POST", "/v1/check", { policy: "api", key, cost })).json as Decision;

  return {
    ...running,
    ...admin,
    take,
    /** Waits until the key has so many units left. A check with a cost of 0 takes none. */
    untilRemaining: (units: number) =>
      eventually(async () => assert.equal((await take(0)).remaining, units)),
    untilProblemsMatch: (problems: RegExp) =>
      eventually(async () =>
        assert.match((await admin.status()).nodes[0]!.problems.join(), problems),
      ),
  };
}

test("a changed file applies and keeps the counts; a wrong or missing one changes nothing", async (context) => {
  const directory = temporaryFolder("admin");
  const file = join(directory, "tidegate.yaml");
  const service = await serve(context, directory);

  writeFileSync(file, fileWithCapacity(10));
  await service.untilRemaining(10);
  assert.deepEqual(
    (await service.policies()).map(({ name }) => name),
    ["api"],
  );
  await service.take(4);

  writeFileSync(file, fileWithCapacity("many"));
  await service.untilProblemsMatch(
    /not applied: tidegate.yaml:4:46: policies.api.limits\[0\].capacity/,
  );
  await eventually(() => assert.match(service.stderr(), /"warn".*tidegate.yaml:4:46/));

  // Without a file, the last valid one stays in force: 10 - 4 units are left.
  rmSync(file);
  await service.untilProblemsMatch(/no such file/);
  await service.untilRemaining(6);

  // The 4 units stay taken from the new capacity. The size of the memory cannot be reloaded.
  writeFileSync(file, `${fileWithCapacity(20)}maxMemory: 8MiB\n`);
  service.child.kill("SIGHUP");
  await service.untilRemaining(16);
  await service.untilProblemsMatch(/^maxMemory was changed in the file; restart to apply it$/);
});

test("a swapped link is a change, as in a ConfigMap", async (context) => {
  const directory = temporaryFolder("admin");
  // Kubernetes writes each version to a new folder, and then swaps the link "..data".
  const mount = (capacity: number) => {
    mkdirSync(join(directory, `..${capacity}`));
    writeFileSync(join(directory, `..${capacity}`, "tidegate.yaml"), fileWithCapacity(capacity));
    symlinkSync(`..${capacity}`, join(directory, "..data_tmp"));
    renameSync(join(directory, "..data_tmp"), join(directory, "..data"));
  };
  mount(10);
  symlinkSync("..data/tidegate.yaml", join(directory, "tidegate.yaml"));
  const service = await serve(context, directory);

  for (const capacity of [20, 30]) {
    mount(capacity);
    await service.untilRemaining(capacity);
  }
});

test("changes survive a kill, and are reported if they hide or no longer fit the file", {
  tags: "release",
}, async (context) => {
  const directory = temporaryFolder("admin");
  const file = join(directory, "tidegate.yaml");
  writeFileSync(file, fileWithCapacity(10));
  const killed = await serve(context, directory);
  const raiseTo50 = await killed.call("PUT", "/policies/api", {
    definition: { limits: bucket(50) },
  });
  const ninthLimit = await killed.override({
    key: "vip",
    limits: [{ ...bucket(9)[0]!, name: "ninth" }],
  });
  await killed.override({ key: "bad", blocked: true });
  killed.child.kill("SIGKILL");

  const service = await serve(context, directory);
  writeFileSync(file, fileWithCapacity(20));
  // The saved change wins over the file. "local" is the name of the caller with the local token.
  await service.untilProblemsMatch(
    /policy api was edited in the file, but a change by local replaces it/,
  );
  await service.untilRemaining(50);

  await service.undo(raiseTo50);
  await service.untilRemaining(20);

  // A policy has at most eight limits, so the override with a ninth no longer fits.
  const eightLimits = Array.from({ length: 8 }, (_, at) => ({ ...bucket(20)[0], name: `n${at}` }));
  writeFileSync(file, JSON.stringify({ policies: { api: { limits: eightLimits } } }));
  await service.untilProblemsMatch(
    new RegExp(`^change #${ninthLimit.revision} could not be applied`),
  );
  assert.equal((await service.explain({ policy: "api", key: "bad" })).allowed, false);

  await service.undo(ninthLimit);
  await service.untilProblemsMatch(/^$/);
});
