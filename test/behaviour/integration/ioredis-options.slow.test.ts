// The options of the installed ioredis. test/outside/stores has older versions.

import { withoutRedis } from "tidegate-test-support/redis-server";
import { describe } from "vitest";
import { ioredisOptions } from "./ioredis-options.ts";

describe("options of ioredis", { skip: withoutRedis }, () => {
  ioredisOptions(() => import("ioredis"));
});
