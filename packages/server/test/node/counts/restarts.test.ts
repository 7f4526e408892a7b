// Real processes of the service keep their counts over a restart.

import assert from "node:assert/strict";
import { existsSync, globSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { eventually } from "../../../../../test/support/eventually.ts";
import { freePort } from "../../../../../test/support/free-port.ts";
import { onlyLong } from "../../../../../test/support/size.ts";
import { start } from "../../cli/support.ts";
import { temporaryDirectory } from "../../doors/admin/support.ts";
import { createHttpClient } from "../../service-support.ts";

const policies = (limit: number, window = "36500d") => `policies:
  quota: { limits: [{ algorithm: fixed-window, limit: ${limit}, window: ${window} }] }
  jobs: { limits: [{ algorithm: concurrency, limit: 1, ttl: 1h }] }
`;

async function serve(context: TestContext, directory: string, yaml: string) {
  writeFileSync(join(directory, "tidegate.yaml"), `ports: { http: 0, grpc: 0, admin: 0 }\n${yaml}`);
  const { child, ended, stdout, stderr } = start(["serve", "--banner"], { directory });
  const stop = (signal: NodeJS.Signals) => {
    child.kill(signal);
    return ended;
  };
  context.after(() => stop("SIGKILL"));
  await eventually(() => assert.match(stdout(), /Ctrl-C/, stderr()));
  const http = createHttpClient(Number(/HTTP +http:.*:(\d+)/.exec(stdout())![1]));
  const call = async (name: string, body: object) =>
    (await http("POST", `/v1/${name}`, body)).json as Record<string, unknown>;
  const take = async (cost: number, more = {}) =>
    (await call("check", { policy: "quota", key: "ann", cost, ...more })).remaining;
  return { banner: stdout(), stop, call, take };
}

test("counts, ids and permits outlast a stop, a kill, and a change of the limit", async (t) => {
  const directory = temporaryDirectory(t);
  const job = { policy: "jobs", key: "ann" };
  const first = await serve(t, directory, policies(1_000));
  assert.match(first.banner, /Store +memory of this process, saved in \S+tidegate\.data\n/);
  assert.equal(await first.take(500, { id: "once" }), 500);
  assert.equal((await first.call("reserve", job)).allowed, true);
  await first.stop("SIGTERM");

  const second = await serve(t, directory, policies(1_000));
  assert.equal(await second.take(500, { id: "once" }), 500);
  assert.equal((await second.call("reserve", job)).allowed, false);
  assert.equal(await second.take(123), 377);
  await second.take(1, { key: "the last call" });
  await eventually(() => {
    const files = globSync(join(directory, "tidegate.data/counts/*.rows"));
    assert.match(files.map((file) => readFileSync(file, "utf8")).join(), /the last call/);
  });
  await second.stop("SIGKILL");

  const third = await serve(t, directory, policies(2_000, "36000d"));
  assert.equal(await third.take(1), 1_376);
  await third.stop("SIGTERM");
});

test("data.counts switches the files off, and data.directory moves them", {
  skip: onlyLong,
}, async (t) => {
  const directory = temporaryDirectory(t);
  for (const [counts, left] of [
    [false, 999],
    [true, 999],
    [true, 998],
  ]) {
    const yaml = `data: { directory: a/b, counts: ${counts} }\n${policies(1_000)}`;
    const service = await serve(t, directory, yaml);
    assert.equal(await service.take(1), left);
    await service.stop("SIGTERM");
    assert.equal(existsSync(join(directory, "a/b/counts")), counts);
  }
  assert.ok(existsSync(join(directory, "a/b/changes.history")));
  assert.ok(!existsSync(join(directory, "tidegate.data")));
});

test("a node with gossip saves only its local policies", { skip: onlyLong }, async (t) => {
  const directory = temporaryDirectory(t);
  const port = await freePort();
  const yaml = `${policies(1_000)}  shared:
    coordination: gossip
    limits: [{ algorithm: fixed-window, limit: 1000, window: 36500d }]
maxMemory: 16MiB
peers: { port: ${port}, members: ["127.0.0.1:${port}"], secret: the secret of these peers }
`;
  for (const left of [990, 980]) {
    const service = await serve(t, directory, yaml);
    assert.equal(await service.take(10), left);
    await eventually(async () => assert.equal(await service.take(0, { policy: "shared" }), 1_000));
    await service.take(10, { policy: "shared" });
    await service.stop("SIGTERM");
  }
  const [file] = globSync(join(directory, "tidegate.data/counts/*.rows"));
  assert.doesNotMatch(readFileSync(file!, "utf8"), /shared/);
});
