// The list of all benchmarks.

import { algorithmsBenchmark, callsBenchmark } from "./algorithms/benchmark.ts";
import { sizeBenchmark } from "./algorithms/size.ts";
import { batchingBenchmark } from "./batching/benchmark.ts";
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
import { createFeaturesBenchmark } from "./features/benchmark.ts";
import { gossipUsersBenchmark } from "./gossip/many-users.ts";
import { partitionBenchmark } from "./gossip/simulated.ts";
import { hybridBenchmark } from "./hybrid/benchmark.ts";
import { distanceBenchmark, realDistanceBenchmark } from "./hybrid/distance.ts";
import { longTailBenchmark } from "./hybrid/long-tail.ts";
import { manyNodesBenchmark } from "./hybrid/many-nodes.ts";
import { manyUsersBenchmark } from "./hybrid/many-users.ts";
import { instructionsBenchmark } from "./instructions/benchmark.ts";
import { jobsBenchmark } from "./jobs/benchmark.ts";
import { keyValueBenchmark } from "./key-value/benchmark.ts";
import { largeLogBenchmark } from "./large-log/benchmark.ts";
import { memoryBenchmark } from "./memory/benchmark.ts";
import { manyKeysBenchmark } from "./memory/many-keys.ts";
import { middlewareBenchmark } from "./middleware/benchmark.ts";
import { serviceBenchmark } from "./service/benchmark.ts";
import { latencyBenchmark } from "./service/latency.ts";
import { slidingWindowBenchmark } from "./sliding-window/benchmark.ts";
import { startBenchmark } from "./start/benchmark.ts";

/** The benchmarks of the run that writes docs/benchmarks.md, in the order of that page. */
export const WHOLE_RUN: readonly Benchmark[] = [
  centralBenchmark,
  instructionsBenchmark,
  batchingBenchmark,
  broadcastBenchmark,
  jobsBenchmark,
  memoryBenchmark,
  middlewareBenchmark,
  manyUsersBenchmark,
  manyNodesBenchmark,
  everydayLimitsBenchmark,
  distanceBenchmark,
  hybridBenchmark,
  exactnessBenchmark,
  partitionBenchmark,
  gossipUsersBenchmark,
  algorithmsBenchmark,
  callsBenchmark,
  serviceBenchmark,
  latencyBenchmark,
  sizeBenchmark,
  startBenchmark,
  coldStartBenchmark,
  bundleBenchmark,
];

/** These run only by name, and write to pages in docs/measurements. */
export const LONG_SCENARIOS: readonly Benchmark[] = [
  longTailBenchmark,
  realDistanceBenchmark,
  falseDenialsBenchmark,
  slidingWindowBenchmark,
  databasesBenchmark,
  keyValueBenchmark,
  manyKeysBenchmark,
  largeLogBenchmark,
  clientsBenchmark,
  createFeaturesBenchmark(),
];
