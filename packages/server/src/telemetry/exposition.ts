// Writes metrics in the text format of Prometheus.

import type { PlainHistogram } from "tidegate-control/base";

export const METRICS_TYPE = "text/plain; version=0.0.4; charset=utf-8";

type Labels = Readonly<Record<string, string | number>>;

/** One series of a metric. */
export interface Sample {
  readonly labels?: Labels;
  readonly value: number;
  /** End of the name of a histogram's series, such as "_bucket". */
  readonly suffix?: string;
}

/** A metric with all its series. */
export interface Metric {
  readonly name: string;
  readonly help: string;
  /** Default: a counter if the name ends in "_total", and else a gauge. */
  readonly type?: "counter" | "gauge" | "histogram" | "summary";
  /** A number stands for a single series without labels. */
  readonly samples: Iterable<Sample> | number;
}

/** Returns a series for each count, with its name as the value of `label`, after the `common` labels. */
export function by(label: string, counts: object, common?: Labels): Sample[] {
  return Object.entries(counts).map(([name, value]) => ({
    labels: { ...common, [label]: name },
    value,
  }));
}

/** Returns the lines of one metric. */
export function writeMetric(metric: Metric): string {
  const { name, help, samples, type = name.endsWith("_total") ? "counter" : "gauge" } = metric;
  let text = `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
  if (typeof samples === "number") return `${text}${name} ${writeNumber(samples)}\n`;

  for (const { labels = {}, value, suffix = "" } of samples) {
    text += `${name}${suffix}${writeLabels(labels)} ${writeNumber(value)}\n`;
  }
  return text;
}

function writeLabels(labels: Labels): string {
  const pairs = Object.entries(labels).map(
    ([name, value]) => `${name}="${escapeValue(String(value))}"`,
  );
  return pairs.length === 0 ? "" : `{${pairs.join(",")}}`;
}

function escapeValue(value: string): string {
  return value.replace(/[\\"]/g, "\\$&").replaceAll("\n", "\\n");
}

function writeNumber(value: number): string {
  return value === Number.POSITIVE_INFINITY ? "+Inf" : String(value);
}

/** Returns the cumulative buckets, the sum and the count. */
export function histogramSamples(labels: Labels, histogram: PlainHistogram): Sample[] {
  const cumulative = histogram.cumulative();
  return [
    ...cumulative.map((value, index) => {
      const le = histogram.bounds[index] ?? "+Inf";
      return { suffix: "_bucket", labels: { ...labels, le }, value };
    }),
    { suffix: "_sum", labels, value: histogram.sum },
    { suffix: "_count", labels, value: cumulative.at(-1)! },
  ];
}
