// `tidegate config check FILE` validates a configuration without starting the service. It prints the settings and exits
// with 0, or prints every problem and exits with 2. With `--ping`, it also tries the Redis. No output may show a
// secret, which is "hunter2" here. `execute` runs the command as a process, and `runHere` in this one.

import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";
import { inDirectory, POLICIES } from "../../config/support.ts";
import { execute, runHere } from "../support.ts";

const EXAMPLE = fileURLToPath(new URL("../../../tidegate.example.yaml", import.meta.url));

test("a valid file exits with 0 and prints its settings", async () => {
  assert.deepEqual(await execute(["config", "check", EXAMPLE]), {
    code: 0,
    stdout: `${EXAMPLE} is valid. \`tidegate serve --config ${EXAMPLE}\` would serve:

  Listens   127.0.0.1, ports 8080 (HTTP), 8081 (gRPC), 8082 (admin)
  Store     memory of this process, saved in files
  Policies  api    burst of 100, refilled at 10/s; 1,000 per 1m
            login  burst of 5, refilled at 5/m
            jobs   3 concurrent, each held for up to 30s
`,
    stderr: "",
  });
});

test("an invalid file exits with 2 and prints every problem", async () => {
  const yaml = "store: redis://:hunter2@h:x\npolicies: { api: { limits: [5] } }\nhots: a\n";
  await inDirectory({ "bad.yaml": yaml }, async (directory) => {
    const outcome = await execute(["config", "check", "bad.yaml"], { directory });

    assert.deepEqual(outcome, {
      code: 2,
      stdout: "",
      stderr: `bad.yaml:1:8: store must be a Redis URL such as redis://host:6379, \
rediss://user:password@host:6379/0, unix:///run/redis.sock, redis+cluster://host1:7000,host2:7000 or \
redis+sentinel://host1:26379,host2:26379/master-name, got "redis://***@h:x"
bad.yaml:2:29: policies.api.limits[0] must be a map such as \
{ algorithm: token-bucket, capacity: 100, refill: 10/s }, got 5
bad.yaml:3:1: unknown key "hots"; did you mean "host"?

3 problems. docs/configuration.md explains every key and variable.
`,
    });
  });
});

test("environment variables are applied and listed; misspelt ones cause a warning", async () => {
  const environment = {
    TIDEGATE_STORE: "rediss://:hunter2@redis.internal/1",
    TIDEGATE_COORDINATION: "central",
    TIDEGATE_LOGLEVEL: "debug",
  };

  const { code, stdout, stderr } = await runHere(["config", "check", EXAMPLE], environment);

  assert.equal(code, 0);
  assert.match(stdout, /Store {5}rediss:\/\/\*\*\*@redis\.internal\/1\n/);
  assert.match(stdout, /Set by {4}TIDEGATE_STORE, TIDEGATE_COORDINATION\n$/);
  assert.equal(
    stderr,
    "warning: TIDEGATE_LOGLEVEL is not a Tidegate variable; did you mean TIDEGATE_LOG_LEVEL?\n",
  );
});

test("the coordination and the maxOvershoot of a policy are printed", async () => {
  const limits = "limits: [{ algorithm: fixed-window, limit: 10, window: 1m }]";
  const bucket = "limits: [{ algorithm: token-bucket, capacity: 10, refill: 1/s }]";
  const yaml = `store: redis://h
policies:
  api: { ${limits} }
  node: { coordination: local, ${limits} }
  hot: { coordination: hybrid, maxOvershoot: 0.005, minCredit: 5, ${bucket} }
`;
  await inDirectory({ "own.yaml": yaml }, async (directory) => {
    const { stdout } = await runHere(["config", "check", `${directory}/own.yaml`]);

    assert.match(stdout, /api {3}10 per 1m\n +node {2}10 per 1m \(local\)\n/);
    assert.match(
      stdout,
      /hot {3}burst of 10, refilled at 1\/s \(hybrid, up to 0\.5 % over in the long run, a credit/,
    );
    assert.match(stdout, /, a credit of at least 5 on each node\)\n/);
  });
});

test("a missing file exits with 2", async () => {
  const { code, stderr } = await runHere(["config", "check", "no.yaml"]);
  assert.equal(code, 2);
  assert.match(stderr, /^the file "no\.yaml" cannot be read: there is no such file\n\n1 problem\./);
});

