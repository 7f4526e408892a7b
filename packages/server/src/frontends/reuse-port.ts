// The demands of `reusePort`. The kernel gives each connection to any of the services, so all must answer alike.

import type { FieldProblem } from "tidegate/internal/options";
import { needsStore } from "tidegate/internal/options";
import type { ProposedPolicy } from "tidegate-control";
import type { Feature } from "../config/loading.ts";
import type { TelemetrySettings } from "../telemetry/telemetry-settings.ts";
import type { CommonSettings } from "./frontend.ts";

/** Returns a problem if the policy counts in one process. */
export function reusePortProblems({ name, options, coordination }: ProposedPolicy): FieldProblem[] {
  if (options === undefined || needsStore(coordination)) return [];
  const cause = `coordination ${coordination}`;
  const wrong = `cannot be true, because the policy ${name} has ${cause}, which counts in one process`;
  const remedy =
    "use Redis with central or hybrid coordination, or serve that policy on other ports";
  return [{ path: ["reusePort"], wrong, remedy }];
}

export const reusePortFeature: Feature<CommonSettings & Partial<TelemetrySettings>> = {
  check({ reusePort, ports, log }, loading) {
    if (!reusePort) return;
    const reject = (path: string, remedy: string) =>
      loading.report(path, { wrong: "does not work with reusePort", remedy });
    if (ports.admin === 0)
      loading.report("ports.admin", {
        expected: "a fixed port when reusePort is set, because it identifies this service",
        got: "0",
      });
    if (loading.isSet("envoy.xds"))
      reject(
        "envoy.xds",
        "a new service would get requests before its limits; let Envoy balance the ports",
      );
    const paths = log?.denials?.file === "stdout" ? ["socket"] : ["socket", "log.denials.file"];
    for (const path of paths.filter((path) => loading.isSet(path) && !loading.variables.has(path)))
      reject(path, "each service needs its own path; set it with the environment variable");
  },
};
