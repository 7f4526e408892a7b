// Metrics of the process: the default metrics of Prometheus' client for Node, the version, and the share of memory.

import { totalmem } from "node:os";
import { getHeapStatistics } from "node:v8";
import { type Counter, collectDefaultMetrics, Registry } from "@prometheus-io/client";
import type { Metric, Sample } from "./exposition.ts";

/** `promtool check metrics` rejects a name that contains its type. */
const MISNAMED = ["nodejs_eventloop_utilization_histogram", "nodejs_eventloop_utilization_summary"];

/** Returns a function that reads the metrics. Call it once: it starts to measure the delay of the event loop. */
export function watchProcess(version: string): () => Promise<Metric[]> {
  const registry = new Registry();
  collectDefaultMetrics({ register: registry });
  for (const name of MISNAMED) registry.removeSingleMetric(name);

  addCpuTimeSinceStart(registry);

  return async () => {
    const defaults = (await registry.getMetricsAsJSON()) as unknown as ClientMetric[];
    return [
      {
        name: "rate_limiter_build_info",
        help: "Always 1. The label is the version of Tidegate.",
        samples: [{ labels: { version }, value: 1 }],
      },
      {
        name: "rate_limiter_memory_used_ratio",
        help: "Memory in use as a share of its limit, 0 to 1: the higher value of V8's heap and the process.",
        samples: memoryUsed(),
      },
      ...defaults.filter((metric) => !isGaugeNamedLikeCounter(metric)).map(fromClientMetric),
    ];
  };
}

/** The client counts processor time only from its own start. */
function addCpuTimeSinceStart(registry: Registry): void {
  const add = (name: string, microseconds: number) =>
    (registry.getSingleMetric(name) as Counter).inc(microseconds / 1e6);

  const { user, system } = process.cpuUsage();
  add("process_cpu_user_seconds_total", user);
  add("process_cpu_system_seconds_total", system);
  add("process_cpu_seconds_total", user + system);
}

/** The client has three of these. Each only sums up the gauge of the same name without "_total". */
function isGaugeNamedLikeCounter({ name, type }: ClientMetric): boolean {
  return type === "gauge" && name.endsWith("_total");
}

function memoryUsed(): number {
  const { used_heap_size: heap, heap_size_limit: heapLimit } = getHeapStatistics();
  // Without a container limit, constrainedMemory() returns 0 or more than the memory of the machine.
  const processLimit = Math.min(process.constrainedMemory() || totalmem(), totalmem());
  return Math.max(heap / heapLimit, process.memoryUsage.rss() / processLimit);
}

/** A metric as the client returns it. The package's own types are different. */
interface ClientMetric extends Required<Omit<Metric, "samples">> {
  readonly values: readonly (Required<Pick<Sample, "labels" | "value">> & {
    readonly metricName?: string;
  })[];
}

function fromClientMetric({ name, help, type, values }: ClientMetric): Metric {
  const samples = values.map(({ labels, value, metricName = name }) => {
    return { labels, value, suffix: metricName.slice(name.length) };
  });
  return { name, help, type, samples };
}
