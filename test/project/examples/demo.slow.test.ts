// Runs examples/demo as a process, and reads its output. Its nodes first race for one limit of 100, and then send
// traffic while Redis fails and recovers twice. The demo kills and freezes a redis-server of its own. With --redis, it
// leaves the server alone, and causes the faults in a proxy. Either way it must leave nothing running.
// @module-tag release

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { describe, test } from "vitest";
import { startDemo } from "./start-demo.ts";

const REDIS_SERVER = process.env.TIDEGATE_REDIS_SERVER;
const environment: Record<string, string> =
  REDIS_SERVER === undefined ? {} : { TIDEGATE_REDIS_SERVER: REDIS_SERVER };

function isRunning(pid: string): boolean {
  try {
    // The signal 0 only tests whether the process exists.
    process.kill(Number(pid), 0);
    return true;
  } catch {
    return false;
  }
}

/** Asserts that a string contains these patterns, in this order. */
function assertInOrder(text: string, patterns: readonly RegExp[]): void {
  let rest = text;
  for (const pattern of patterns) {
    const match = pattern.exec(rest);
    assert.ok(match, `${pattern} in:\n${rest}`);
    rest = rest.slice(match.index + match[0].length);
  }
}

/** The lines at the end, one for each phase. */
const PHASES = [
  /Answers per second:/,
  /\d\.\d s up +.*store/,
  /\d\.\d s (killed|cut off) .* fail-open.* fail-closed.* fallback/,
  /\d\.\d s up /,
  /\d\.\d s (frozen|stalled) /,
  /\d\.\d s up /,
  /All [\d,]+ checks got an answer\. The slowest took /,
];

/** The output with a redis-server of the demo's own. A line with "*" is an event, and one with seconds a table row. */
const OUTPUT_WITH_OWN_SERVER = [
  /3 nodes share a Redis that will fail: redis-server on port \d+, process \d+\./,
  /If each node counts alone: +100 \+ 100 \+ 100 = 300 allowed\n/,
  /With the count in Redis: +\d+ \+ \d+ \+ \d+ = 100 allowed: exactly the limit\n/,
  / 1 s up /,
  /\* kill -9 \d+: Redis and its counts are gone/,
  / \d s killed .*fail-open.*fail-closed.*fallback.*fallback/,
  /\* Redis runs again, without data, as process \d+/,
  /\* Redis decides again, .* after it came back\./,
  /\* kill -STOP \d+/,
  / \d s frozen /,
  /\* kill -CONT \d+/,
  ...PHASES,
  /The redis-server, process \d+, has ended\./,
];

const OUTPUT_WITH_PROXY = [
  /2 nodes share a Redis that will fail: redis:\/\/\*\*\*@127\.0\.0\.1:\d+\/3, through a proxy/,
  /\* All connections to Redis are closed, and new ones are refused/,
  / \d s cut off .*fail-open.*fail-closed.*fallback.*fallback/,
  /\* Redis accepts connections again/,
  /\* The proxy stops forwarding data/,
  / \d s stalled /,
  /\* The proxy forwards data again/,
  ...PHASES,
  /The proxy is closed\. Redis keeps running\.\n$/,
];

const NO_EXPIRY = -1;
const TEN_MINUTES_MS = 600_000;

