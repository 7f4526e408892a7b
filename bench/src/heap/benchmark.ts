// Compares the real size of policies, overrides and results of `usage` with the estimates by which Tidegate rejects
// input that would not fit into its heap. A new version of Node can change those sizes.

import { globSync, mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import type { PolicyOptions } from "tidegate";
import { weighUsage } from "tidegate/internal";
import { CHANGE_BYTES, weighEffect, weighPolicies } from "tidegate-control";
import { AS_ADMIN, TOKEN_ENVIRONMENT } from "tidegate-test-support/admin-token";
import { eventually } from "tidegate-test-support/eventually";
import {
  SOURCE_COMMAND,
  startTidegate,
  type TidegateProcess,
} from "tidegate-test-support/tidegate-process";
import type { Benchmark } from "../benchmark.ts";
import { startContender } from "../process/contender.ts";
import type { Measurement } from "../report/section.ts";

const HOOK = new URL("./report-on-signal.ts", import.meta.url);
const USAGE_FILE = new URL("./usage.ts", import.meta.url);
const HEAP_MIB = 256;
/**
 * Each size is the growth from so many items to twice as many. That leaves out the service itself, and its cache of
 * compiled overrides, which has a bound of its own and is full by then.
 */
const OVERRIDES = 8_000;
const POLICIES = 2_000;
/** The heap has room for 2.75 times the estimate of a file, and a reload holds two copies. */
const MAX_FILE_SHARE = 2.75 / 2;
/** The most overrides in one admin request. */
const BATCH = 1_000;
const SHARE = "measured ÷ estimate";

interface Size {
  readonly bytes: number;
  readonly estimate: number;
}

const limitsOf = (index: number) => [
  { algorithm: "sliding-window", name: "hour", limit: 100 + index, window: "1h" } as const,
];
const keyOf = (index: number) => `customer-${100_000 + index}`;
const withPlan = (index: number) => ({ key: keyOf(index), plan: "pro" });
const withLimit = (index: number) => ({ key: keyOf(index), limits: limitsOf(index) });
const API = { limits: limitsOf(0), plans: { pro: limitsOf(1) } };

type CreatePolicies = (indexes: readonly number[]) => Record<string, PolicyOptions>;

const IN_FILE: Readonly<Record<string, { items: number; create: CreatePolicies }>> = {
  "a policy in the file": {
    items: POLICIES,
    create: (indexes) =>
      Object.fromEntries(indexes.map((index) => [`p${index}`, { limits: limitsOf(index) }])),
  },
  "a plan in the file": {
    items: POLICIES,
    create(indexes) {
      const plans = Object.fromEntries(indexes.map((index) => [`p${index}`, limitsOf(index)]));
      return { api: { ...API, plans } };
    },
  },
  "a key with a plan in the file": {
    items: OVERRIDES,
    create: (indexes) => ({ api: { ...API, overrides: indexes.map(withPlan) } }),
  },
  "an override with a limit in the file": {
    items: OVERRIDES,
    create: (indexes) => ({ api: { ...API, overrides: indexes.map(withLimit) } }),
  },
};

const AT_RUN_TIME = {
  "a key with a plan from run time": withPlan,
  "an override with a limit from run time": withLimit,
};

export const heapBenchmark: Benchmark = {
  name: "heap",
  async *run() {
    const measurements: Measurement[] = [];
    for (const [name, { items, create }] of Object.entries(IN_FILE)) {
      measurements.push(toRow(name, await measureInFile(items, create)));
    }
    for (const [name, create] of Object.entries(AT_RUN_TIME)) {
      measurements.push(toRow(name, await measureAtRunTime(create)));
    }
    measurements.push(toRow("a key in `usage`, with 1 limit", await measureUsage(1)));
    measurements.push(toRow("a key in `usage`, with 4 limits", await measureUsage(4)));
    yield {
      title: "Sizes that guard the heap",
      how:
        "Tidegate rejects input whose estimated size [would not fit into its heap](../reference/limits.md). The " +
        "table compares each estimate with the real growth of the heap, after a garbage collection. The last two " +
        "rows are measured in an application, and the others in a service. An item of the file may exceed its " +
        "estimate by a third, because the heap keeps that much room for a reload.",
      valuesTitle: "measured",
      measurements,
    };
  },
};

/** @throws if the item has outgrown the room that its estimate reserves. */
function toRow(contender: string, { bytes, estimate }: Size): Measurement {
  const room = contender in IN_FILE ? MAX_FILE_SHARE * estimate : estimate;
  if (bytes > room) throw new Error(`${contender} takes ${bytes} bytes, but has room for ${room}`);

  const columns = [
    { title: "estimate", unit: "bytes", value: estimate },
    { title: SHARE, unit: "ratio", value: bytes / estimate },
  ] as const;
  return { contender, unit: "bytes", values: [bytes], columns };
}

async function measureInFile(items: number, create: CreatePolicies): Promise<Size> {
  const measure = async (length: number) => {
    const policies = create(Array.from({ length }, (_, index) => index));
    const service = await startService({ policies });
    const bytes = await readHeapBytes(service).finally(service.stop);
    return { bytes, estimate: runSteps(weighPolicies(policies)) };
  };
  const [fewer, more] = [await measure(items), await measure(2 * items)];
  return {
    bytes: (more.bytes - fewer.bytes) / items,
    estimate: (more.estimate - fewer.estimate) / items,
  };
}

async function measureAtRunTime(createOverride: (index: number) => object): Promise<Size> {
  using folder = mkdtempDisposableSync(join(tmpdir(), "tidegate-bench-"));
  const service = await startService({ policies: { api: API }, data: { directory: folder.path } });
  const add = async (first: number) => {
    for (let from = first; from < first + OVERRIDES; from += BATCH) {
      const set = Array.from({ length: BATCH }, (_, index) => createOverride(from + index));
      await setOverrides(service, set);
    }
    return readHeapBytes(service);
  };
  try {
    const [fewer, more] = [await add(0), await add(OVERRIDES)];
    await service.drain();
    return { bytes: (more - fewer) / OVERRIDES, estimate: weighSavedChange(folder.path) };
  } finally {
    await service.stop();
  }
}

/** Returns the estimate for a change that a service has saved. Its admin API shows changes in another form. */
function weighSavedChange(folder: string): number {
  using database = new DatabaseSync(globSync(join(folder, "**", "*.db"))[0]!);
  const { page } = database.prepare("SELECT page FROM changes ORDER BY id DESC").get()!;
  const json = String(page).split("\n")[0]!;
  return json.length + CHANGE_BYTES + weighEffect(JSON.parse(json));
}

async function measureUsage(limits: number): Promise<Size> {
  const contender = await startContender("usage", USAGE_FILE, []);
  const { bytes } = await contender.measure({ limits }).finally(contender.stop);
  return { bytes: bytes!, estimate: weighUsage(limits) };
}

function startService(configuration: object): Promise<TidegateProcess> {
  Object.assign(process.env, TOKEN_ENVIRONMENT);
  const nodeOptions = ["--expose-gc", `--max-old-space-size=${HEAP_MIB}`, `--import=${HOOK}`];
  return startTidegate(JSON.stringify(configuration), 100, SOURCE_COMMAND, nodeOptions);
}

function readHeapBytes(service: TidegateProcess): Promise<number> {
  const logged = service.log().length;
  process.kill(service.pid, "SIGUSR2");
  return eventually(() => Number(/heap used: (\d+) bytes/.exec(service.log().slice(logged))![1]));
}

async function setOverrides({ adminPort }: TidegateProcess, set: readonly object[]): Promise<void> {
  const response = await fetch(`http://127.0.0.1:${adminPort}/admin/v1/policies/api/overrides`, {
    method: "PATCH",
    headers: { ...AS_ADMIN, "content-type": "application/json" },
    body: JSON.stringify({ reason: "a test", set }),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`the service rejected overrides: ${text}`);
}

function runSteps<Result>(steps: Generator<undefined, Result>): Result {
  let step = steps.next();
  while (!step.done) step = steps.next();
  return step.value;
}
