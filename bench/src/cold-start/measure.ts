// Measures the cold start of applications on the packed library, and the size of its Lua script.

import { execFile } from "node:child_process";
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { userEnvironment } from "tidegate-test-support/packed";
import { startRedis } from "tidegate-test-support/redis-server";
import { startRestFront, TOKEN } from "tidegate-test-support/rest-front";
import { HERE } from "../against/checkout.ts";
import type { Effort } from "../benchmark.ts";
import { STARTS } from "../process/contender.ts";
import { installLibrary } from "../process/installed-library.ts";
import type { Measurement } from "../report/section.ts";
import { programOf } from "../service/peers.ts";
import { type Outcome, readOutcome, type Setup } from "./applications.ts";

const TIMED_START = fileURLToPath(new URL("./timed-start.mjs", import.meta.url));
const TRIAL = fileURLToPath(new URL("./trial.ts", import.meta.url));

export const SCRIPT_METHOD =
  "Each application with a Redis store loads this script, and sends it to a Redis that does not have it yet.";

/** An application, and the checkout whose library is installed beside it. */
export interface Subject {
  readonly contender: string;
  readonly checkout: string;
  readonly source: string;
}

/** Returns the caption of a table with the results of `measureColdStarts`. */
export function describeMethod({ skipsCheck }: Setup): string {
  const end = skipsCheck ? "the limiter is ready for its first request" : "the first decision";
  return `The processor time of a new process, from its first import until ${end}. Less is better.`;
}

/** Starts the applications in turn, each time in a new process. Each must pass its trial first. */
export async function measureColdStarts(
  setup: Setup,
  subjects: readonly Subject[],
  { rounds }: Effort,
): Promise<Measurement[]> {
  const applications = [];
  for (const { contender, checkout, source } of subjects) {
    const file = await saveApplication(checkout, `${setup.client ?? ""}${source}`);
    applications.push({ contender, file, values: [] as number[] });
  }

  const redis = await startRedis();
  const front = await startRestFront(redis);
  const env = {
    ...userEnvironment,
    REDIS_URL: `redis://127.0.0.1:${redis.port}`,
    REST_URL: `http://127.0.0.1:${front.port}`,
    REST_TOKEN: TOKEN,
  };
  const runNode = (...args: string[]) => promisify(execFile)(process.execPath, args, { env });

  try {
    // The trials also load the scripts into Redis, and the files into the cache of the operating system.
    for (const { contender, file } of applications) await runNode(TRIAL, file, contender);

    for (let round = 0; round < STARTS * rounds; round += 1) {
      const inTurn = round % 2 === 0 ? applications : applications.toReversed();
      for (const { contender, file, values } of inTurn) {
        const keys = setup.skipsCheck ? [] : [crypto.randomUUID()];
        const { stdout } = await runNode(TIMED_START, file, ...keys);
        const { cpuMs, outcome } = JSON.parse(stdout) as { cpuMs: number; outcome?: Outcome };
        if (outcome !== undefined && !readOutcome(outcome)) {
          throw new Error(`${contender} denied its first request`);
        }
        values.push(cpuMs);
      }
    }
  } finally {
    front.stop();
    await redis.stop();
  }
  return applications.map(({ contender, values }) => ({ contender, unit: "ms", values }));
}

/** Returns the size of the script that the library of a checkout sends to Redis. */
export async function measureScript({
  contender,
  checkout,
}: Omit<Subject, "source">): Promise<Measurement> {
  const file = join(checkout, "packages/tidegate/src/stores/redis/script.ts");
  const { SCRIPT } = await import(pathToFileURL(file).href);
  return { contender, unit: "bytes", values: [Buffer.byteLength(SCRIPT.text)] };
}

/** Writes an application into a project with the library of a checkout, the clients and the peers. Returns its URL. */
async function saveApplication(checkout: string, source: string): Promise<string> {
  const project = await installLibrary(checkout);
  const packages = {
    ioredis: join(HERE, "node_modules", "ioredis"),
    "rate-limiter-flexible": join(HERE, "node_modules", "rate-limiter-flexible"),
    "@upstash/redis": programOf("@upstash/redis"),
    "@upstash/ratelimit": programOf("@upstash/ratelimit"),
  };
  for (const [name, folder] of Object.entries(packages)) {
    const link = join(project, "node_modules", name);
    mkdirSync(dirname(link), { recursive: true });
    if (!existsSync(link)) symlinkSync(folder, link);
  }

  const file = join(project, `${crypto.randomUUID()}.mjs`);
  writeFileSync(file, source);
  return pathToFileURL(file).href;
}
