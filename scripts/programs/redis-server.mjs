// Finds a redis-server for tests and benchmarks. Downloads one on Debian and its derivatives if it is missing.

import { join } from "node:path";
import { DEBIAN_BIN, downloadPrograms, findOnPath } from "./debian-programs.mjs";

/** Some tests run without Redis, so their message offers that too. */
const TESTS = "The tests";

/** Returns the `path` of a redis-server, or the `problem` with its download. */
export function findRedisServer() {
  const path =
    process.env.TIDEGATE_REDIS_SERVER ?? findOnPath("redis-server") ?? findOnPath("valkey-server");
  if (path !== undefined) return { path };
  const problem = downloadPrograms({ "redis-server": "redis-server", "redis-cli": "redis-tools" });
  return problem === undefined ? { path: join(DEBIAN_BIN, "redis-server") } : { problem };
}

/** Returns the path of a redis-server for `what`, or undefined after printing the remedy on standard error. */
export function ensureRedisServer(what = TESTS) {
  const { path, problem } = findRedisServer();
  if (path !== undefined) return path;
  console.error(
    [
      `${what} need redis-server, which is not on the PATH, and it could not be fetched: ${problem}.`,
      "Install it (Debian, Ubuntu: apt-get install redis-server; Fedora: dnf install valkey; Alpine: apk add redis;",
      `macOS: brew install redis), or set TIDEGATE_REDIS_SERVER to its path${what === TESTS ? ", or leave the" : "."}`,
      ...(what === TESTS ? ["tests that need it out with TIDEGATE_TEST_WITHOUT_REDIS=1."] : []),
    ].join("\n"),
  );
  return undefined;
}
