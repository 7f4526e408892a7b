// The settings of the log and of tracing.

import { HAS_PLACEHOLDER, hasPlaceholder, optionError } from "tidegate/internal/options";
import { checked, optional, type SectionOf, section, whole, word } from "tidegate-schema";
import { fileName } from "../config/file-name.ts";
import type { Feature } from "../config/loading.ts";

/** Splits "authorization=Bearer%20secret" into the name, the scheme and the secret. */
const HEADER_WORD_SEPARATOR = /=|%20/;

// `description`, and `otherwise` for a setting that is left out, are texts for the reference of the configuration.

const level = optional(word(["debug", "info", "warn", "error", "silent"]), {
  default: "info",
  description: "`debug`, `info`, `warn`, `error` or `silent`",
});

const denials = section(
  {
    file: optional(fileName("the name of a file, or stdout"), {
      description: "a file or `stdout`, for the [log of denials](monitoring.md#the-log-of-denials)",
      otherwise: "no such log",
    }),
    perSecond: optional(whole(1, 10_000), {
      description: "the most denials that a node logs in a second, 1 to 10,000",
      default: 100,
    }),
  },
  "{ file: denials.jsonl }",
);

const url = optional(checked(toCollectorUrl, { type: "string" }), {
  description:
    "the OTLP/HTTP collector for [traces](monitoring.md#traces), such as `http://collector:4318`",
});

export const telemetrySchema = {
  tracing: optional(section({ url }, "{ url: http://collector:4318 }")),
  log: optional(section({ level, denials: optional(denials) }, "{ level: info }"), { default: {} }),
};

export type TelemetrySettings = SectionOf<typeof telemetrySchema>;

/** The least severe level to log; "silent" logs nothing. */
export type LogLevel = TelemetrySettings["log"]["level"];

/** The exporter reads its headers, such as an API key, from variables. This rejects a placeholder in them. */
export const tracingFeature: Feature<TelemetrySettings> = {
  check({ tracing }, loading) {
    if (!tracing?.url) return;

    for (const name of ["OTEL_EXPORTER_OTLP_HEADERS", "OTEL_EXPORTER_OTLP_TRACES_HEADERS"]) {
      const words = loading.sources.environment[name]?.split(HEADER_WORD_SEPARATOR) ?? [];
      if (!words.some(hasPlaceholder)) continue;

      loading.report("tracing.url", {
        wrong: `uses ${name}, which ${HAS_PLACEHOLDER}`,
        remedy: "write the secret itself",
      });
    }
  },
};

/** Validates the URL of a collector. If it has no path, it gets the default path of OTLP. */
function toCollectorUrl(field: string, value: unknown): string {
  const address = typeof value === "string" ? URL.parse(value) : null;
  if (!address || !/^https?:$/.test(address.protocol) || address.username || address.password) {
    const expected =
      "the URL of an OTLP/HTTP collector without user or password, such as http://collector:4318";
    throw optionError(field, expected, value);
  }

  if (address.pathname === "/") address.pathname = "/v1/traces";
  return address.href;
}
