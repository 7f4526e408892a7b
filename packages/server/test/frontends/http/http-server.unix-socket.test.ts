// With the setting `socket`, the service also listens on a Unix socket, which client libraries use. A socket is a file,
// so the service must clean up after a crash, without ever deleting a file that is in use.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "vitest";
import { connect, serve, socketPath } from "../../../../client/test/support.ts";
import { createConfiguration } from "../../../src/configuration.ts";

test("the service replaces the socket of a crashed one, and removes its own", async (t) => {
  const socket = socketPath();
  // A process that listens and then kills itself leaves its socket file behind.
  const crash = "net.createServer().listen(process.argv[1], () => process.kill(process.pid, 9))";
  spawnSync(process.execPath, ["-e", crash, socket]);
  assert.ok(existsSync(socket));

  const { service } = await serve(t, { socket });
  await assert.rejects(serve(t, { socket }), /socket must be an unused path.*EADDRINUSE/);
  await connect(t, { url: `unix:${socket}` }).ping();

  await service.drain();
  assert.equal(existsSync(socket), false);
});

test("the service never replaces another file, and needs a short absolute path", async (t) => {
  const socket = socketPath();
  writeFileSync(socket, "data");

  await assert.rejects(serve(t, { socket }), { field: "socket" });
  assert.equal(readFileSync(socket, "utf8"), "data");

  // A relative path, a port, and a path that is too long for a socket.
  for (const path of ["a.sock", 8080, "/".padEnd(104, "a")]) {
    await assert.rejects(createConfiguration({ socket: path }), /absolute path/);
  }
});
