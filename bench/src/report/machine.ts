// Describes the machine of a run. Without date and host name, since the figures are ratios of one run.

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { cpus } from "node:os";
import { peerVersions } from "../service/peers.ts";

const LIBRARIES = ["ioredis", "rate-limiter-flexible", "express-rate-limit", "@fastify/rate-limit"];

/** Returns the machine and the versions of the software, as Markdown. */
export function describeMachine(): string {
  const processors = cpus();
  const require = createRequire(import.meta.url);
  const versionOf = (name: string) => {
    const path = require.resolve.paths(name)!.map((folder) => `${folder}/${name}/package.json`);
    for (const file of path) {
      try {
        return (JSON.parse(readFileSync(file, "utf8")) as { version: string }).version;
      } catch {}
    }
    throw new Error(`${name} is not installed`);
  };
  return [
    `Node ${process.version}`,
    `${processors.length} × ${processors[0]?.model.trim() ?? "unknown processor"}`,
    `Redis ${redisVersion()}`,
    ...LIBRARIES.map((name) => `${name} ${versionOf(name)}`),
    ...peerVersions(),
  ].join(", ");
}

function redisVersion(): string {
  const command = process.env.TIDEGATE_REDIS_SERVER ?? "redis-server";
  const text = execFileSync(command, ["--version"], { encoding: "utf8" });
  return /v=([\d.]+)/.exec(text)?.[1] ?? "of an unknown version";
}
