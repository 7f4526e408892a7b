import type { CircuitState, Warning } from "tidegate";
import type { InternalTelemetry } from "tidegate/internal";
import { type OpenTelemetryMeter, openTelemetry } from "tidegate/opentelemetry";
import { type Sample, writeMetric } from "../../../src/telemetry/exposition.ts";

type Instrument = ReturnType<OpenTelemetryMeter["createObservableGauge"]>;
type ReadValues = Parameters<Instrument["addCallback"]>[0];
type MetricType = "counter" | "gauge";

export function createTelemetry() {
  const metrics: { name: string; type: MetricType; read: ReadValues }[] = [];
  const createInstrument = (name: string, type: MetricType) => ({
    addCallback(read: ReadValues) {
      metrics.push({ name, type, read });
    },
  });
  const meter = {
    createObservableCounter: (name: string) => createInstrument(name, "counter"),
    createObservableGauge: (name: string) => createInstrument(name, "gauge"),
  };

  const warnings: Warning[] = [];
  const telemetry = openTelemetry({ meter, onWarning: (warning) => warnings.push(warning) });

  async function scrape(): Promise<string> {
    let text = "";
    for (const { name, type, read } of metrics) {
      const samples: Sample[] = [];
      await read({
        observe(value, labels = {}) {
          samples.push({ value, labels });
        },
      });
      text += writeMetric({ name, type, help: "", samples });
    }
    return text;
  }

  return { meter, telemetry: telemetry as Required<InternalTelemetry>, warnings, scrape };
}

/** Returns the event that the circuit breaker for a node of the store has entered a state. */
export function circuitChange(node: string, state: CircuitState, { timeoutMs = 50 } = {}) {
  return { node, timeoutMs, state, reason: "no answer" };
}
