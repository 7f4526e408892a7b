// Runs the blocks of the documentation that need other programs, such as grpcurl, ghz and redis-cli. `followPage` gives
// a test a terminal in an empty folder, and `block(text)`, the page's first code block with that text. The terminal
// replaces the usual ports by free ones.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { followPage } from "tidegate-test-support/follow-page";
import { startRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";

test("npm start prints a command that works", () =>
  followPage("README.md", async (terminal, block) => {
    terminal.linkRepository();
    // The block also has `npm test`, which .ci/run covers.
    const output = await terminal.start(block("npm start").replace("npm test\n", ""));

    const printedCurl = await eventually(() => /^ *(curl .*)$/m.exec(output())![1]!);
    assert.match(await terminal.run(printedCurl), /"allowed":true/);
  }));

test("grpcurl lists the service, and calls it", () =>
  followPage("docs/api.md", async (terminal, block) => {
    await terminal.start("tidegate serve", "8081");
    assert.match(await terminal.run(block("grpcurl")), /v1\.RateLimiter.*"allowed": true/s);
  }));

test("redis-cli prints the transcripts", () =>
  followPage("docs/redis-protocol.md", async (terminal, block) => {
    // Each text finds a block of the page.
    const examples = [
      { yaml: "resp:", transcript: "8084 TIDEGATE.CHECK" },
      { yaml: "throttlePolicy", transcript: "--csv CL.THROTTLE" },
    ];
    for (const { yaml, transcript } of examples) {
      await terminal.write("tidegate.yaml", block(yaml));
      await terminal.start("tidegate serve", "8084");

      // A transcript is a line "$ COMMAND", followed by its output.
      const [, command, output] = /^\$ (.*?)\n(.*)/s.exec(block(transcript))!;
      // In a terminal, --no-raw is the default.
      assert.equal(await terminal.run(command!.replace(" ", " --no-raw ")), output);

      // Mass insertion, with one PING in the raw protocol.
      const piped = String.raw`printf '*1\r\n$4\r\nPING\r\n' | redis-cli -p 8084 --pipe`;
      assert.match(await terminal.run(piped), /errors: 0, replies: 1/);
      await terminal.stop();
    }
  }));

test("three services share one count by gossip", () =>
  followPage("docs/gossip.md", async (terminal, block) => {
    terminal.linkRepository();
    const log = await terminal.start(`export TIDEGATE_PEERS_PORT=8083\n${block("npm start &")}`);
    await eventually(() => assert.equal(log().match(/"joined/g)?.length, 3, log()));

    // The page sends two checks to each of the three services.
    const decisions = await terminal.run(block("for port"));
    assert.equal(decisions.match(/^\{"allowed":true/gm)?.length, 6);

    // Of 100 units, 94 remain, or 95 if one has been refilled meanwhile. Without gossip, each service would have 98.
    for (const port of [8080, 8090, 8100]) {
      const status = `curl -s 'localhost:${port}/v1/status?policy=api&key=user:42'`;
      await eventually(async () => assert.match(await terminal.run(status), /"remaining":9[45]/));
    }
  }));

test("ghz and autocannon load the service, and it and Redis report the five figures for sizing", (t) =>
  followPage("docs/operations.md", async (terminal, block) => {
    const redis = await startRedis();
    t.onTestFinished(redis.stop);
    await redis.client.set("key", "db0 is listed only if it has a key");
    await terminal.start(`TIDEGATE_STORE=${redis.url} tidegate serve`, "8082");

    // The page's loads are cut to 500 requests each, so the service counts 1,000.
    const ghz = await terminal.run(block("ghz").replace("150000", "500"));
    assert.match(ghz, /\[OK\] +500 responses/);

    const autocannon = block("autocannon").replace("--duration 30", "--amount 500");
    assert.match(await terminal.run(`exec 2>&1\n${autocannon}`), /Latency/);

    const metrics = await terminal.run("curl -s localhost:8082/metrics");
    assert.match(metrics, /^rate_limiter_request_total\{policy="api",allowed="true".*\} 1000$/m);

    const output = await terminal.run(
      block("redis-cli INFO").replace("INFO", `-p ${redis.port} $&`),
    );
    assert.equal(output.trim().split("\n").length, 5, output);
  }));
