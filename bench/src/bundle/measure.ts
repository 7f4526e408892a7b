// Bundles small applications with the packed library.

import { execFileSync } from "node:child_process";
import { gzipSync } from "node:zlib";
import { installLibrary } from "../process/installed-library.ts";
import type { Measurement } from "../report/section.ts";
import { programOf } from "../service/peers.ts";

const LIMITER = 'export { createLimiter, tokenBucket } from "tidegate";';
const OPTIONS = ["--bundle", "--minify", "--platform=node", "--format=esm", "--external:ioredis"];

/** The sources of the applications, by name. */
export const APPLICATIONS = {
  "in memory": LIMITER,
  "with Redis": `${LIMITER} export { redisStore } from "tidegate/redis";`,
};

export const BUNDLE_METHOD =
  "Bundled from the packed library and minified by esbuild. The Redis client is not included.";
export const COMPRESSED = "compressed by gzip";
export const NOT_COMPRESSED = "not compressed";

/** Returns the sizes of an application's bundle with the library of a checkout. The value is the compressed size. */
export async function measureBundle(options: {
  readonly contender: string;
  readonly checkout: string;
  readonly source: string;
}): Promise<Measurement> {
  const { contender, checkout, source } = options;
  const cwd = await installLibrary(checkout);
  const bundle = execFileSync(programOf("esbuild"), OPTIONS, { input: source, cwd });
  return {
    contender,
    unit: "bytes",
    values: [gzipSync(bundle).length],
    columns: [{ title: NOT_COMPRESSED, unit: "bytes", value: bundle.length }],
  };
}
