// Continues the traces of callers with one span for each call. It never starts a trace, and never exports a key, an id
// or an error message. The service loads this file only if tracing is configured.

import type { IncomingHttpHeaders } from "node:http";
import {
  type Attributes,
  defaultTextMapGetter,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  TraceFlags,
  trace,
} from "@opentelemetry/api";
import { W3CTraceContextPropagator } from "@opentelemetry/core";
import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-http";
import { detectResources, envDetector, resourceFromAttributes } from "@opentelemetry/resources";
import { BatchSpanProcessor, type SpanExporter, TracerProvider } from "@opentelemetry/sdk-trace";
import type { Decision } from "tidegate";
import { type Logger, type Timers, within } from "tidegate-control/base";
import { readVersion } from "../base/version.ts";
import type { HeaderField } from "../net/http2/hpack.ts";
import { STATUS } from "../net/http2/status.ts";
import { createConditionLog } from "./fault-log.ts";

/** Ends a span with the status of HTTP or gRPC, and the result of the limiter. */
export type EndSpan = (status: number, result?: unknown) => void;

/** `http` and `grpc` start a span. They return undefined unless the caller has sent a sampled trace. */
export interface Tracing {
  http(method: string, route: string, headers: IncomingHttpHeaders): EndSpan | undefined;
  grpc(method: string, metadata: readonly HeaderField[]): EndSpan | undefined;
  /** Exports the remaining spans, for two seconds at most. */
  close(): Promise<void>;
}

const CLOSE_MS = 2_000;
const GRPC_NAMES = new Map<number, string>(
  Object.entries(STATUS).map(([name, code]) => [code, name.replace(/[A-Z]/g, "_$&").toUpperCase()]),
);

export function openTracing(url: string, timers: Timers, logger: Logger): Tracing {
  const defaults = resourceFromAttributes({
    "service.name": "tidegate",
    "service.version": readVersion(),
  });
  const exporter = withFailureLog(new OTLPTraceExporter({ url }), logger);
  const provider = new TracerProvider({
    resource: defaults.merge(detectResources({ detectors: [envDetector] })),
    spanProcessors: [
      new BatchSpanProcessor({ exporter, maxQueueSize: 2_048, scheduledDelayMillis: 1_000 }),
    ],
  });
  const tracer = provider.getTracer("tidegate");
  const propagator = new W3CTraceContextPropagator();
  const start = (name: string, headers: object) => {
    const parent = propagator.extract(ROOT_CONTEXT, headers, defaultTextMapGetter);
    if (((trace.getSpanContext(parent)?.traceFlags ?? 0) & TraceFlags.SAMPLED) === 0)
      return undefined;
    const span = tracer.startSpan(name, { kind: SpanKind.SERVER }, parent);
    return (error: string | undefined, result: unknown, attributes: Attributes) => {
      if (error !== undefined) span.setStatus({ code: SpanStatusCode.ERROR });
      span.setAttributes({ ...attributes, ...buildAttributes(result), "error.type": error }).end();
    };
  };
  return {
    http(method, route, headers) {
      const end = start(`${method} ${route}`, headers);
      if (end === undefined) return undefined;
      return (status, result) => {
        end(status >= 500 ? String(status) : undefined, result, {
          "http.request.method": method,
          "http.route": route,
          "http.response.status_code": status,
        });
      };
    },
    grpc(method, metadata) {
      if (!metadata.some(([name]) => name === "traceparent")) return undefined;
      const end = start(method, Object.fromEntries(metadata));
      if (end === undefined) return undefined;
      return (status, result) => {
        const name = GRPC_NAMES.get(status);
        const isFault = status === STATUS.internal || status === STATUS.unavailable;
        end(isFault ? name : undefined, result, {
          "rpc.system.name": "grpc",
          "rpc.method": method,
          "rpc.response.status_code": name,
        });
      };
    },
    async close() {
      // The exporter has logged a failure.
      const exported = provider.shutdown().catch(() => undefined);
      await within(CLOSE_MS, timers, exported);
    },
  };
}

function buildAttributes(result: unknown): Attributes {
  if (Array.isArray(result)) {
    const denied = result.filter(({ allowed }: Decision) => !allowed).length;
    return { "tidegate.batch.size": result.length, "tidegate.batch.denied": denied };
  }
  if (typeof result !== "object") return {};
  const { policy, allowed, limitName, remaining, source } = result as Decision;
  return {
    "tidegate.policy": policy,
    "tidegate.allowed": allowed,
    "tidegate.limit": limitName,
    "tidegate.remaining": remaining,
    "tidegate.source": source,
  };
}

/** Logs when exports begin to fail, and when they succeed again. */
function withFailureLog(exporter: SpanExporter, logger: Logger): SpanExporter {
  const failed = "the export to tracing.url failed; dropping spans";
  const log = createConditionLog(logger, failed, "the export to tracing.url works again");
  return {
    shutdown: () => exporter.shutdown(),
    export(spans, done) {
      exporter.export(spans, (result) => {
        log(result.error && { reason: result.error.message });
        done(result);
      });
    },
  };
}
