// Series are plain numbers, which observable instruments read when the SDK collects. A synchronous instrument would
// hash the labels at each check.

type Attributes = Record<string, string>;

/** The part of OpenTelemetry's `Observable` that Tidegate uses. */
export interface OpenTelemetryInstrument {
  /** The SDK calls `read` each time it collects. */
  addCallback(
    read: (observer: { observe(value: number, labels?: Record<string, string>): void }) => void,
  ): void;
}

/** The part of OpenTelemetry's `Meter` that Tidegate uses. */
export interface OpenTelemetryMeter {
  /** For names that end in "_total". */
  createObservableCounter(name: string): OpenTelemetryInstrument;
  /** For all other names. */
  createObservableGauge(name: string): OpenTelemetryInstrument;
}

/** Returns the series with these labels. It starts at 0. */
export type SeriesOf = (name: string, labels: Attributes) => { value: number };

/** The name has its suffix already, and there is no unit. So no exporter adds a suffix. */
export function createInstrument(meter: OpenTelemetryMeter, name: string): OpenTelemetryInstrument {
  const create = name.endsWith("_total") ? "createObservableCounter" : "createObservableGauge";
  return meter[create](`rate_limiter_${name}`);
}

export function createSeries(meter: OpenTelemetryMeter): SeriesOf {
  const metrics = new Map<string, Map<string, { labels: Attributes; value: number }>>();
  return (name, labels) => {
    const all = metrics.get(name) ?? new Map();
    if (all.size === 0) {
      metrics.set(name, all);
      createInstrument(meter, name).addCallback((observer) => {
        for (const series of all.values()) observer.observe(series.value, series.labels);
      });
    }
    const id = Object.values(labels).join();
    if (!all.has(id)) all.set(id, { labels, value: 0 });
    return all.get(id);
  };
}