describe("demo", { skip: withoutRedis, concurrent: true }, () => {
  test("starts, kills, restarts, freezes, resumes and stops a redis-server of its own", async () => {
    const { code, stdout, stderr } = await startDemo(["--seconds", "8"], environment).ended;
    assert.deepEqual({ code, stderr }, { code: 0, stderr: "" });
    assertInOrder(stdout, OUTPUT_WITH_OWN_SERVER);

    assert.ok(!stdout.includes("\u001b"), "output to a pipe has no escape sequences");
    const pids = new Set([...stdout.matchAll(/process (\d+)/g)].map(([, pid]) => pid!));
    assert.equal(pids.size, 2, "one killed, one started after it");
    for (const pid of pids) assert.equal(isRunning(pid), false, pid);
  });

  test("Ctrl-C stops the demo and its redis-server", async () => {
    const running = startDemo(["--seconds", "3600", "--nodes", "1"], environment);
    const pid = await eventually(() => {
      const match = /process (\d+)[\s\S]* 1 s up/.exec(running.stdout());
      assert.ok(match, running.stdout() + running.stderr());
      return match[1]!;
    });
    assert.equal(isRunning(pid), true);

    running.child.kill("SIGINT");
    const { code, stdout, stderr } = await running.ended;

    assert.deepEqual({ code, stderr }, { code: 0, stderr: "" });
    assert.match(stdout, /One node uses/);
    assert.match(stdout, /Answers per second:[\s\S]*The redis-server, process \d+, has ended\.\n$/);
    assert.equal(isRunning(pid), false);
  });

  test("with --redis, cuts the connections and keeps the Redis running", async (context) => {
    const redis = await startRedis();
    context.onTestFinished(() => redis.stop());
    await redis.client.config("SET", "requirepass", "p@ss");
    await redis.client.auth("p@ss");
    // The URL has a password that needs escaping, and selects the database 3.
    const url = redis.url.replace("//", "//:p%40ss@");
    const args = ["--seconds", "8", "--nodes", "2", "--redis", `${url}/3`];

    const { code, stdout, stderr } = await startDemo(args).ended;
    assert.deepEqual({ code, stderr }, { code: 0, stderr: "" });
    assert.ok(!stdout.includes("p%40ss") && !stdout.includes("p@ss"));
    assertInOrder(stdout, OUTPUT_WITH_PROXY);

    assert.equal(await redis.client.ping(), "PONG");
    await redis.client.select(3);
    const keys = await redis.client.keys("*");
    assert.ok(keys.length > 0, "it counted there");
    for (const key of keys) assert.notEqual(await redis.client.pttl(key), NO_EXPIRY, key);
  });

  test("starts although the first pings of its nodes time out", async (context) => {
    const redis = await startRedis();
    context.onTestFinished(() => redis.stop());
    async function listWaitingClients(): Promise<string[]> {
      const clients = String(await redis.client.client("LIST"));
      return [...clients.matchAll(/^id=(\d+) .* flags=b /gm)].map(([, id]) => id!);
    }

    await redis.client.call("CLIENT", "PAUSE", TEN_MINUTES_MS, "WRITE");
    const running = startDemo(["--seconds", "3600", "--nodes", "2", "--redis", redis.url]);
    context.onTestFinished(() => void running.child.kill("SIGINT"));

    // A node closes its connection when a ping times out.
    const firstClient = await eventually(async () => {
      const [id] = await listWaitingClients();
      assert.ok(id);
      return id;
    });
    await eventually(async () => assert.ok(!(await listWaitingClients()).includes(firstClient)));
    await redis.client.call("CLIENT", "UNPAUSE");

    await eventually(() => assert.ok(running.stdout() !== "" || running.stderr() !== ""));
    assert.equal(running.stderr(), "");
    assert.match(running.stdout(), /2 nodes share a Redis/);
  });
});

/** Wrong ways to start the demo, and their errors. The PATH has no redis-server, and "hunter2" is a password. */
const REJECTED: {
  name: string;
  args?: string[];
  variables?: Record<string, string>;
  expected: RegExp;
}[] = [
  {
    name: "no redis-server",
    expected:
      /^demo: the demo needs a Redis.*apt-get install.*brew install.*docker run.*--redis redis:/s,
  },
  {
    name: "a redis-server that does not exist",
    variables: { TIDEGATE_REDIS_SERVER: "/nowhere/redis-server" },
    expected: /^demo: \/nowhere\/redis-server did not start: .*ENOENT\n$/,
  },
  {
    name: "a Cluster",
    args: ["--redis", "redis+cluster://:hunter2@a:1,b:2"],
    expected: /--redis must be one server without TLS.*got "redis\+cluster:\/\/\*\*\*@a:1,b:2"/,
  },
  {
    name: "TLS",
    args: ["--redis", "rediss://a:1"],
    expected: /--redis must be one server without TLS/,
  },
  { name: "no URL", args: ["--redis", "memory"], expected: /--redis must be the URL of a Redis/ },
  {
    name: "a wrong URL",
    args: ["--redis", "http://a"],
    expected: /--redis must be a Redis URL such as /,
  },
  {
    name: "unreachable Redis",
    args: ["--redis", "redis://:hunter2@127.0.0.1:1"],
    expected:
      /^demo: --redis redis:\/\/\*\*\*@127\.0\.0\.1:1 cannot be used: .*\nIs Redis running there\? Without --redis/,
  },
  { name: "no nodes", args: ["--nodes", "0"], expected: /whole number from 1 to 50/ },
  {
    name: "an unknown option",
    args: ["--node", "2"],
    expected: /Unknown option '--node'.*Usage:/s,
  },
  { name: "too short a time", args: ["--seconds", "4"], expected: /whole number from 5 to 3600/ },
];

for (const { name, args = [], variables, expected } of REJECTED) {
  test(`rejects: ${name}`, async () => {
    const { code, stdout, stderr } = await startDemo(args, { PATH: "/nowhere", ...variables })
      .ended;

    assert.deepEqual({ code, stdout }, { code: 2, stdout: "" });
    assert.match(stderr, expected);
    assert.doesNotMatch(stderr, /hunter2/);
  });
}
