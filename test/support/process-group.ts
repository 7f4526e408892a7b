// Starts a server that has worker processes, so that all of them can be stopped together.

import { type SpawnOptions, spawn } from "node:child_process";

/** A reader in the background kills the whole group when its input ends, so also if the test's process is killed. */
export const KILL_GROUP_WITH_TEST =
  "({ read; kill -KILL 0; } <&3 &>/dev/null &) 3<&0; exec </dev/null\n";

/** Runs a program in a process group of its own, without its output. `stop` kills the group. */
export function startGroup(program: string, args: readonly string[], options: SpawnOptions) {
  const script = `${KILL_GROUP_WITH_TEST}exec "$@"`;
  const child = spawn("bash", ["--norc", "-c", script, "bash", program, ...args], {
    ...options,
    detached: true,
    stdio: ["pipe", "ignore", "ignore"],
  });

  const pid = child.pid!;
  function stop(): void {
    process.kill(-pid, "SIGKILL");
  }
  return { pid, stop };
}
