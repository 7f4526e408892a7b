// Finds a redis-server for tests and benchmarks. Downloads one on Debian and its derivatives if it is missing.

import { join } from "node:path";
import { DEBIAN_BIN, downloadPrograms } from "./debian-programs.mjs";
import { findOnPath } from "./find-on-path.mjs";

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

/** Returns the path of a redis-server, or prints the remedy and ends the process. `user` begins that message. */
export function ensureRedisServer(user = TESTS) {
  const { path, problem } = findRedisServer();
  if (path !== undefined) return path;

  const alternative =
    user === TESTS
      ? ", or leave the\ntests that need it out with TIDEGATE_TEST_WITHOUT_REDIS=1"
      : "";
  console.error(
    [
      `${user} need redis-server, which is not on the PATH, and it could not be fetched: ${problem}.`,
      "Install it (Debian, Ubuntu: apt-get install redis-server; Fedora: dnf install valkey; Alpine: apk add redis;",
      `macOS: brew install redis), or set TIDEGATE_REDIS_SERVER to its path${alternative}.`,
    ].join("\n"),
  );
  process.exit(1);
}