test("a configuration with gossip lists the peers without the secret", async () => {
  const yaml = `coordination: gossip
region: eu
host: 0.0.0.0
access: { anonymous: { permissions: [check, reserve] } }
peers: { members: [a, b, c, d, e, f], secret: hunter2-hunter2-hunter2 }
policies: { api: { limits: [{ algorithm: fixed-window, limit: 5, window: 1s }] } }
`;
  await inDirectory({ "tidegate.yaml": yaml }, async (directory) => {
    const outcome = await runHere(["config", "check", "tidegate.yaml"], {}, directory);

    assert.equal(outcome.code, 0);
    assert.equal(outcome.stderr, "");
    assert.equal(
      outcome.stdout,
      `tidegate.yaml is valid. \`tidegate serve --config tidegate.yaml\` would serve:

  Listens   0.0.0.0, ports 8080 (HTTP), 8081 (gRPC), 8082 (admin)
  Store     memory of each node, saved in files
  Callers   anonymous: check, reserve for all policies
  Peers     0.0.0.0:8083, signed
            a:8083, b:8083, c:8083, d:8083, e:8083 and 1 more
  Region    eu
  Policies  api  5 per 1s
`,
    );
  });
});

test("--ping exits with 2 unless Redis can decide a check", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  context.onTestFinished(redis.stop);
  // A user with the password "pw", who may do all but run the scripts that decide a check.
  await redis.client.call("ACL", "SETUSER", "reader", "on", ">pw", "~*", "+@all", "-@scripting");
  const yaml =
    "policies: { api: { limits: [{ algorithm: fixed-window, limit: 1, window: 1s }] } }\n";

  await inDirectory({ "a.yaml": yaml }, async (directory) => {
    for (const { store, exitCode, error } of [
      { store: "", exitCode: 2, error: /^.*--ping needs a Redis/ },
      { store: redis.url, exitCode: 0, error: /^$/ },
      // The URL is shown with its password masked.
      {
        store: redis.url.replace("//", "//reader:typo@"),
        exitCode: 2,
        error: /^.*redis:..[^ ]*\*\*\*@.*WRONGPASS/,
      },
      { store: redis.url.replace("//", "//reader:pw@"), exitCode: 2, error: /^.*NOPERM/ },
      // A single server under the URL of a Cluster.
      { store: redis.url.replace(":", "+cluster:"), exitCode: 2, error: /^.*use a redis:.. URL/ },
      { store: "redis://127.0.0.1:1", exitCode: 2, error: /^.*ECONNREFUSED/ },
    ]) {
      const args = ["config", "check", "a.yaml", "--ping"];
      const { code, stderr } = await runHere(args, { TIDEGATE_STORE: store }, directory);

      assert.equal(code, exitCode, stderr);
      assert.match(stderr, error);
    }
  });
});

test("--ping and the start warn if Redis is too far away for a timeout", {
  tags: "long",
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  const proxy = await startFaultProxy({ target: redis.port });
  context.onTestFinished(() => proxy.stop().then(redis.stop));
  await proxy.turn({ kind: "delay", ms: 35 });
  const limits = "limits: [{ algorithm: fixed-window, limit: 1, window: 1s }]";
  const yaml = `store: redis://127.0.0.1:${proxy.port}
policies:
  api: { ${limits} }
  patient: { ${limits}, timeout: 1s }
  alone: { ${limits}, coordination: local }
`;
  const warning = /Redis is \d+ ms away, .* timeout of api \(50 ms\)\. .* set timeout: \d+ms/;

  await inDirectory({ "a.yaml": yaml }, async (directory) => {
    const { code, stderr } = await runHere(["config", "check", "a.yaml", "--ping"], {}, directory);
    assert.equal(code, 0);
    assert.match(stderr, warning);
  });

  const service = await startTidegate(yaml);
  context.onTestFinished(service.stop);
  await eventually(() => assert.match(service.log(), warning));
});

test("--ping fails for each node of a Cluster under redis://", {
  tags: "long",
  skip: withoutRedis,
}, async (context) => {
  const cluster = await startRedisCluster();
  context.onTestFinished(() => cluster.stop());
  await inDirectory({ "a.yaml": POLICIES }, async (directory) => {
    for (const { url } of [cluster, ...cluster.nodes]) {
      const args = ["config", "check", "a.yaml", "--ping"];
      const { code, stderr } = await runHere(args, { TIDEGATE_STORE: url }, directory);

      const isClusterUrl = url === cluster.url;
      assert.equal(code, isClusterUrl ? 0 : 2, stderr);
      assert.match(stderr, isClusterUrl ? /^$/ : /^.*use a redis\+cluster:/);
    }
  });
});
