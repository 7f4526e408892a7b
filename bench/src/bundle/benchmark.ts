// Measures the bytes that the library adds to the bundle of an application.

import { execFileSync } from "node:child_process";
import { gzipSync } from "node:zlib";
import { HERE } from "../against/checkout.ts";
import type { Benchmark } from "../benchmark.ts";
import type { Measurement } from "../report/section.ts";
import { programOf } from "../service/peers.ts";

const LIMITER = 'export { createLimiter, tokenBucket } from "tidegate";';
const APPLICATIONS = {
  "in memory": LIMITER,
  "with Redis": `${LIMITER} export { redisStore } from "tidegate/redis";`,
};

export const bundleBenchmark: Benchmark = {
  name: "bundle",
  page: "bundle.md",
  async *run() {
    execFileSync("npm", ["run", "build", "tidegate"], { cwd: HERE, stdio: "ignore" });
    yield {
      title: "A limiter with one token bucket",
      how: "Bundled from the built package and minified by esbuild. The Redis client is not included.",
      valuesTitle: "compressed by gzip",
      measurements: Object.entries(APPLICATIONS).map(([contender, input]): Measurement => {
        const options = [
          "--bundle",
          "--minify",
          "--platform=node",
          "--format=esm",
          "--external:ioredis",
        ];
        const bundle = execFileSync(programOf("esbuild"), options, { input, cwd: HERE });
        const columns = [{ title: "not compressed", unit: "bytes", value: bundle.length }] as const;
        return { contender, unit: "bytes", values: [gzipSync(bundle).length], columns };
      }),
    };
  },
};
