// The runtimes print each address that they listen on, and each fault that a test causes on purpose. That would look
// like a failure, so their output is shown only if a start or a test fails.

import type { ChildProcess } from "node:child_process";
import { afterEach } from "vitest";

let log = "";

afterEach(({ task }) => {
  if (task.result?.state === "fail") console.error(log);
  log = "";
});

/** Collects the piped standard error of a server, and waits for its start. */
export async function watchServer(server: ChildProcess, started: Promise<unknown>): Promise<void> {
  server.stderr?.on("data", (data) => {
    log += data;
  });

  try {
    await started;
  } catch (cause) {
    throw new Error(`The server has not started. It printed:\n${log}`, { cause });
  }
}
