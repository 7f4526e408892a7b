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

  // The client counts processor time only from now on.
  const { user, system } = process.cpuUsage();
  for (const [name, us] of Object.entries({
    cpu_user: user,
    cpu_system: system,
    cpu: user + system,
  }))
    (registry.getSingleMetric(`process_${name}_seconds_total`) as Counter).inc(us / 1e6);
  return async () => {
    const known = (await registry.getMetricsAsJSON()) as unknown as ReadMetric[];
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
      // Three gauges are named like counters. Their sums are in the gauges of the same name without "_total".
      ...known
        .filter(({ name, type }) => type !== "gauge" || !name.endsWith("_total"))
        .map(convert),
    ];
  };
}

function memoryUsed(): number {
  const { used_heap_size: heap, heap_size_limit: heapLimit } = getHeapStatistics();
  // Without a container limit, constrainedMemory() returns 0 or more than the memory of the machine.
  const processLimit = Math.min(process.constrainedMemory() || totalmem(), totalmem());
  return Math.max(heap / heapLimit, process.memoryUsage.rss() / processLimit);
}

/** A metric as the client returns it. The package's own types are different. */
interface ReadMetric extends Required<Omit<Metric, "samples">> {
  readonly values: readonly (Required<Pick<Sample, "labels" | "value">> & {
    readonly metricName?: string;
  })[];
}

function convert({ name, help, type, values }: ReadMetric): Metric {
  const samples = values.map(({ labels, value, metricName = name }) => {
    return { labels, value, suffix: metricName.slice(name.length) };
  });
  return { name, help, type, samples };
}
