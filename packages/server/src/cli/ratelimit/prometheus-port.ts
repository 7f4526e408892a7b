// The separate port for Prometheus that envoyproxy/ratelimit opens with USE_PROMETHEUS.

import { withoutOverlap } from "tidegate-control/base";
import type { FrontendContext, OpenFrontend } from "../../frontends/frontend.ts";
import { createServer } from "../../frontends/http/http-server.ts";
import { sendBody } from "../../net/http/answer.ts";
import { createRouter, get } from "../../net/http/router.ts";
import { listen } from "../../net/tcp-server.ts";
import { METRICS_TYPE } from "../../telemetry/exposition.ts";
import type { RuleMetrics } from "./rule-metrics.ts";
import type { RatelimitOptions } from "./variables.ts";

/** Opens a port with the metrics of the service and of the rules. */
export async function openPrometheus(
  context: FrontendContext,
  ruleMetrics: RuleMetrics,
  { path = "/metrics", ...address }: NonNullable<RatelimitOptions["prometheus"]>,
): Promise<OpenFrontend> {
  const { metrics, timers, readiness } = context;
  // Concurrent scrapes share one response body.
  const write = withoutOverlap(() => metrics.write(timers, ruleMetrics.read()));
  const page = get(async (_, response) => {
    sendBody(response, readiness, 200, await write(), { "Content-Type": METRICS_TYPE });
  });
  const listener = createRouter({ [path]: page }, `this port serves ${path}`, context);

  const { server, drain } = createServer({ ...context, secure: undefined }, listener);
  const setting = "PROMETHEUS_ADDR";
  const port = { ...address, name: "Prometheus", setting, hostSetting: setting };
  return { address: await listen(server, port), drain };
}
