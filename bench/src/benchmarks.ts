// The list of all benchmarks.

import type { Benchmark } from "./benchmark.ts";
import { broadcastBenchmark } from "./broadcast/benchmark.ts";
import { bundleBenchmark } from "./bundle/benchmark.ts";
import { centralBenchmark } from "./central/benchmark.ts";
import { clientsBenchmark } from "./clients/benchmark.ts";
import { coldStartBenchmark } from "./cold-start/benchmark.ts";
import { databasesBenchmark } from "./databases/benchmark.ts";
import { everydayLimitsBenchmark } from "./everyday-limits/benchmark.ts";
import { exactnessBenchmark } from "./exactness/benchmark.ts";
import { falseDenialsBenchmark } from "./false-denials/benchmark.ts";
import { memoryBenchmark, middlewareBenchmark } from "./first-example/in-memory.ts";
import { hybridServersBenchmark, serversBenchmark } from "./first-example/servers.ts";
import { gossipUsersBenchmark } from "./gossip/many-users.ts";
import { partitionBenchmark } from "./gossip/simulated.ts";
import { heapBenchmark } from "./heap/benchmark.ts";
import { hybridBenchmark } from "./hybrid/benchmark.ts";
import { distanceBenchmark } from "./hybrid/distance.ts";
import { manyNodesBenchmark } from "./hybrid/many-nodes.ts";
import { manyUsersBenchmark } from "./hybrid/many-users.ts";
import { instructionsBenchmark } from "./instructions/benchmark.ts";
import { jobsBenchmark } from "./jobs/benchmark.ts";
import { keyValueBenchmark } from "./key-value/benchmark.ts";
import { serviceBenchmark } from "./service/benchmark.ts";
import { latencyBenchmark } from "./service/latency.ts";
import { sizeBenchmark } from "./size/benchmark.ts";
import { slidingWindowBenchmark } from "./sliding-window/benchmark.ts";

/** The benchmarks of the first part of docs/benchmarks.md, in the order of that page. */
export const FIRST_EXAMPLE: readonly Benchmark[] = [
  middlewareBenchmark,
  memoryBenchmark,
  serversBenchmark,
  hybridServersBenchmark,
  centralBenchmark,
  instructionsBenchmark,
  sizeBenchmark,
];

/** The benchmarks of its second part. */
export const EVERYTHING_ELSE: readonly Benchmark[] = [
  broadcastBenchmark,
  jobsBenchmark,
  manyUsersBenchmark,
  manyNodesBenchmark,
  everydayLimitsBenchmark,
  distanceBenchmark,
  hybridBenchmark,
  exactnessBenchmark,
  partitionBenchmark,
  gossipUsersBenchmark,
  serviceBenchmark,
  latencyBenchmark,
  heapBenchmark,
  coldStartBenchmark,
  bundleBenchmark,
];

/** These run only by name, and write to pages in docs/measurements. */
export const LONG_SCENARIOS: readonly Benchmark[] = [
  falseDenialsBenchmark,
  slidingWindowBenchmark,
  databasesBenchmark,
  keyValueBenchmark,
  clientsBenchmark,
];
