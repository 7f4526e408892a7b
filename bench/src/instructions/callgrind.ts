// A Redis under valgrind's tool callgrind, which counts its instructions. A busy machine does not change that count.

import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";

export interface CountedRedis extends RedisServer {
  /** Returns the instructions since the last call. */
  instructions(): number;
}

/** @throws if valgrind is not installed. */
export async function startCountedRedis(): Promise<CountedRedis> {
  if (spawnSync("valgrind", ["--version"]).status !== 0) {
    throw new Error(
      "valgrind is missing, which counts the instructions. Install it, for example by `apt-get install valgrind`.",
    );
  }
  const directory = mkdtempSync(join(tmpdir(), "tidegate-callgrind-"));
  // redis-server may be a script that starts the real one.
  const options = ["--trace-children=yes", `--callgrind-out-file=${directory}/%p`];
  // Background work counts too, so it runs only once a second.
  const redis = await startRedis({
    under: ["valgrind", "--tool=callgrind", ...options],
    args: ["--hz", "1"],
  });
  let dumps = 0;
  return {
    ...redis,
    instructions() {
      execFileSync("callgrind_control", ["--dump", String(redis.pid)], { stdio: "ignore" });
      dumps += 1;
      const dump = readFileSync(join(directory, `${redis.pid}.${dumps}`), "utf8");
      return Number(/^(?:summary|totals): (\d+)/m.exec(dump)![1]);
    },
    async stop() {
      await redis.stop();
      rmSync(directory, { recursive: true });
    },
  };
}
