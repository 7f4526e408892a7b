// The HTTP transport in the workers of node:cluster, which PM2 uses too. By default, such workers share a port.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { freePort } from "tidegate-test-support/free-port";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";

const GOSSIP = new URL("../../../../src/coordination/gossip/index.ts", import.meta.url);

/** Starts two workers in turn, which listen on the address in its argument. Prints the port or the error of each. */
const PROGRAM = `
import cluster from "node:cluster";
import { once } from "node:events";

if (cluster.isPrimary) {
  for (let worker = 0; worker < 2; worker += 1) {
    const [result] = await once(cluster.fork(), "message");
    console.log(result);
  }
  process.exit();
}

const { httpTransport } = await import("${GOSSIP}");
const listen = process.argv[2];
const opening = httpTransport({ listen, members: ["127.0.0.1"] });
process.send(await opening.then(({ port }) => String(port), (error) => error.message));`;

async function startTwoWorkers(listen: string): Promise<string[]> {
  const file = join(temporaryFolder("workers"), "workers.mjs");
  writeFileSync(file, PROGRAM);
  const { stdout } = await promisify(execFile)(process.execPath, [file, listen]);
  return stdout.trim().split("\n");
}

test("a second worker on the same port gets an error", { tags: "long" }, async () => {
  const port = await freePort();

  const [first, second] = await startTwoWorkers(`127.0.0.1:${port}`);

  assert.equal(first, String(port));
  assert.match(
    second!,
    /^listen must be a free address.*own port, even the workers of node:cluster or PM2/,
  );
});

test("with port 0, each worker gets a port of its own", { tags: "long" }, async () => {
  const [first, second] = await startTwoWorkers("127.0.0.1:0");

  assert.match(`${first} ${second}`, /^\d+ \d+$/);
  assert.notEqual(first, second);
});
