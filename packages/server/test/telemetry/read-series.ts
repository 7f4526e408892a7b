// Reads the metrics that the service exposes in the text format of Prometheus.

/** Returns the value of each series by its name with its labels, such as `requests_total{policy="api"}`. */
export function readSeries(text: string): Map<string, number> {
  const series = new Map<string, number>();
  for (const line of text.split("\n")) {
    const match = /^([a-z_]+(?:\{[^}]*\})?) (\S+)$/.exec(line);
    if (match !== null) series.set(match[1]!, Number(match[2]));
  }
  return series;
}
