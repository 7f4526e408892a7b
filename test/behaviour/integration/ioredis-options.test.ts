// The options of the installed ioredis. test/outside/stores has older versions.

import { describe } from "node:test";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { ioredisOptions } from "./ioredis-options.ts";

describe("options of ioredis", { skip: withoutRedis }, () => {
  ioredisOptions(() => import("ioredis"));
});
