// A job checks all recipients of a message at once, beside rate-limiter-flexible.

import { startRedis } from "tidegate-test-support/redis-server";
import type { Benchmark } from "../benchmark.ts";
import { FLEXIBLE } from "../first-example/settings.ts";
import { measureInTurn } from "../process/contender.ts";
import { count } from "../report/figures.ts";

const FILE = new URL("./contender.ts", import.meta.url);
const SIZE = 100_000;
const OURS = "Tidegate";
const SERVED = "served in the worst round";

export const broadcastBenchmark: Benchmark = {
  name: "broadcast",
  async *run() {
    const redis = await startRedis();
    const names = [OURS, FLEXIBLE];
    const results = await measureInTurn({
      file: FILE,
      names,
      args: [`${redis.port}`],
      rounds: 3,
      warmUpRounds: 1,
      request: { size: SIZE },
    }).finally(() => redis.stop());
    yield {
      title: "A broadcast",
      how:
        `The time to check all ${count(SIZE)} recipients of a message at once, with \`Promise.all\`. Less is ` +
        "better. Each recipient is a new key with a limit of three messages a day, so every check should be " +
        "served. The limiters use one Redis and their default settings.",
      measurements: names.map((contender, index) => ({
        contender,
        unit: "ms",
        values: results[index]!.map(({ ms }) => ms!),
        columns: [
          {
            title: SERVED,
            unit: "units",
            value: Math.min(...results[index]!.map(({ served }) => served!)),
          },
        ],
      })),
      comparator: FLEXIBLE,
    };
  },
};
