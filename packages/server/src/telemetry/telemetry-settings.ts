// The settings of the log and of tracing.

import { optionError } from "tidegate/validation";
import { checked, optional, type SectionOf, section, word } from "tidegate-schema";

const level = optional(word(["debug", "info", "warn", "error", "silent"]), {
  default: "info",
  description: "`debug`, `info`, `warn`, `error` or `silent`",
});

const url = optional(checked(validateCollector, { type: "string" }), {
  description:
    "the OTLP/HTTP collector for [traces](api.md#traces), such as `http://collector:4318`",
});

export const telemetrySchema = {
  tracing: optional(section({ url }, "{ url: http://collector:4318 }")),
  log: optional(section({ level }, "{ level: info }"), { default: {} }),
};

export type TelemetrySettings = SectionOf<typeof telemetrySchema>;

/** The least severe level to log; "silent" logs nothing. */
export type LogLevel = TelemetrySettings["log"]["level"];

/** Without a path, the address gets the default path of OTLP. */
function validateCollector(field: string, value: unknown): string {
  const address = typeof value === "string" ? URL.parse(value) : null;
  if (!address || !/^https?:$/.test(address.protocol) || address.username || address.password) {
    const expected =
      "the address of an OTLP/HTTP collector without user or password, such as http://collector:4318";
    throw optionError(field, expected, value);
  }
  if (address.pathname === "/") address.pathname = "/v1/traces";
  return address.href;
}
